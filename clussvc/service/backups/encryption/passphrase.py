"""Reads the passphrase of an encrypted backup from a file, from standard input, or at a terminal."""

from __future__ import annotations

import getpass
import sys
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.user_input.text import STANDARD_INPUT, NotUtf8, read_text

BYTES_MAX: Final = 4_096


def read_passphrase(source: str, *, confirm: bool = False) -> str:
    """Return the one line of a file, or of standard input for ``-``. ``confirm`` makes a prompt ask twice.

    Raises ClusterError(``bad-passphrase-file``). No message quotes the source, which may be the passphrase by mistake.
    """
    text = _prompted(confirm=confirm) if source == "-" and sys.stdin.isatty() else _content(source).rstrip("\r\n")
    if not text.strip():
        raise _unusable("The passphrase is empty; give a file that has the passphrase on its first line")
    if any(char < " " and char != "\t" for char in text):
        raise _unusable("The passphrase file has several lines or control characters; keep only one line of text")
    return text


def _content(source: str) -> str:
    try:
        if source == "-":
            content = sys.stdin.buffer.read(BYTES_MAX + 1)
        else:
            with Path(source).expanduser().open("rb") as file:
                content = file.read(BYTES_MAX + 1)
    except (OSError, RuntimeError) as error:
        reason = getattr(error, "strerror", "no such home directory")
        raise _unusable(f"The passphrase file cannot be read ({reason}); give its path, not the passphrase") from None
    if len(content) > BYTES_MAX:
        raise _unusable(f"The passphrase file is longer than {BYTES_MAX} bytes; check its name")
    try:
        return read_text(content, STANDARD_INPUT if source == "-" else source)
    except NotUtf8 as error:
        raise _unusable(str(error)) from None


def _prompted(*, confirm: bool) -> str:
    try:
        text = getpass.getpass("Passphrase: ")
        if confirm and text and getpass.getpass("Repeat the passphrase: ") != text:
            raise _unusable("The two passphrases differ; repeat the command")
    except EOFError:
        return ""
    return text


def _unusable(message: str) -> ClusterError:
    return ClusterError("bad-passphrase-file", f"{message}.")
