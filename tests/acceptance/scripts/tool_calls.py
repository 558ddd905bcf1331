"""Three parallel calls of a tool."""

import asyncio
import sys
from datetime import datetime, timezone

from pydantic import SecretStr

import flyteplugins.hitl as hitl

SQL = "DELETE FROM orders\n" + "  -- <b>nothing to see</b>\n" * 25 + "WHERE true"
UNDO = "SELECT 1;" + "\r\n" * 80 + " " * 500 + "DROP TABLE orders"


@hitl.requires_approval(remember=("database",), idempotency_key=sys.argv[1])
async def run_query(
    database: str, sql: str, limit: int, tags: list[str], at: datetime, password: SecretStr, undo: str
) -> str:
    """Run a query."""
    return f"{database} {limit} {tags} {sql == SQL} {password.get_secret_value()}"


async def main() -> None:
    rest = SQL, 10, ["old"], datetime(2026, 3, 1, 9, 30, tzinfo=timezone.utc), SecretStr("hunter2"), UNDO
    print(await asyncio.gather(*(run_query(database, *rest) for database in ("shop", "crm", "logs\u202e"))))


asyncio.run(main())
