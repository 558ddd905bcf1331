"""Runs `flyte hitl serve` as `python -m flyteplugins.hitl.app`."""

from __future__ import annotations

from .._core.memory import restart_with_malloc
from ..cli.serve import serve

if __name__ == "__main__":
    restart_with_malloc()
    serve(prog_name="python -m flyteplugins.hitl.app")
