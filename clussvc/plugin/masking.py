"""Cutting a program's output without exposing a part of a secret. Added in version 2 of the interface.

The service masks whole secrets in everything that it stores or shows, but cannot recognise every remnant of one. These
functions mask a secret that the cut divides and leave the rest unchanged, so the result can still be parsed.
"""

from __future__ import annotations

import os
from typing import IO, Final

from clussvc.system.masking import redactor_for_cuts

__all__ = ["head", "tail"]

CONTEXT_BYTES: Final = 1 << 16
"""How much is read before the end of a file, to recognise a secret that begins there. No property is longer."""


def head(text: str, length_max: int) -> str:
    """Return the beginning of a text. A secret that the cut would divide is masked."""
    if len(text) <= length_max:
        return text
    return redactor_for_cuts().excerpt(text, 0, length_max)[:length_max]


def tail(text: str, length_max: int) -> str:
    """Return the end of a text. A secret that the cut would divide is masked."""
    if len(text) <= length_max:
        return text
    excerpt = redactor_for_cuts().excerpt(text, len(text) - length_max, len(text))
    return excerpt[max(len(excerpt) - length_max, 0) :]


def last_line(text: str) -> str:
    """Return the last line of a text, which may be the end of a secret of several lines."""
    return tail(text, len(text.rpartition("\n")[2]))


def decoded_tail(data: bytes, bytes_max: int) -> str:
    """Return the end of a program's output as text."""
    start = max(len(data) - bytes_max, 0)
    context = data[max(start - CONTEXT_BYTES, 0) :]
    return tail(context.decode(errors="replace"), len(data[start:].decode(errors="replace")))


def read_tail(file: IO[bytes], bytes_max: int) -> str:
    """Return the end of a file as text. Raises OSError."""
    file.seek(max(file.seek(0, os.SEEK_END) - bytes_max - CONTEXT_BYTES, 0))
    return decoded_tail(file.read(bytes_max + CONTEXT_BYTES), bytes_max)
