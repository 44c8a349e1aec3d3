"""Reading the complete lines of a file that another process appends to, in either direction and in bounded memory."""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import BinaryIO, Final

BLOCK_BYTES: Final = 1 << 16
"""Longer lines are returned in pieces."""


def lines_from(file: BinaryIO, offset: int) -> Iterator[tuple[int, bytes]]:
    """Yield the lines from an offset on, each with the offset at which it ends."""
    file.seek(offset)
    while True:
        line = file.readline(BLOCK_BYTES)
        if not line.endswith(b"\n") and len(line) < BLOCK_BYTES:
            return
        offset += len(line)
        yield offset, line.removesuffix(b"\n")


def lines_backwards(file: BinaryIO) -> Iterator[tuple[int, bytes]]:
    """Yield the lines from the last to the first, each with the offset at which it ends."""
    end = file.seek(0, os.SEEK_END)
    while end > 0:
        start = max(end - BLOCK_BYTES, 0)
        file.seek(start)
        *lines, incomplete = file.read(end - start).split(b"\n")
        end -= len(incomplete)
        if start > 0 and len(lines) > 1:
            del lines[0]  # It may begin in the previous block.
        for line in reversed(lines):
            yield end, line
            end -= len(line) + 1
        if not lines:
            end = start
