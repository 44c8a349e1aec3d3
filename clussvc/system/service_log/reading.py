"""Reading a time range of this node's service log, forwards or backwards, in bounded memory.

A file is read in blocks, and a block consists of the lines that begin in it. A position counts the lines of a block, so
a forged one can neither begin within a line, which would defeat masking, nor measure the length of a masked value.
"""

from __future__ import annotations

import contextlib
import os
import zlib
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import BinaryIO, Final, NamedTuple

from clussvc.model.service_log.lines import stamp

BLOCK_BYTES: Final = 1 << 17
LINE_BYTES_MAX: Final = 1 << 16
"""No line of the service is as long as this. The end of a longer one is not read."""
_STAMP_BYTES: Final = 23
_ALL_LINES: Final = BLOCK_BYTES


class Position(NamedTuple):
    """A point between two lines, which stays valid when the log grows or is rotated."""

    file: int
    block: int
    line: int
    """The number of the block's lines before this point."""

    def encoded(self) -> str:
        """Return the position as a cursor."""
        return f"{self.file}:{self.block}:{self.line}"

    @classmethod
    def decoded(cls, cursor: str) -> Position:
        """Invert ``encoded``. Raises ValueError."""
        file, block, line = map(int, cursor.split(":"))
        return cls(file, block, line)


class Block(NamedTuple):
    """The wanted lines of a block, in the order of reading. Each has the position from which it is read next."""

    start: Position
    lines: list[tuple[Position, str]]


class RotatedAway(Exception):
    """The file of a position no longer exists."""


def read_blocks(
    path: Path,
    since_ms: int,
    until_ms: int,
    *,
    fragments: Sequence[bytes] = (),
    start: Position | None = None,
    backwards: bool = False,
) -> Iterator[Block]:
    """Yield the blocks of both files, with the lines of a time range that contain all ``fragments`` in any case.

    Every block is examined, because clocks can be set back. Raises OSError, RotatedAway.
    """
    first, last = stamp(since_ms).encode(), stamp(until_ms).encode()
    with _open_files(path) as files:
        for at in _block_starts(files, start, backwards):
            data = _read_block(files[at.file], at.block)
            numbered = _wanted_lines(data, first, last, fragments)
            if backwards:
                lines = [(at._replace(line=index + 1), line) for index, line in reversed(numbered) if index < at.line]
            else:
                lines = [(at._replace(line=index), line) for index, line in numbered if index >= at.line]
            yield Block(at, lines)


@contextlib.contextmanager
def _open_files(path: Path) -> Iterator[dict[int, BinaryIO]]:
    """Open the files by their ids, oldest first. The current one is opened first, so a rotation cannot hide it."""
    with contextlib.ExitStack() as stack:
        files: dict[int, BinaryIO] = {}
        for name in (path, path.with_name(f"{path.name}.1")):
            with contextlib.suppress(FileNotFoundError):
                file = stack.enter_context(name.open("rb"))
                # A rotation frees an inode, which the next file is likely to get.
                inode = os.fstat(file.fileno()).st_ino
                files[zlib.crc32(b"%d %b" % (inode, file.read(_STAMP_BYTES)))] = file
        yield dict(reversed(files.items()))


def _block_starts(files: dict[int, BinaryIO], start: Position | None, backwards: bool) -> Iterator[Position]:
    ids = [*reversed(files)] if backwards else [*files]
    if start is not None:
        if start.file not in files:
            raise RotatedAway
        yield start
        ids = ids[ids.index(start.file) :]
    for file_id in ids:
        numbers = range(-(-files[file_id].seek(0, os.SEEK_END) // BLOCK_BYTES))
        if start is not None and file_id == start.file:
            numbers = numbers[: start.block] if backwards else numbers[start.block + 1 :]
        for number in reversed(numbers) if backwards else numbers:
            yield Position(file_id, number, _ALL_LINES if backwards else 0)


def _read_block(file: BinaryIO, number: int) -> bytes:
    """Return the lines that begin in a block. The last one may be incomplete."""
    if number:
        file.seek(number * BLOCK_BYTES - 1)
        data = file.read(BLOCK_BYTES + 1).partition(b"\n")[2]
    else:
        file.seek(0)
        data = file.read(BLOCK_BYTES)
    return data + file.readline(LINE_BYTES_MAX) if data and not data.endswith(b"\n") else data


def _wanted_lines(data: bytes, first: bytes, last: bytes, fragments: Sequence[bytes]) -> list[tuple[int, str]]:
    """Return the wanted lines with their indexes. Most blocks have none, which is found without a loop over lines."""
    lower = data.lower() if fragments else b""
    if not all(fragment in lower for fragment in fragments):
        return []
    lines = data.split(b"\n")[:-1]
    if not lines or max(lines) < first or min(lines)[:_STAMP_BYTES] > last:
        return []
    indexes: Sequence[int] = range(len(lines))
    lower_lines = lower.split(b"\n")
    for fragment in fragments:
        indexes = [index for index in indexes if fragment in lower_lines[index]]
    in_range = (index for index in indexes if first <= lines[index][:_STAMP_BYTES] <= last)
    return [(index, lines[index].decode(errors="replace")) for index in in_range]
