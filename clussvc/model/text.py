"""Text as people type, paste and save it: what looks alike is one thing, and nothing of it can forge a line.

Only for the doors of the product (commands, remote administration, files): the tables of Unicode differ between
releases of Python, so :func:`~clussvc.global_update.apply.apply`, which must do the same everywhere, does not ask them.
"""

from __future__ import annotations

import unicodedata

_MARKS = (
    (b"\xff\xfe\x00\x00", "utf-32"),
    (b"\x00\x00\xfe\xff", "utf-32"),
    (b"\xef\xbb\xbf", "utf-8-sig"),
    (b"\xff\xfe", "utf-16"),
    (b"\xfe\xff", "utf-16"),
)
"""Byte order marks and what follows them; the longer ones first."""

QUOTES = (('"', '"'), ("“", "”"), ("„", "“"), ("„", "”"), ("«", "»"), ("»", "«"), ("”", "”"))
"""Pairs of quotation marks that programs for writing put in the place of the plain ones."""
DASHES = "‐‑‒–—―−"
"""What such programs make of a hyphen."""

_INVISIBLE = frozenset("\u200b\u2060\ufeff\u00ad")
"""Characters without any width that no word needs."""
_DIRECTIONS = frozenset("\u061c\u200e\u200f\u202a\u202b\u202c\u202d\u202e\u2066\u2067\u2068\u2069")
"""What turns the direction of the text that follows."""


def read_text(data: bytes) -> str:
    """What stands in a file, in UTF-8 or after a byte order mark in what that says.

    Raises ValueError that names the line and the way out.
    """
    encoding = next((encoding for mark, encoding in _MARKS if data.startswith(mark)), "utf-8")
    try:
        return data.decode(encoding)
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        raise ValueError(f"line {line} is not UTF-8; save the file as UTF-8") from None


def as_name(text: str) -> str:
    """A name as it is stored: composed letters, ordinary blanks and none at the ends, nothing that cannot be seen."""
    text = "".join(char for char in unicodedata.normalize("NFC", text) if char not in _INVISIBLE)
    return "".join(" " if unicodedata.category(char) == "Zs" else char for char in text).strip()


def without_quotes(text: str) -> str:
    """Without the quotation marks around the whole of it, if a pair encloses it and none is inside."""
    for first, last in QUOTES:
        if len(text) >= 2 and text[0] == first and text[-1] == last and not {first, last} & {*text[1:-1]}:
            return text[1:-1]
    return text


def harmless(text: str, *, keep: str = "\n") -> str:
    """Without what would act on a terminal, or on the text around it, instead of being seen."""
    if text.isascii() and text.isprintable():
        return text
    return "".join(char if char in keep or not acts(char) else "\N{REPLACEMENT CHARACTER}" for char in text)


def acts(char: str) -> bool:
    """Whether a character does something instead of being seen: control characters, line separators, changes of the
    direction, halves of characters."""
    return char in _DIRECTIONS or unicodedata.category(char) in ("Cc", "Zl", "Zp", "Cs")


def width(text: str) -> int:
    """How many columns of a terminal a text takes: wide letters take two, marks on letters none."""
    if text.isascii():
        return len(text)
    return sum(map(_columns, text))


def _columns(char: str) -> int:
    if unicodedata.category(char) in ("Mn", "Me", "Cf"):
        return 0
    return 2 if unicodedata.east_asian_width(char) in "WF" else 1
