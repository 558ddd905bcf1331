"""Find the text and the code blocks of the documentation."""

from __future__ import annotations

import ast
import re
import textwrap
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PAGES = sorted([*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md")])
_BLOCK = re.compile(r'^( *)```(\w*)(?: title="(.*?)")?\n(.*?)^\1```$', re.MULTILINE | re.DOTALL)


@dataclass(frozen=True)
class Block:
    """A code block in a page or docstring.

    Attributes:
        example: The file in `examples/` that it copies, or "".
    """

    file: str
    line: int
    language: str
    text: str
    example: str = ""


def blocks_of_pages(*languages: str) -> list[Block]:
    found = [block for page in PAGES for block in _blocks(page, page.read_text(encoding="utf-8"), 1)]
    return [block for block in found if block.language in languages]


def blocks_of_docstrings() -> list[Block]:
    """Returns the Python examples in docstrings."""
    found: list[Block] = []
    for module in sorted((ROOT / "src").rglob("*.py")):
        for node in ast.walk(ast.parse(module.read_text(encoding="utf-8"))):
            if isinstance(node, (ast.Module, ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef)):
                docstring = ast.get_docstring(node, clean=False)
                found += _blocks(module, docstring, node.body[0].lineno) if docstring else ()
    return [block for block in found if block.language == "python"]


def text_of(page: Path) -> str:
    """Returns a page without its code blocks."""
    return _BLOCK.sub("", page.read_text(encoding="utf-8"))


def _blocks(file: Path, text: str, first_line: int) -> Iterator[Block]:
    for match in _BLOCK.finditer(text):
        line = first_line + text.count("\n", 0, match.start())
        yield Block(file.relative_to(ROOT).as_posix(), line, match[2], textwrap.dedent(match[4]), match[3] or "")
