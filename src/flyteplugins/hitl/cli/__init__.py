"""The command line: `flyte hitl`, or `python -m flyteplugins.hitl.cli`."""

from __future__ import annotations

import sys
from typing import Any

import rich_click as click
from click.exceptions import NoSuchOption

__all__ = ["hitl"]


class Group(click.RichGroup):
    """Imports its commands when they are needed, because `flyte --help` imports this module.

    Reports wrong arguments on one line, or as JSON.
    """

    def list_commands(self, ctx: click.Context) -> list[str]:
        from . import answer, doctor, questions, serve

        for module in (answer, doctor, questions, serve):
            for value in vars(module).values():
                if isinstance(value, click.Command):
                    self.add_command(value)
        return super().list_commands(ctx)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        self.list_commands(ctx)
        return super().get_command(ctx, cmd_name)

    def invoke(self, ctx: click.Context) -> Any:
        from .session import ExitCode, print_error

        as_json = "--json" in ctx.args
        try:
            return super().invoke(ctx)
        except click.UsageError as error:
            see_help = f" See `{error.ctx.command_path} --help`." if error.ctx is not None else ""
            detail = f"{error.format_message()}{_dash_hint(error)}{see_help}"
            content = {"error": "UsageError", "exit_code": int(ExitCode.USAGE), "detail": detail}
            print_error(content if as_json else detail)
            sys.exit(ExitCode.USAGE)


def _dash_hint(error: click.UsageError) -> str:
    takes_value = error.ctx is not None and any(param.name == "value" for param in error.ctx.command.params)
    if not isinstance(error, NoSuchOption) or not takes_value or error.option_name.startswith("--"):
        return ""
    return f" If it is your answer, put it after `--`, and all options before: `ID -- {error.option_name}`."


@click.group("hitl", cls=Group)
def hitl() -> None:
    """Answer questions from your workflows."""
