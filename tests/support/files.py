"""Small files of each type, and uploads."""

from __future__ import annotations

import io
import struct
import wave
import zlib
from collections.abc import Iterator
from typing import Any

import httpx

from tests.support.sites import Question, Site
from tests.support.stores import read_objects

GIF = (
    b"GIF89a\x02\x00\x03\x00\x80\x00\x00\x00\x00\x00\xff\xff\xff,"
    b"\x00\x00\x00\x00\x02\x00\x03\x00\x00\x02\x03\x84\x8f\x05\x00;"
)
PDF = b"%PDF-1.4\n%\xe2\xe3\xcf\xd3\n1 0 obj<</Type/Catalog>>endobj\ntrailer<</Root 1 0 R>>\n%%EOF\n"
SVG = b'<svg xmlns="http://www.w3.org/2000/svg" width="60" height="40"><rect width="60" height="40" fill="teal"/></svg>'
HTML = b"<!doctype html><title>x</title><script>window.hacked = 1</script>"
MP4 = b"\0\0\0\x18ftypmp42\0\0\0\0mp42isom" + b"\0" * 100


def png(width: int = 6, height: int = 4, *, claimed: tuple[int, int] | None = None) -> bytes:
    """Returns a gray picture, whose header may claim another size."""

    def chunk(kind: bytes, content: bytes) -> bytes:
        return struct.pack(">I", len(content)) + kind + content + struct.pack(">I", zlib.crc32(kind + content))

    header = struct.pack(">IIBBBBB", *(claimed or (width, height)), 8, 0, 0, 0, 0)
    rows = zlib.compress((b"\0" + b"\x80" * width) * height)
    return b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR", header) + chunk(b"IDAT", rows) + chunk(b"IEND", b"")


def wav(seconds: float = 0.5) -> bytes:
    """Returns a silent recording."""
    buffer = io.BytesIO()
    with wave.open(buffer, "wb") as recording:
        recording.setnchannels(1)
        recording.setsampwidth(2)
        recording.setframerate(8000)
        recording.writeframes(bytes(int(seconds * 8000) * 2))
    return buffer.getvalue()


PNG = b"\x89PNG\r\n\x1a\n"


def sample_bytes(size: int) -> bytes:
    """Returns bytes without repetition, so that missing or reordered parts are noticed."""
    block = b"".join(number.to_bytes(4, "big") for number in range(min(size // 4 + 1, 1 << 18)))
    return (block * (size // len(block) + 1))[:size]


def in_chunks(content: bytes) -> Iterator[bytes]:
    """Splits content, so that the client doesn't send a content length."""
    for start in range(0, len(content), 65_536):
        yield content[start : start + 65_536]


def upload_file(
    site: Site, link: Question, content: bytes | Iterator[bytes], media_type: str = "", **query: Any
) -> httpx.Response:
    """Sends the request that uploads a file."""
    parameters = {"token": link.token, "name": "scan.pdf", **query}
    present = {name: text for name, text in parameters.items() if text is not None}
    headers = {"content-type": media_type} if media_type else {}
    address = f"/upload/{link.request_id}"
    return site.client.post(address, params=present, content=content, headers=headers)


def uploaded_id(site: Site, link: Question, content: bytes = PDF, **details: Any) -> str:
    """Uploads a file, and returns its ID."""
    reply = upload_file(site, link, content, **details)
    assert reply.status_code == 201, reply.text
    return str(reply.json()["upload"])


def stored_uploads(store: str) -> dict[str, bytes]:
    """Returns all objects that belong to uploads."""
    return {path: content for path, content in read_objects(store).items() if path.startswith("uploads/")}
