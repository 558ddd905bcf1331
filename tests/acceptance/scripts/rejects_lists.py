"""Rejects every answer."""

import flyteplugins.hitl as hitl


def reject(lines: list[str]) -> None:
    raise hitl.Invalid(f"{len(lines)} lines are too many.")


hitl.new_event("lines", data_type=list[str], validate=reject).wait()
