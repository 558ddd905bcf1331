"""Runs another script, in which all writes to the store fail."""

import errno
import os
import runpy
import sys


def fail(fd: object) -> None:
    raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


os.fsync = fail
runpy.run_path(sys.argv[1], run_name="__main__")
