"""Masks the property values that stored sentences quote.

Writers mask the secrets that they know. An event of an earlier release or a line of the service log has only its text,
which may quote a property that was not masked then, or that was marked secret later.
"""

from __future__ import annotations

import re
from collections.abc import Container
from dataclasses import replace
from typing import Final

from clussvc.migrations.sentences.translation import read_event
from clussvc.model.facts.fact import masked_fact
from clussvc.model.records import Record
from clussvc.model.security.secrets import MASK, looks_secret

_QUOTED: Final = r"""(?:'(?:[^'\\]|\\.)*(?:'|$)|"(?:[^"\\]|\\.)*(?:"|$)|-?\d+)"""
_NAME: Final = r"(?P<name>[\w.-]{1,255})"
_SENTENCES: Final = tuple(
    (hint, re.compile(pattern))
    for hint, pattern in (
        (" to ", rf"(?<=[:,] ){_NAME} (?:from (?P<old>{_QUOTED}) )?to (?P<new>{_QUOTED})"),
        (" removed (", rf"(?<=[:,] ){_NAME} removed \(it was (?P<old>{_QUOTED})"),
        (
            " as the change",
            rf"Property {_NAME} of .{{1,300}}? is (?P<old>not set|['\"(\d].{{0,70}}), not (?P<new>.{{1,70}}) as the "
            "change",
        ),
        (" is a path ", rf"Property {_NAME} of .{{1,300}}?: (?P<new>{_QUOTED}) is a path of another system"),
        (" is none", rf"Property {_NAME} of .{{1,300}}?: it holds a number, and (?P<new>{_QUOTED}) is none"),
        ("; it must ", rf"(?<=[:;] ){_NAME} is (?P<new>{_QUOTED}|\(.{{0,999}}?\)); it must "),
    )
)
"""Each pattern follows a text that all its matches contain."""


def without_quoted_secrets(text: str, marked: Container[str] = ()) -> str:
    """Mask the quoted values of secret properties. ``marked`` has the case-folded names that do not look secret."""

    def mask(match: re.Match[str]) -> str:
        sentence = match[0]
        if match["name"].casefold() not in marked and not looks_secret(match["name"]):
            return sentence
        for group in ("new", "old"):
            if match.groupdict().get(group) not in (None, "not set"):
                start, end = (at - match.start() for at in match.span(group))
                sentence = f"{sentence[:start]}{MASK!r}{sentence[end:]}"
        return sentence

    for hint, pattern in _SENTENCES:
        if hint in text:
            text = pattern.sub(mask, text)
    return text


def read_masked_event(record: Record) -> Record:
    """Return a stored event with its facts, and masked. A converted event still has its former text."""
    read = read_event(record)
    message = masked_fact(read.message, without_quoted_secrets, MASK)
    because = masked_fact(read.because, without_quoted_secrets, MASK)
    if message is record.message and because is record.because:
        return record
    return replace(read, message=message, because=because)
