"""The version. The build reads it here, so that nothing has to read the metadata of the installed distribution."""

from __future__ import annotations

__version__ = "3.0.0"
