"""Strings as configuration formats write them: their quotes and escapes."""

from __future__ import annotations

import re
import shlex
from typing import Final

STRING: Final = re.compile(
    r"(?:[rbuRBU$@]{1,2}(?=[\"']))?"
    r"(?:\"\"\"(?>(?:[^\"]|\"(?!\"\"))*)\"\"\"|'''(?>(?:[^']|'(?!''))*)'''"
    r"|\"(?>(?:[^\"\\]|\\.|\"\")*)\"|'(?>(?:[^'\\]|\\'(?![ \t]*+\n)|\\[^']|\\|'')*)'|`[^`\n]*+`)",
    re.DOTALL,
)
"""A quoted string, with a prefix such as Python's. A backslash before the last quote of a line is no escape."""
SHELL_WORD_LENGTH_MAX: Final = 1_000
_ESCAPE: Final = re.compile(r"\\(?:u([0-9a-fA-F]{4})|U(000[0-9a-fA-F]{5})|x([0-9a-fA-F]{2})|\n[ \t]*+|(.))")
_QUOTE_ESCAPE: Final = re.compile(r"\\([\\'\"$`])")
_CONTROLS: Final = {"n": "\n", "r": "\r", "t": "\t", "b": "\b", "f": "\f"}
_ENTITY: Final = re.compile(r"&(?:(amp|lt|gt|quot|apos)|#(\d{1,6})|#x([0-9a-fA-F]{1,5}));")
_ENTITIES: Final = {"amp": "&", "lt": "<", "gt": ">", "quot": '"', "apos": "'"}


def readings(written: str) -> set[str]:
    """Return what a value may mean, with or without quotes. The format that decides it is unknown."""
    text, quote = written, ""
    if STRING.fullmatch(written):
        quoted = written.lstrip("rbuRBU$@")
        quote = quoted[:3] if len(quoted) >= 6 and quoted[:3] in ('"""', "'''") else quoted[0]
        text = quoted[len(quote) : -len(quote)].strip("\n")
    found = {text, text.replace(quote * 2, quote), text.replace("%%", "%"), text.replace("$$", "$")}
    if "\\" in text:
        found.add(_QUOTE_ESCAPE.sub(r"\1", text))
        found.add(_joined_surrogates(_ESCAPE.sub(_unescaped, text)))
    if "&" in text:
        found.add(_ENTITY.sub(_character, text))
    return found


def shell_word(line: str) -> str:
    """Return the first word of a line as a shell reads it; empty if it is malformed."""
    lexer = shlex.shlex(line[:SHELL_WORD_LENGTH_MAX], posix=True)
    lexer.whitespace_split, lexer.commenters = True, ""
    try:
        return lexer.get_token() or ""
    except ValueError:
        return ""


def _unescaped(escape: re.Match[str]) -> str:
    if code := escape[1] or escape[2] or escape[3]:
        return chr(int(code, 16))
    return _CONTROLS.get(escape[4], escape[4] or "")


def _joined_surrogates(text: str) -> str:
    """Combine the pairs of escapes with which JSON and Java write characters beyond U+FFFF."""
    return text.encode("utf-16", "surrogatepass").decode("utf-16", "replace")


def _character(entity: re.Match[str]) -> str:
    if entity[1]:
        return _ENTITIES[entity[1]]
    return chr(int(entity[2]) if entity[2] else int(entity[3], 16))
