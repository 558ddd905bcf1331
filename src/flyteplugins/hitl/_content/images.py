"""Converts images, arrays and figures to drafts of attachments."""

from __future__ import annotations

import io
import struct
import threading
import zlib
from contextlib import suppress
from typing import Any

from pydantic import JsonValue

from .._storage.objects import is_disk_full
from .._text import first_line, type_of
from ..show import Figure, Image
from .attachments import (
    SVG,
    CannotShow,
    Draft,
    Source,
    Workspace,
    is_a,
    is_source,
    source_of,
)

MAX_PIXELS = 64_000_000
"""An image of this size takes a quarter of a gigabyte in the browser, however small its file is."""

MAX_IMAGE_BYTES = 32 * 1024 * 1024
MAX_SVG_BYTES = 2 * 1024 * 1024
"""Less, because browsers redraw every element."""

_PNG_COLOR_TYPES = {1: 0, 3: 2, 4: 6}
"""By the number of channels."""

_DOTS_PER_INCH = 144
_drawing = threading.Lock()
"""Neither matplotlib nor plotly can draw two figures at once."""


def picture(image: Image, workspace: Workspace) -> Draft:
    source = _image_source(image.content, workspace)
    if not source.media_type.startswith("image/"):
        raise CannotShow(
            "it is not an image that browsers show. Pass a PNG, JPEG, GIF, WebP, AVIF, BMP or SVG, a Pillow image or "
            "an array, or show it with `hitl.show.File`."
        )
    details: dict[str, JsonValue] = {"alt": image.alt}
    width, height, limit = 0, 0, MAX_SVG_BYTES
    if source.media_type != SVG:
        (width, height), limit = _pixels(source), MAX_IMAGE_BYTES
        details.update(width=width, height=height)
    # A page offers a withheld image only as a download.
    if width * height > MAX_PIXELS:
        details["withheld"] = f"It has {width:,} × {height:,} pixels, too many to show in a browser."
    elif source.size > limit:
        details["withheld"] = f"Its file is larger than {limit // 1024**2} MB, too large to show on a page."
    return Draft(kind="image", files=(workspace.name_file(source, image.name),), details=details)


def _image_source(content: Any, workspace: Workspace) -> Source:
    if is_source(content):
        return source_of(content, workspace)
    if is_a(content, "PIL", "Image"):
        return source_of(_pillow_png(content), workspace)
    if is_a(content, "numpy", "ndarray"):
        return source_of(_array_png(content), workspace)
    raise CannotShow(
        f"it is {type_of(content)}, not an image. Pass a path (`pathlib.Path`), bytes, a flyte.io.File, a Pillow image "
        "or an array."
    )


def _pixels(source: Source) -> tuple[int, int]:
    """Width and height, read from the header without decoding the image."""
    import imagesize

    head = source.head(1024 * 1024)  # The library hides read errors, so it only gets the file if this isn't enough.
    # It would need gigabytes for a crafted AVIF file, to find its rotation or to read a long header.
    is_avif = head[4:8] == b"ftyp"
    width, height = -1, -1
    with suppress(Exception):  # Damaged files make the library raise anything.
        width, height = imagesize.get(io.BytesIO(head), exif_rotation=not is_avif)
    if width < 1 and not is_avif:
        with source.open() as file, suppress(Exception):
            width, height = imagesize.get(file)
    if width < 1 or height < 1:
        raise CannotShow(
            f"it looks like {source.media_type}, but its size can't be read, so it is incomplete or damaged. Check the "
            "file, or show it with `hitl.show.File`."
        )
    return int(width), int(height)


def _pillow_png(image: Any) -> bytes:
    buffer = io.BytesIO()
    kept = image if image.mode in ("1", "L", "LA", "P", "RGB", "RGBA", "I;16") else image.convert("RGB")
    try:
        # Keep the color profile, but no text metadata, which may be private.
        kept.save(buffer, format="PNG", pnginfo=None, icc_profile=kept.info.get("icc_profile"))
    except (OSError, ValueError) as error:
        raise CannotShow(f"Pillow can't write it as PNG: {error}. Check that it was read completely.") from None
    return buffer.getvalue()


def _array_png(array: Any) -> bytes:
    shape = tuple(int(length) for length in array.shape)
    if len(shape) == 2:
        shape = (*shape, 1)
    if len(shape) != 3 or shape[2] not in _PNG_COLOR_TYPES or 0 in shape:
        raise CannotShow(
            f"the array has the shape {tuple(array.shape)}. Pass height × width, or height × width × 3 or 4 channels."
        )
    _check_values(array)
    height, width, channels = shape
    factor = 255 if array.dtype.kind in "bf" else 1
    # Convert one row at a time to save memory. Each starts with its filter; 0 is none.
    lines = (b"\0" + (row * factor).round().astype("uint8").tobytes() for row in array)
    compressor = zlib.compressobj()
    pixels = b"".join([*map(compressor.compress, lines), compressor.flush()])
    header = struct.pack(">IIBBBBB", width, height, 8, _PNG_COLOR_TYPES[channels], 0, 0, 0)
    chunks = _png_chunk(b"IHDR", header), _png_chunk(b"IDAT", pixels), _png_chunk(b"IEND", b"")
    return b"\x89PNG\r\n\x1a\n" + b"".join(chunks)


def _check_values(array: Any) -> None:
    kind = array.dtype.kind
    if kind not in "buif":
        raise CannotShow(
            f"the array contains {array.dtype}, not numbers. Pass integers from 0 to 255 or floats from 0 to 1."
        )
    if kind == "b":
        return
    lowest, highest = float(array.min()), float(array.max())
    if not (lowest >= 0 and highest <= (1.0 if kind == "f" else 255)):  # Also true for NaN.
        raise CannotShow(
            f"the {array.dtype} array contains numbers from {lowest:g} to {highest:g}. Pass integers from 0 to 255 or "
            "floats from 0 to 1, without NaN."
        )


def _png_chunk(kind: bytes, content: bytes) -> bytes:
    return struct.pack(">I", len(content)) + kind + content + struct.pack(">I", zlib.crc32(kind + content))


def figure(shown: Figure, workspace: Workspace) -> Draft:
    with _drawing:
        if is_a(shown.figure, "plotly", "BaseFigure"):
            content = _plotly_png(shown.figure)
        elif is_a(shown.figure, "matplotlib", "Figure"):
            content = _matplotlib_png(shown.figure)
        else:
            raise CannotShow(f"it is {type_of(shown.figure)}, not a figure. Pass a matplotlib or plotly figure.")
    return picture(Image(content, title=shown.title, name=shown.name, alt=shown.alt), workspace)


def _matplotlib_png(shown: Any) -> bytes:
    from matplotlib.backends.backend_agg import FigureCanvasAgg

    buffer, canvas = io.BytesIO(), shown.canvas
    try:
        FigureCanvasAgg(shown)  # A GUI canvas only works in the main thread.
        # Leave out matplotlib's version: a retried task must produce the same file.
        shown.savefig(buffer, format="png", dpi=_DOTS_PER_INCH, bbox_inches="tight", metadata={"Software": None})
    except Exception as error:  # Drawing runs the author's code, such as formatters, and TeX.
        raise CannotShow(f"matplotlib can't draw it: {error}. Try `figure.savefig` to see why.") from None
    finally:
        shown.set_canvas(canvas)
    return buffer.getvalue()


def _plotly_png(shown: Any) -> bytes:
    try:
        content: bytes = shown.to_image(format="png", scale=2)
    except Exception as error:  # A missing package and a missing browser raise different errors.
        if is_disk_full(error):
            raise
        raise CannotShow(
            f"plotly can't draw it: {first_line(error)}. Install `kaleido` and Chrome (`plotly_get_chrome`), "
            "or draw the figure elsewhere and show the image."
        ) from None
    return content
