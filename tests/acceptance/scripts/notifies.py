"""Asks a question with a key, and sends a reminder after the seconds in its argument."""

import sys

import flyteplugins.hitl as hitl

hitl.approve(
    "Ship it?", idempotency_key="1.4", remind_after=float(sys.argv[1]), on_asked=lambda _: print("called", flush=True)
)
