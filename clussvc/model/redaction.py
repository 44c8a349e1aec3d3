"""Removes secrets from messages, log lines and the output of programs.

A secret is found in two ways. *By form* means by its place in a URL, a command line or one of our own sentences. *By
value* means by comparison with the secrets that the cluster knows. Text that a caller with a lower role can choose must
only be redacted by form: a mask in place of a guess would tell the caller that the guess was right.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from typing import Any, Final
from urllib.parse import quote, unquote

from clussvc.model.monitoring import PropertyValue
from clussvc.model.secrets import MASK, embedded_secrets, looks_secret, masked_text

USER_TEXT: Final = "user_text"
"""The field that marks a log line which quotes a caller, and which is therefore not redacted by value."""
LENGTH_MIN: Final = 4
"""Shorter secrets are only found by form."""
WORD_BELOW: Final = 8
"""Shorter secrets are only found as whole words."""
HEAD_LENGTH: Final = 16
"""A secret that was cut off is found if this many of its first characters are left."""

_QUOTED: Final = r"""(?:'(?:[^'\\]|\\.)*(?:'|$)|"(?:[^"\\]|\\.)*(?:"|$)|-?\d+)"""
_NAME: Final = r"(?P<name>[\w.-]{1,255})"
_SENTENCES: Final = tuple(
    re.compile(each)
    for each in (
        rf"(?<=[:,] ){_NAME} (?:from (?P<old>{_QUOTED}) )?to (?P<new>{_QUOTED})",
        rf"(?<=[:,] ){_NAME} removed \(it was (?P<old>{_QUOTED})",
        rf"Property {_NAME} of .{{1,300}}? is (?P<old>not set|['\"(\d].{{0,70}}), not (?P<new>.{{1,70}}) as the change",
        rf"Property {_NAME} of .{{1,300}}?: (?P<new>{_QUOTED}) is a path of another system",
        rf"Property {_NAME} of .{{1,300}}?: it holds a number, and (?P<new>{_QUOTED}) is none",
        rf"(?<=[:;] ){_NAME} is (?P<new>{_QUOTED}|\(.{{0,999}}?\)); it must ",
    )
)
"""Our sentences that quote the value of a property. Earlier releases stored them in logs, and ``apply`` has to
word its refusals as they do, because refusals are part of the replicated configuration."""
_LOG_FIELD: Final = re.compile(r'(?<= )(\w+)=("(?:[^"\\]|\\.)*"|\S+)')
STRUCTURAL_FIELDS: Final = frozenset({"at", "level", "event", "cursor", "event_id", "happened", "pid"})
"""Fields of a log line that programs read and that never hold a secret."""


class Redactor:
    """Redacts by form, and by the ``values`` that it was given. ``names``: further properties that are secret."""

    def __init__(self, values: Iterable[str] = (), names: Iterable[str] = ()) -> None:
        self.values = frozenset(values)
        self.names = frozenset(each.casefold() for each in names)
        self._forms: list[tuple[str, str]] | None = None

    def by_form(self, text: str) -> str:
        """The text without what is a secret by its place."""
        for pattern in _SENTENCES:
            text = pattern.sub(self._sentence, text)
        return masked_text(text)

    def redact(self, text: str) -> str:
        """The text without secrets, by value and by form."""
        return self.by_form(self.by_value(text))

    def within(self, value: Any) -> Any:
        """A text, or lists and mappings of texts, without secrets."""
        if isinstance(value, Mapping):
            return {key: self.within(each) for key, each in value.items()}
        if isinstance(value, list | tuple):
            return [self.within(each) for each in value]
        return self.redact(value) if isinstance(value, str) else value

    def by_value(self, text: str) -> str:
        """The text without the known secrets, also where they are quoted, URL-encoded or cut off."""
        if self._forms is None:
            forms = {form for each in self.values if len(each) >= LENGTH_MIN for form in _forms_of(each)}
            self._forms = [(form[:HEAD_LENGTH], form) for form in sorted(forms, key=lambda each: (-len(each), each))]
        found = [form for head, form in self._forms if head in text]
        for form in found:
            if len(form) < WORD_BELOW:
                text = re.sub(rf"(?<![^\W_]){re.escape(form)}(?![^\W_])", MASK, text)
            else:
                text = text.replace(form, MASK)
        for form in found:
            text = _without_beginnings(text, form) if len(form) > HEAD_LENGTH else text
        return text

    def log_line(self, line: str) -> str:
        """A line of the service log without secrets; it stays a well-formed line."""
        clean = self.by_form if f" {USER_TEXT}=True" in line else self.redact

        def field(match: re.Match[str]) -> str:
            name, written = match.groups()
            try:
                text = json.loads(written) if written.startswith('"') else written
            except ValueError:
                text = written
            if name in STRUCTURAL_FIELDS or (cleaned := clean(text)) == text:
                return match[0]
            return f"{name}={json.dumps(cleaned, ensure_ascii=not cleaned.isprintable())}"

        # The last field of a line that was cut off has no closing quote.
        return clean(line) if line.endswith("...") else _LOG_FIELD.sub(field, line)

    def _sentence(self, match: re.Match[str]) -> str:
        text, name = match[0], match["name"]
        if name.casefold() not in self.names and not looks_secret(name):
            return text
        for group in ("new", "old"):
            if match.groupdict().get(group) not in (None, "not set"):
                start, end = (at - match.start() for at in match.span(group))
                text = f"{text[:start]}{MASK!r}{text[end:]}"
        return text


def without_secrets(text: str, secrets: Iterable[str] = ()) -> str:
    """The text without these values, and without what is a secret by its place."""
    return Redactor(secrets).redact(text)


def texts_of_secret(value: PropertyValue) -> Iterator[str]:
    """What to look for in messages when the whole of this value is secret: programs also print parts of it."""
    for text in value if isinstance(value, tuple) else (str(value),):
        yield text
        parts = [*text.splitlines(), text.rpartition(":")[2], text.partition("=")[2]]
        if "://" in text:
            parts = [text.rpartition("/")[2]]
        yield from (part for part in parts if len(part) >= WORD_BELOW)
    yield from embedded_secrets(value)


@lru_cache(maxsize=16_384)
def _forms_of(secret: str) -> frozenset[str]:
    forms = {secret, json.dumps(secret)[1:-1], json.dumps(secret, ensure_ascii=False)[1:-1], repr(secret)[1:-1]}
    forms |= {quote(secret, safe="", errors="replace"), unquote(secret)}
    return frozenset(each for each in forms if len(each) >= LENGTH_MIN)


def _without_beginnings(text: str, secret: str) -> str:
    """Mask each beginning of the secret that ends where the text was cut off."""
    at = text.find(secret[:HEAD_LENGTH])
    while at >= 0:
        end = at + HEAD_LENGTH
        while end < len(text) and end - at < len(secret) and text[end] == secret[end - at]:
            end += 1
        if end == len(text) or "..." in text[end - 3 : end + 4]:
            text = text[:at] + MASK + text[end:]
        at = text.find(secret[:HEAD_LENGTH], at + 1)
    return text
