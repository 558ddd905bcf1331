"""Renders Markdown as safe HTML."""

from __future__ import annotations

import re
from collections.abc import MutableMapping
from functools import cache, partial
from html import escape
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from markdown_it import MarkdownIt
    from markdown_it.rules_core import StateCore
    from markdown_it.rules_inline import StateInline

Images = tuple[tuple[str, str], ...]
"""The images a text may show: the name and the URL of each."""

_TAGS = {
    *("p", "br", "hr", "h1", "h2", "h3", "h4", "h5", "h6", "blockquote", "ul", "ol", "li"),
    *("strong", "em", "s", "code", "pre", "a", "table", "thead", "tbody", "tr", "th", "td", "img"),
}
_ATTRIBUTES = {"img": {"src", "alt"}, "a": {"href", "title"}, "ol": {"start"}, "th": {"align"}, "td": {"align"}}
_SCHEMES = ("http://", "https://", "mailto:")
_ATTACHED_IMAGE = re.compile(r"!\[([^\[\]]*)\]\(attachment:(\w[\w.-]*)\)")

_MAX_STEPS = 20_000
"""How often the parser may try its rules, at up to 0.1 ms each. A long prompt takes a few thousand steps."""


class _TooManySteps(Exception):
    pass


def render_markdown(text: str, images: Images = ()) -> str:
    """Renders a prompt as HTML that is safe to insert into a page.

    HTML in the text is shown as text. Links only lead to the web or to email. Only the given images are loaded. A text
    that would keep the parser busy is shown as plain text.

    Args:
        images: The images for `![…](attachment:NAME)`. For other names, only the description is shown.
    """
    import nh3

    try:
        rendered = _parser().render(text, {"images": dict(images), "steps": 0})
        rendered.encode()  # Punycode in a link can decode to half a surrogate pair.
    except Exception:  # The text may come from anyone, so not even a bug in the parser may fail a task or a page.
        return "<p>" + escape(text).replace("\n", "<br>\n") + "</p>"
    return nh3.clean(
        rendered,
        tags=_TAGS,
        attributes=_ATTRIBUTES,
        attribute_filter=partial(_filter_attribute, {url for _, url in images}),
        # Wide tables scroll, so they must be reachable with the keyboard.
        set_tag_attribute_values={"table": {"tabindex": "0"}, "img": {"loading": "lazy"}},
        url_schemes={"http", "https", "mailto"},
        link_rel="noopener noreferrer nofollow",
    )


def _filter_attribute(image_urls: set[str], tag: str, attribute: str, value: str) -> str | None:
    if tag == "img" and attribute == "src":
        return value if value in image_urls else None
    # A relative link would lead into the app, or from a report into Flyte's console.
    is_relative = not value.lower().startswith(_SCHEMES)
    return None if attribute == "href" and is_relative else value


@cache
def _parser() -> MarkdownIt:
    from markdown_it import MarkdownIt

    # Keep single line breaks: prompts are often plain text.
    parser = MarkdownIt("commonmark", {"html": False, "breaks": True}).enable(["table", "strikethrough"])
    parser.normalizeLink = lambda url: url  # type: ignore[method-assign]  # It's slow, and browsers do it anyway.
    parser.disable("image").core.ruler.push("align", _align_cells)
    parser.inline.ruler.before("link", "attached_image", _attached_image)
    # The first rules run at every step.
    parser.inline.ruler.before("text", "count", lambda state, silent: _count(state.env))
    # With `alt`, the rule also runs while the parser looks for the end of these blocks.
    blocks = ["paragraph", "reference", "blockquote", "list"]
    parser.block.ruler.before("table", "count", lambda state, start, end, silent: _count(state.env), {"alt": blocks})
    parser.core.ruler.before("block", "limit_cells", _limit_cells)
    parser.core.ruler.after("block", "count", _count_blocks)
    parser.core.ruler.after("inline", "count_links", _count_links)
    return parser


def _limit_cells(state: StateCore) -> None:
    """Runs before parsing, because the parser pads the short rows of a table."""
    cells = columns = 0
    for line in state.src.split("\n"):
        if not line:
            columns = 0
        elif "-" in line and not line.strip(" \t>|:-"):  # The line under a header.
            columns = max(columns, line.count("|"))
        cells += columns
    if cells > _MAX_STEPS:
        raise _TooManySteps


def _count_links(state: StateCore) -> None:
    """Each use of a reference repeats its address and title."""
    tokens = (token for block in state.tokens for token in block.children or ())
    _count(state.env, sum(len(str(text)) for token in tokens for text in token.attrs.values()) // 20)


def _count_blocks(state: StateCore) -> None:
    _count(state.env, len(state.tokens))


def _count(env: MutableMapping[str, Any], steps: int = 1) -> bool:
    env["steps"] += steps
    if env["steps"] > _MAX_STEPS:
        raise _TooManySteps
    return False


def _attached_image(state: StateInline, silent: bool) -> bool:
    """Renders an attached image, or its description if there is no such image."""
    found = _ATTACHED_IMAGE.match(state.src, state.pos)
    if found is None:
        return False
    if not silent:
        from markdown_it.token import Token

        description, name = found.groups()
        url = state.env["images"].get(name)
        token = state.push("image" if url else "text", "img" if url else "", 0)
        token.content = description or name
        if url:
            token.attrs = {"src": url, "alt": ""}
            token.children = [Token("text", "", 0, content=description)]
    state.pos = found.end()
    return True


def _align_cells(state: StateCore) -> None:
    """Uses `align` for table cells, since the page's security policy forbids inline styles."""
    for token in state.tokens:
        style = token.attrs.pop("style", None)
        if isinstance(style, str) and style.startswith("text-align:"):
            token.attrs["align"] = style.removeprefix("text-align:")
