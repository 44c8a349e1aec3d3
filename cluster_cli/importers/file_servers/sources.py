"""Input files as numbered lines, and the files that they refer to."""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import Final

from clussvc.model.user_input.text import read_text

FILE_BYTES_MAX: Final = 16 << 20
_COLOUR: Final = re.compile(r"\x1b\[[0-9;]*[mK]")
_UNDECODED: Final = re.compile("[\udc80-\udcff]")


@dataclass(frozen=True, slots=True, kw_only=True)
class Place:
    """A line of an input file."""

    file: str
    line: int

    def __str__(self) -> str:
        return f"{self.file}, line {self.line}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Source:
    """An input file. Bytes that are not UTF-8 are kept as surrogates, as in Python's file names."""

    text: str
    path: Path | None = None
    """None for standard input."""

    @property
    def name(self) -> str:
        """The name in messages."""
        return str(self.path or "standard input")

    def lines(self) -> list[tuple[Place, str]]:
        """Split at line feeds, as the servers do. A lone carriage return ends a line only if there are none."""
        text = _COLOUR.sub("", self.text).rstrip("\x1a")
        lines = re.split(r"\r*\n" if "\n" in text.rstrip("\r\n") else r"\r\n?|\n", text)
        return [(Place(file=self.name, line=number), line) for number, line in enumerate(lines, 1)]

    def locate(self, wanted: str, usual: str) -> Path:
        """Return where a file of the old server is here. ``usual`` is the usual directory of this file there.

        A copy of the configuration refers to its own files, and never to those of this machine.
        """
        if self.path is None:
            return Path(wanted)
        directory, path, home = self.path.absolute().parent, PurePosixPath(wanted), PurePosixPath(usual)
        if path.is_relative_to(home):
            return directory / path.relative_to(home)
        if not path.is_absolute() or path.is_relative_to(directory):
            return directory / path
        if directory.match(str(home.relative_to("/"))):
            return directory.parents[len(home.parts) - 2] / path.relative_to("/")
        return directory / path.name


def decode(data: bytes) -> str:
    """Decode a file by its byte order mark, as UTF-16 without one, or as UTF-8 that may contain other bytes."""
    if b"\0" in data[:2] and not data.startswith(b"\0\0"):
        return data.decode("utf-16-be" if data[0] == 0 else "utf-16-le", "replace")
    try:
        return read_text(data)
    except ValueError:
        return data.decode("utf-8-sig", "surrogateescape")


def read_source(path: Path) -> Source:
    """Read a file that another refers to. Raises OSError."""
    if path.exists() and not path.is_file():
        raise OSError(0, "It is not a regular file")
    with path.open("rb") as file:
        data = file.read(FILE_BYTES_MAX + 1)
    if len(data) > FILE_BYTES_MAX:
        raise OSError(0, f"It is larger than {FILE_BYTES_MAX >> 20} MiB")
    return Source(text=decode(data), path=path)


def is_utf8(text: str) -> bool:
    """Return whether this part of a file was valid UTF-8."""
    return not _UNDECODED.search(text)


def as_latin1(text: str) -> str:
    """Read the bytes that were not UTF-8 as Latin-1, with the additions of Windows."""
    return _UNDECODED.sub(lambda found: bytes([ord(found[0]) & 0xFF]).decode("cp1252", "replace"), text)
