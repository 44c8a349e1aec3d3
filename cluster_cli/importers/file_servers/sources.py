"""Input files as numbered lines, and the files that they refer to."""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import Final

from clussvc.model.user_input.text import STANDARD_INPUT, NotUtf8, read_text
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.session import CommandFailed

FILE_BYTES_MAX: Final = 16 << 20
_COLOUR: Final = re.compile(r"\x1b\[[0-9;]*[mK]")


@dataclass(frozen=True, slots=True, kw_only=True)
class Place:
    """A line of an input file."""

    file: str
    line: int

    def __str__(self) -> str:
        return f"{self.file}, line {self.line}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Source:
    """An input file."""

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


def source_of(data: bytes, path: Path | None) -> Source:
    """Decode a file, or standard input for None. Raises CommandFailed."""
    try:
        return Source(text=read_text(data, path or STANDARD_INPUT), path=path)
    except NotUtf8 as error:
        raise CommandFailed(Win32.INVALID_PARAMETER, f"{error}.", "bad-argument") from error


def read_source(path: Path) -> Source:
    """Read a file that another refers to. Raises OSError, or CommandFailed if it is not UTF-8."""
    if path.exists() and not path.is_file():
        raise OSError(0, "It is not a regular file")
    with path.open("rb") as file:
        data = file.read(FILE_BYTES_MAX + 1)
    if len(data) > FILE_BYTES_MAX:
        raise OSError(0, f"It is larger than {FILE_BYTES_MAX >> 20} MiB")
    return source_of(data, path)
