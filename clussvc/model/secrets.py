"""Recognises secrets by the name of a property, and inside URLs, connection strings and command lines.

:mod:`clussvc.global_update.secret_values` adds what types declare and users mark. :mod:`clussvc.model.redaction`
removes secrets from messages.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import lru_cache
from typing import Final

from clussvc.model.monitoring import PropertyValue

MASK: Final = "***"
"""What is shown in place of a secret."""
MARKS: Final = "SecretProperties"
"""The common property that lists the private properties which the user has marked as secret."""

_FENCE_WORDS: Final = ("passw", "secret", "token", "community", "ssh_options")
_ANYWHERE: Final = re.compile(r"passw|passphrase|secret|token|community|ssh_options")
_AT_END: Final = re.compile(
    r"(?:password|passwd|passphrase|secret|token|community|masterauth|bindpw|(?<!by)(?<!com)(?<!_proxy_)pass"
    r"|_(?:pw|psk|kg)|^_pin)\d*$"
)
_UNLESS_PATH: Final = re.compile(r"(?:key|key_base|pwd|credentials?|webhook|webhook_url|webhook_uri)\d*$")
"""Names that are used both for a secret and for the path of the file that holds one."""
_HARMLESS: Final = re.compile(
    r"(?:file|path|_dir|directory|folder|timeout|length|_type|encryption|method|_ttl|_user|_name|public_key|pubkey)$"
    r"|^_console_passwords$|^_(?:no|ask|skip)_"
)
_PATH: Final = re.compile(r"/[a-z]+(?:/[\w.@+-]*)+")
_NO_SECRET: Final = re.compile(r"yes|no|true|false|on|off|none|\$\{\w+\}|\$[A-Z_]+", re.IGNORECASE)

_HINT: Final = re.compile(
    r"@|://|pass|pw|secret|token|key|credential|community|auth|psk|kg|pin|sig|hook| -[pau]", re.IGNORECASE
)
"""A quick test that spares most texts the patterns below."""
_WORD: Final = r"""'(?:[^'\\]|\\.)+'|"(?:[^"\\]|\\.)+"|\{[^{}]+\}|(?:(?![;&,][\w ]{1,40}=)\S)+"""
_NAME: Final = r"(?P<name>[A-Za-z_][\w.-]{0,63})"
_NAMED: Final = (
    re.compile(rf"(?<![\w.-])-{{0,2}}{_NAME}(?:=| = )(?=(?P<secret>{_WORD}))"),
    re.compile(rf"; ?{_NAME}=(?P<secret>[^;\n\"']+)(?=;)"),
    re.compile(rf"(?<![\w-])--?{_NAME} +(?!-)(?=(?P<secret>{_WORD}))"),
    re.compile(rf"""["']{_NAME}["']: ?(?P<secret>'(?:[^'\\]|\\.)+'|"(?:[^"\\]|\\.)+")"""),
    re.compile(r"""\b(?P<name>(?:X|x)-[\w-]{1,60}): ?(?P<secret>[^\s"']+)"""),
)
"""``NAME=VALUE``, an entry of an ODBC string, ``--NAME VALUE``, JSON, an HTTP header: secret if the name says so."""
_LINE: Final = re.compile(rf"^[ \t]*{_NAME}[ \t]*=[ \t]*(?P<secret>\S.*)$", re.MULTILINE)
"""An entry of an environment or a configuration file, whose value may contain spaces."""
_POSITIONAL: Final = tuple(
    re.compile(each)
    for each in (
        r"://(?P<name>[^\s/:@\[]{0,99}):(?P<secret>[^\s/]{1,999}|(?!\d+[/?,])[^\s@]{1,999})@",
        r"://(?P<name>[^\s/:@\[]{0,99}):(?!\d+\b)(?P<secret>[^\s@]{1,99}?)['\"]?\.\.\.",  # Cut off before the @.
        r"iscsi://(?P<name>[^\s/:@%]{1,99})%(?P<secret>\S{1,999})@",
        r"(?P<name>https?)://(?P<secret>[^\s/:@]{20,999}|\*\*\*)@",
        r"(?<!\w)(?P<name>\w{1,99}):(?P<secret>\S{1,200})@(?:tcp|unix)\(",
        r"[?&](?P<name>sig|signature|auth)=(?P<secret>[^\s&\"']+)",
        r"(?P<name>hooks\.slack\.com/services|/api/webhooks|/webhookb2)/(?P<secret>[^\s\"']+)",
        r"(?P<name>[Aa]uthorization): ?(?:\w+ )?(?P<secret>[^\s\"'\\]+)",
        rf"\b(?P<name>mysql|mariadb)[\w-]{{0,20}}(?: [^\n]{{0,200}}?)? -p(?P<secret>{_WORD})",
        rf"\b(?P<name>sshpass) -p ?(?P<secret>{_WORD})",
        rf"\b(?P<name>redis-cli)(?: [^\n]{{0,200}}?)? -a (?P<secret>{_WORD})",
        rf"\b(?P<name>ipmitool)(?: [^\n]{{0,200}}?)? -P ?(?P<secret>{_WORD})",
        rf"\b(?P<name>curl)(?: [^\n]{{0,200}}?)? (?:-u|--user) ?[^\s:]{{1,99}}:(?P<secret>{_WORD})",
    )
)
"""Places that hold a secret whatever they are called: in URLs, and options of well-known clients."""


@dataclass(frozen=True, slots=True, order=True)
class Span:
    """The position of a secret inside a text; ``label`` is the user, key or option to which it belongs."""

    start: int
    end: int
    label: str


def is_secret_parameter(name: str, value: PropertyValue = "") -> bool:
    """Whether a fence agent's parameter is a secret. ``password_script`` is one: it is a command line."""
    return any(word in name.casefold() for word in _FENCE_WORDS) or looks_secret(name, value)


def looks_secret(name: str, value: PropertyValue = "") -> bool:
    """Whether the name of a property says that its value is a secret. ``password_file`` is none, and neither is a
    ``key`` whose value is a path."""
    words = _words(name)
    return not _HARMLESS.search(words) and (bool(_ANYWHERE.search(words)) or _ends_secret(words, value))


def _ends_secret(words: str, value: PropertyValue) -> bool:
    if _AT_END.search(words):
        return True
    return bool(_UNLESS_PATH.search(words)) and not (isinstance(value, str) and _PATH.fullmatch(value))


@lru_cache(maxsize=4_096)
def _words(name: str) -> str:
    """The name in lower case, with an underscore before each word: ``ApiKey`` becomes ``_api_key``."""
    return "_" + re.sub(r"(?<=[a-z0-9])(?=[A-Z])|[\W_]+", "_", name).strip("_").casefold()


def spans_in(text: str, *, is_value: bool = False) -> list[Span]:
    """The secrets inside a text, in order and without overlap. ``is_value``: the text is a property value, in which a
    line ``NAME=VALUE`` is one entry, and not a message."""
    merged: list[Span] = []
    for span in sorted(_spans(text, is_value=is_value)):
        if merged and span.start < merged[-1].end:
            merged[-1] = Span(merged[-1].start, max(span.end, merged[-1].end), merged[-1].label)
        else:
            merged.append(span)
    return merged


def _spans(text: str, *, is_value: bool) -> Iterator[Span]:
    if not _HINT.search(text):
        return
    for pattern in _POSITIONAL:
        for match in pattern.finditer(text):
            yield _span(match, exact=text[match.end("secret") :][:1] == "@")
    for pattern in (*_NAMED, _LINE) if is_value else _NAMED:
        for match in pattern.finditer(text):
            span, words = _span(match), _words(match["name"])
            secret = text[span.start : span.end]
            if secret and _ends_secret(words, secret) and not (_HARMLESS.search(words) or _NO_SECRET.fullmatch(secret)):
                yield span


def _span(match: re.Match[str], *, exact: bool = False) -> Span:
    """The matched secret without its quotes, or without the closing quote of the text around it."""
    (start, end), secret = match.span("secret"), match["secret"]
    if not exact:
        if len(secret) > 2 and secret[0] + secret[-1] in ("''", '""', "{}"):
            start, end = start + 1, end - 1
        elif closing := re.search(r"""\\?["'][\\"'.,:;)\]}]{0,8}$|;$""", secret):
            end = start + closing.start()
    return Span(start, end, match["name"].casefold())


def embedded_secrets(value: PropertyValue) -> list[str]:
    """The secrets inside a property value."""
    return [
        text[span.start : span.end]
        for text in _texts(value)
        for span in (*spans_in(text, is_value=True), *spans_in(text))
    ]


def masked_text(text: str, mask: str = MASK, *, is_value: bool = False) -> str:
    """The text with ``mask`` in place of each secret inside it."""
    for span in reversed(spans_in(text, is_value=is_value)):
        text = text[: span.start] + mask + text[span.end :]
    return text


def masked_value(value: PropertyValue, mask: str = MASK) -> PropertyValue:
    """The property value with ``mask`` in place of each secret inside it."""
    if isinstance(value, tuple):
        return tuple(masked_text(each, mask, is_value=True) for each in value)
    return masked_text(value, mask, is_value=True) if isinstance(value, str) else value


def with_secrets_kept(given: PropertyValue, present: PropertyValue | None, *, whole: bool) -> PropertyValue | None:
    """The value that is meant by one that was copied from a listing: each mask stands for the present secret.

    ``whole``: the entire property is a secret. Returns None if it is not clear which secret a mask stands for.
    """
    if whole and given in (MASK, (MASK,)):
        return present
    if isinstance(given, int) or not any(MASK in text for text in _texts(given)):
        return given
    if present is not None and given == masked_value(present):
        return present
    known: dict[str, set[str]] = {}
    for text in _texts(present):
        for span in spans_in(text, is_value=True):
            known.setdefault(span.label, set()).add(text[span.start : span.end])
    restored = []
    for text in _texts(given):
        filled = text
        for span in reversed(spans_in(text, is_value=True)):
            if text[span.start : span.end] == MASK:
                if len(known.get(span.label, ())) != 1:
                    return None
                filled = filled[: span.start] + min(known[span.label]) + filled[span.end :]
        restored.append(filled)
    return tuple(restored) if isinstance(given, tuple) else restored[0]


def _texts(value: PropertyValue | None) -> tuple[str, ...]:
    return value if isinstance(value, tuple) else (value,) if isinstance(value, str) else ()
