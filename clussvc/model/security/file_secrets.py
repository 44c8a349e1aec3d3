"""Finds the passwords in the content of a secret file, without knowing its format.

One pass looks for conspicuous keys, and reads what follows each in every way in which a common format would. A wrong
reading costs nothing, because it yields a text that no program prints. The patterns cannot match a text in several
ways, and no text is read more than a fixed number of times.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum, auto
from functools import lru_cache
from typing import Final

from clussvc.model.security.config_strings import STRING, readings, shell_word
from clussvc.model.security.secrets import ends_like_secret, is_harmless_name, looks_secret, name_words, spans_in
from clussvc.model.security.value_search import WORD_BELOW

FIELD_LENGTH_MAX: Final = 200
"""The limit of an unquoted value in the middle of a line, unless it is a single word."""
_NAME: Final = r"[A-Za-z_][\w.-]*+"
_KEY: Final = re.compile(rf"(?<![A-Za-z_]){_NAME}")
_ASSIGNMENT: Final = re.compile(
    r"""(?:\\?["'])?\]?+[ \t]*+(?::[ \t]*+(?:str|string|String|bytes|Final)[ \t]*+=|=>|[:?]=|\|\|=|[=:])[ \t]*+"""
)
_VALUE_OF_NAME: Final = re.compile(r"""["']?+,?+\s*+["']?+(?:Value|value)["']?+[ \t]*+[=:][ \t]*+""")
"""What follows a key that is itself a value, as in ``name="password" value=``, also in YAML and JSON."""
_NEXT_ARGUMENT: Final = re.compile(r"""["']?+[ \t]*+,\s*+(?=["'])""")
_FIRST_ARGUMENT: Final = ("('", '("', "( '", '( "', " :")
"""What precedes the key in ``define('DB_PASSWORD', ...)`` and ``set :password, ...``."""
_ELEMENT_TEXT: Final = re.compile(
    r"""(?:</\w++>\s*+<value|["']?+(?:[ \t][^<>\n]{0,200}+)?)>\s*+(?:<value>\s*+)?"""
    r"(?:<!\[CDATA\[(?P<literal>(?>(?:(?!\]\]>|<!\[CDATA).)*))\]\]>|(?P<text>[^<]{1,9999}+)</)",
    re.DOTALL,
)
_SPACE: Final = re.compile(r"[ \t]++(?=\S)|\((?=[\"'])")
_NOT_A_DIRECTIVE: Final = re.compile(r"[=<\"']|: |(?<!\S)(?:#|//|/?\*|;)")
"""After this in a line, words are a value or a comment, and not keys that a space separates from their values."""
_LINE_PREFIX: Final = re.compile(r"[ \t]*+(?:-[ \t]++|export[ \t]++)?[\"']?+")
_YAML_PROPERTIES: Final = re.compile(r"(?:(?:!!?\w++|&[\w-]++)(?:[ \t]++|$)){0,2}", re.MULTILINE)
_BLOCK_HEADER: Final = re.compile(r"(?P<scalar>[|>][-+\d]{0,2}+|<<[-~]?+[\"']?+\w++[\"']?+)?[ \t]*+(?:#[^\n]*+)?\n")
_COLLECTION: Final = re.compile(rf"[\[({{](?>(?:{STRING.pattern}|[^\])}}\"'])*)", re.DOTALL)
_ITEM: Final = re.compile(rf"(?P<value>{STRING.pattern}|[^\s,:=\[({{\"']++)(?P<is_key>[ \t]*+[:=])?", re.DOTALL)
_ENTRY: Final = re.compile(r"(?P<name>[\w.\"'-]++):(?:[ \t]++|$)")
_BLANKS: Final = re.compile(r"\s*+")
_WORD: Final = re.compile(rf"\S{{0,{FIELD_LENGTH_MAX}}}+")
_FIRST_FIELD: Final = re.compile(r"[^\s;,&]*+")
_FIELD: Final = re.compile(rf"[^\n;,&}}\]\"'<]{{0,{FIELD_LENGTH_MAX}}}+")
_CONTINUED_LINE: Final = re.compile(r"(?:[^\\\n]|\\.)*", re.DOTALL)
_COMMENT: Final = re.compile(r"[ \t](?:#|;|//)")
_NEXT_ASSIGNMENT: Final = re.compile(r"[;,& \t][ \t]?+[A-Za-z][\w ]{0,40}+=")
_NEXT_WORD: Final = re.compile(r" [A-Za-z]")
_DEFAULT: Final = re.compile(r"\$\{\w++:[-=]?+([^{}]++)\}")
_NO_PASSWORD: Final = re.compile(
    r"(?i:yes|no|true|false|on|off|none|null|nil|required|requisite|sufficient|optional|include|enabled|disabled);?"
    r"|\$[A-Z_]++|\$\{[^{}:]*+\}|\{\{.*|<%.*|%\(\w++\)s|(?:os\.environ|os\.getenv|getenv|env|ENV)[\[(.].*"
)
_PATH_OR_HOST: Final = re.compile(r"(?:/[a-z]++/|//|https?://).*|(?:[a-z0-9-]++\.)+[a-z]++(?::\d++)?")
_ORDINARY: Final = re.compile(r"[A-Z]?+[a-z_ .-]*+|[\d.:]++[a-z]{0,3}+|[A-Z_]++")
_SURE_NAME: Final = re.compile(
    r"(?:passwords|^_tokens|rootpw"
    r"|(?:api|secret|access|private|auth|licen[cs]e|encryption|signing|master|app|shared)_?key)\d*$"
)
_DOUBTFUL_NAME: Final = re.compile(r"(?:key|credentials?|webhook(?:_ur[il])?|_auth|_salt|(?:gi|grpc|cached)_pass)\d*$")
_ANY_VALUE: Final = re.compile(r"""[=:>][ \t]*+(?:"([^"\n]++)"|'([^'\n]++)'|([^\s"',;<{}\[\]]++))""")
_STRUCTURE: Final = re.compile(r"[a-z_-]++(?::| \{)|\[++[a-z_. -]++\]++|</?+[A-Za-z_-]++>")
"""A line that only opens or closes a section."""
_BY_POSITION: Final = re.compile(
    r"^(?!#)(?:[^\s:\\]|\\.)+:(?:\d++|\*):(?:(?:[^\n:\\]|\\.)+:){2}(?P<pgpass>[^\n]++)"
    r'|^"[^"\n]++"[ \t]++(?P<pgbouncer>"(?:[^"\n]|"")+")'
    r"|^[ \t]*+stats[ \t]++auth[ \t]++[^\s:]++:(?P<haproxy>\S++)"
    r"|(?<= )>(?P<redis>[^\s<>]++)(?=[^\n<>]{0,200}[~+]|$)"
    r"|(?<=[\"' ])Bearer[ \t]++(?P<bearer>[\w.~+/=-]{8,}+)"
    r'|(?:pass|password|secret),[ \t]*+<<(?P<erlang>"[^"\n]++")>>'
    r"|(?i:identified by )(?P<sql>'(?:[^'\n]|'')+')",
    re.MULTILINE,
)
"""Passwords without a key: .pgpass, PgBouncer's user list, HAProxy's statistics, Redis's ACL rules, bearer
tokens, Erlang terms and SQL.
"""


class _Key(Enum):
    """What a key reveals about its value."""

    HARMLESS = auto()
    DOUBTFUL = auto()
    """The key is also used for other things, as ``sort_key`` and ``password_policy`` are."""
    CONSPICUOUS = auto()


@dataclass(frozen=True, slots=True)
class _Line:
    start: int
    end: int
    first_key: int
    """The position of a key that begins the line."""
    directive_end: int


def texts_of_file(content: str) -> Iterator[str]:
    """Yield the texts to search for if a file is secret: its content, its lines, and what may be a password in it."""
    content = _normalised(content)
    yield content.strip()
    for line in map(str.strip, content.splitlines()):
        if len(line) >= WORD_BELOW and not _STRUCTURE.fullmatch(line):
            yield line
    for groups in _ANY_VALUE.findall(content):
        value = "".join(groups)
        is_mixed = any(map(str.isdigit, value)) and any(map(str.isalpha, value))
        if len(value) >= WORD_BELOW and is_mixed and not _PATH_OR_HOST.fullmatch(value):
            yield value
    yield from passwords_in(content)


def passwords_in(content: str) -> Iterator[str]:
    """Yield the values of conspicuous keys, and the passwords that their position reveals."""
    content = _normalised(content)
    yield from _Scanner(content).passwords()
    for match in _BY_POSITION.finditer(content):
        yield from readings(match[match.lastgroup or 0])
    for span in spans_in(content):
        value = content[span.start : span.end]
        if content.endswith(" = ", 0, span.start) and _NEXT_WORD.match(content, span.end):
            continue  # It is the first word of a passphrase, which the scanner has read whole.
        # The label of a password in a URL is the user, which reveals nothing.
        is_doubtful = _kind_of(span.label) is _Key.DOUBTFUL and not content.startswith("@", span.end)
        if _is_password(value, _Key.DOUBTFUL if is_doubtful else _Key.CONSPICUOUS):
            yield value


def _normalised(content: str) -> str:
    return content.removeprefix("\ufeff").replace("\r\n", "\n").replace("\r", "\n")


@lru_cache(maxsize=4_096)
def _kind_of(name: str) -> _Key:
    words = name_words(name)
    if _SURE_NAME.search(words):
        return _Key.CONSPICUOUS
    if _DOUBTFUL_NAME.search(words) and not is_harmless_name(name):
        return _Key.DOUBTFUL
    if not looks_secret(name):
        return _Key.HARMLESS
    return _Key.CONSPICUOUS if ends_like_secret(name) else _Key.DOUBTFUL


def _is_password(value: str, key: _Key) -> bool:
    if key is _Key.HARMLESS or _NO_PASSWORD.fullmatch(value):
        return False
    return key is _Key.CONSPICUOUS or not (_ORDINARY.fullmatch(value) or _PATH_OR_HOST.fullmatch(value))


class _Scanner:
    """One pass over a file."""

    def __init__(self, content: str) -> None:
        self._text = content + "\n"
        self._line = _Line(0, -1, 0, 0)
        self._value_end = 0
        """Keys before this position are part of a value."""
        self._block_end = 0
        """Lists and indented blocks before this position have been read."""

    def passwords(self) -> Iterator[str]:
        for key in _KEY.finditer(self._text):
            kind = _kind_of(key[0][-100:])
            if kind is _Key.HARMLESS:
                continue
            if key.start() < self._value_end and not self._text.endswith(_FIRST_ARGUMENT, 0, key.start()):
                continue
            if key.start() > self._line.end:
                self._line = self._line_at(key.start())
            for value in self._values_of(key):
                default = _DEFAULT.fullmatch(value)
                password = default[1] if default else value
                if _is_password(password, kind):
                    yield password

    def _line_at(self, position: int) -> _Line:
        start, end = self._text.rfind("\n", 0, position) + 1, self._text.index("\n", position)
        other = _NOT_A_DIRECTIVE.search(self._text, start, end)
        return _Line(start, end, self._skip(_LINE_PREFIX, start), other.start() if other else end)

    def _skip(self, pattern: re.Pattern[str], position: int) -> int:
        match = pattern.match(self._text, position)
        return match.end() if match else position

    def _values_of(self, key: re.Match[str]) -> Iterator[str]:
        text, is_first = self._text, key.start() == self._line.first_key
        is_argument = text.endswith(_FIRST_ARGUMENT, 0, key.start())
        if separator := (_NEXT_ARGUMENT if is_argument else _VALUE_OF_NAME).match(text, key.end()):
            self._line = self._line if separator.end() <= self._line.end else self._line_at(separator.end())
            yield from self._value_at(separator.end(), key[0], owns_line=self._line.start > key.start())
        elif separator := _ASSIGNMENT.match(text, key.end()):
            yield from self._value_at(separator.end(), key[0], owns_line=is_first)
        elif element := _ELEMENT_TEXT.match(text, key.end()):
            yield from readings((element["literal"] or element["text"] or "").strip())
        elif key.end() <= self._line.directive_end and (separator := _SPACE.match(text, key.end())):
            yield from self._value_at(separator.end(), key[0], owns_line=is_first)
            yield from readings(text[separator.end() : self._skip(_WORD, separator.end())].rstrip(";"))

    def _value_at(self, position: int, key: str, *, owns_line: bool) -> Iterator[str]:
        """Yield the readings of a value. ``owns_line`` means that it may extend to the end of the line."""
        text = self._text
        start = self._skip(_YAML_PROPERTIES, position)
        if string := STRING.match(text, start):
            yield from readings(string[0])
            if owns_line:
                yield shell_word(text[start : self._line.end])
            return
        is_collection = start >= self._block_end and text[start] in "[({" and not text.startswith("{{", start)
        if start >= self._block_end:
            if is_collection:
                yield from self._collection(start, key)
            elif owns_line and (header := _BLOCK_HEADER.match(text, start)):
                yield from self._block(header.end(), key, is_scalar=bool(header["scalar"]))
            elif string := STRING.match(text, self._skip(_BLANKS, start)):
                yield from readings(string[0])
        for bare_start in {position, start}:
            yield from self._rest_of_line(bare_start) if owns_line else self._inline(bare_start)
        if start >= self._value_end and not is_collection:
            self._value_end = self._skip(_FIRST_FIELD, start)
            if self._value_end - start >= FIELD_LENGTH_MAX:
                yield text[start : self._value_end].rstrip(")]}\"'")

    def _inline(self, start: int) -> Iterator[str]:
        """Yield the readings of an unquoted value that others may follow in its line."""
        word = self._text[start : self._skip(_WORD, start)]
        field = self._text[start : self._skip(_FIELD, start)]
        if not _NO_PASSWORD.match(word) or word[:1].isalpha():
            for value in {word, word.rstrip(",;)]}\"'"), field.strip()}:
                yield from readings(value)

    def _rest_of_line(self, start: int) -> Iterator[str]:
        rest = self._text[start : self._line.end].strip()
        without_comment = _COMMENT.split(rest, 1)[0].rstrip()
        if not rest or _NO_PASSWORD.fullmatch(without_comment):
            return
        for value in {rest, without_comment, without_comment.rstrip(";,"), _NEXT_ASSIGNMENT.split(rest, 1)[0]}:
            yield from readings(value)
        if "\\" in rest or "'" in rest or '"' in rest:
            yield shell_word(rest)
        if start < self._block_end:
            return
        if rest.endswith("\\"):
            self._block_end = self._skip(_CONTINUED_LINE, start)
            yield from readings(self._text[start : self._block_end])
        elif continuation := self._indented_lines(self._line.end + 1):
            yield " ".join([without_comment, *continuation])

    def _collection(self, start: int, key: str) -> Iterator[str]:
        """Yield the values of a list or a mapping in brackets."""
        self._block_end = self._skip(_COLLECTION, start)
        name = ""
        for item in _ITEM.finditer(self._text, start, self._block_end):
            if item["is_key"]:
                name = item["value"]
            else:
                yield from _nested(item["value"], name, key)

    def _block(self, start: int, key: str, *, is_scalar: bool) -> Iterator[str]:
        """Yield the values in the indented lines below a key."""
        lines = self._indented_lines(start)
        if is_scalar:
            yield from ("\n".join(lines), " ".join(lines))
            yield from (line for line in lines if len(line) >= WORD_BELOW)
            return
        for line in lines:
            item = line.removeprefix("- ").lstrip()
            entry = _ENTRY.match(item)
            value = item[entry.end() :] if entry else item
            string = STRING.match(value)
            if not item.startswith("#"):
                written = string[0] if string else _COMMENT.split(value, 1)[0].rstrip()
                yield from _nested(written, entry["name"] if entry else "", key)

    def _indented_lines(self, start: int) -> list[str]:
        """Read the lines that belong to the key of the current line, and return them without their indentation."""
        text, lines = self._text, []
        key_line = text[self._line.start : self._line.end]
        key_column = len(key_line) - len(key_line.lstrip(" \t-"))
        while start < len(text):
            line = text[start : text.index("\n", start)]
            column = len(line) - len(line.lstrip())
            if line.strip() and column + line.startswith("- ", column) <= key_column:
                break
            lines.append(line.strip())
            start += len(line) + 1
        self._block_end = start
        return [line for line in lines if line]


def _nested(written: str, name: str, outer_key: str) -> Iterator[str]:
    """Yield the readings of a list item, or of the value of ``name``, below a conspicuous key."""
    name = name.strip("\"'")
    if name and is_harmless_name(name):
        return
    is_sure = name in ("", "value") or name_words(outer_key).endswith("passwords")
    for value in readings(written):
        if _is_password(value, _Key.CONSPICUOUS if is_sure else _Key.DOUBTFUL):
            yield value
