"""Installs the S3-compatible servers that the tests use into .cache/stores, from conda-forge."""

import asyncio
import os
import sys

from rattler import VirtualPackage, install, solve

# `rclone serve s3` came with 1.65.
PACKAGES = ["seaweedfs >=4.9,<5", "rclone >=1.65,<2"]


async def main() -> None:
    records = await solve(sources=["conda-forge"], specs=PACKAGES, virtual_packages=VirtualPackage.detect())
    await install(records, target_prefix=".cache/stores", show_progress=False)


asyncio.run(main())
# rattler 0.28 sometimes crashes while Python shuts down.
sys.stdout.flush()
os._exit(0)
