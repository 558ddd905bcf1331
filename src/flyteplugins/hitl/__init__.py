"""Human-in-the-loop events for Flyte 2: a workflow pauses, a person answers a form, and the workflow continues.

```python
import flyteplugins.hitl as hitl

event = await hitl.new_event.aio("review", data_type=bool, prompt="Approve?")
approved: bool = await event.wait.aio()
```
"""

from typing import TYPE_CHECKING as _TYPE_CHECKING

from ._ask import approve, choose, choose_several, edit, new_event, new_review, requires_approval, review
from ._core.event import Event
from ._core.types import Approval, Change, Channel, FrameChange, Outcome, ReasonRequired, Status, Upload, register
from ._core.version import __version__
from ._flyte.env import configure, env, image
from .errors import Declined, Invalid

if _TYPE_CHECKING:
    from . import show, testing

__all__ = [
    "Approval",
    "Change",
    "Channel",
    "Declined",
    "Event",
    "FrameChange",
    "Invalid",
    "Outcome",
    "ReasonRequired",
    "Status",
    "Upload",
    "__version__",
    "approve",
    "choose",
    "choose_several",
    "configure",
    "edit",
    "env",
    "image",
    "new_event",
    "new_review",
    "register",
    "requires_approval",
    "review",
    "show",
    "testing",
]


def __getattr__(name: str) -> object:
    """Loads `show` and `testing` on first use, to keep `import flyteplugins.hitl` fast."""
    from importlib import import_module

    if name in ("show", "testing"):
        return import_module(f"{__name__}.{name}")
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def __dir__() -> list[str]:
    return __all__
