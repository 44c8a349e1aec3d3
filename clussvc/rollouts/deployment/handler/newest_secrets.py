"""Carries newer secrets over into the values to which a rollback returns.

A secret is identified by its property, and within that by its variable, its file or its place in the text. Certificates
are carried over too, because they must match their keys.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Any, Final

from clussvc.model.security.secrets import Span, masked_text, spans_in
from clussvc.model.user_input.config_files import FILES, SECRET_FILES, parse_item
from clussvc.model.user_input.programs import ENVIRONMENT, SECRET_ENVIRONMENT

_PEM_BEGIN: Final = "-----BEGIN "
_PEM_END: Final = "-----END "
_URL_REST: Final = re.compile(r"@[^\s/?]*")

Item = tuple[str, str]
"""A case-folded property name, and a variable or a file in that property. The latter is empty for a whole property."""


def with_newer_secrets(values: Mapping[str, Any], newer: Mapping[str, Any], whole: Collection[str]) -> dict[str, Any]:
    """Return private properties in which each secret that ``newer`` has too has its value from there.

    ``whole`` are the properties whose entire value is secret.
    """
    return {
        name: _merged(name, value, newer[name], is_secret=name in whole) if name in newer else value
        for name, value in values.items()
    }


def items_in(values: Mapping[str, Any], among: Collection[str]) -> set[Item]:
    """Return the variables, files and other values that the properties ``among`` consist of."""
    return {item for name, value in values.items() if name in among for item in _items_of(name, value)}


def without_items(values: Mapping[str, Any], removed: Collection[Item]) -> dict[str, Any]:
    """Return private properties without these items, and without the properties of which nothing is then left."""
    remaining = {}
    for name, value in values.items():
        items = _items_of(name, value)
        kept = [part for item, part in items.items() if item not in removed]
        if len(kept) == len(items):
            remaining[name] = value
        elif kept:
            remaining[name] = kept
    return remaining


def _items_of(name: str, value: Any) -> dict[Item, Any]:
    is_list = isinstance(value, list | tuple)
    if is_list and name in (FILES, SECRET_FILES):
        return {(name.casefold(), parse_item(item).path): item for item in value}
    if is_list and name in (ENVIRONMENT, SECRET_ENVIRONMENT):
        return {(name.casefold(), item.partition("=")[0]): item for item in value}
    return {(name.casefold(), ""): value}


def _merged(name: str, value: Any, newer: Any, *, is_secret: bool) -> Any:
    if not isinstance(value, list | tuple) or not isinstance(newer, list | tuple):
        is_text = isinstance(value, str) and isinstance(newer, str)
        return newer if is_secret else _with_embedded(value, newer) if is_text else value
    if name in (FILES, SECRET_FILES):
        contents = {file.path: file.content for file in map(parse_item, newer)}
        return [_merged_file(item, contents, is_secret=is_secret) for item in value]
    if is_secret and name not in (ENVIRONMENT, SECRET_ENVIRONMENT):
        return newer
    items = {item.partition("=")[0]: item for item in newer}
    return [_merged(name, item, items.get(item.partition("=")[0], item), is_secret=is_secret) for item in value]


def _merged_file(item: str, contents: Mapping[str, str], *, is_secret: bool) -> str:
    file = parse_item(item)
    newer = contents.get(file.path, file.content)
    content = newer if is_secret else _with_embedded(_with_certificates(file.content, newer), newer)
    return item if content == file.content else replace(file, content=content).item


def _with_certificates(text: str, newer: str) -> str:
    old, new = _pem_part(text), _pem_part(newer)
    return text.replace(old, new) if old and new else text


def _pem_part(text: str) -> str:
    """Return everything from the first PEM block to the last."""
    start, last = text.find(_PEM_BEGIN), text.rfind(_PEM_END)
    end = text.find("-----", last + len(_PEM_END))
    return text[start:end] if 0 <= start < last < end else ""


def _with_embedded(text: str, newer: str) -> str:
    spans = _spans_by_place(newer)
    for place, span in reversed(_spans_by_place(text).items()):
        if place in spans:
            text = text[: span.start] + newer[spans[place].start : spans[place].end] + text[span.end :]
    return text


def _spans_by_place(text: str) -> dict[tuple[str, int], Span]:
    """Return the secrets by label and occurrence. In a URL, the user and the server are part of the label."""
    seen: Counter[str] = Counter()
    spans = {}
    for span in spans_in(text, is_value=True):
        label = span.label
        if server := _URL_REST.match(text, span.end):
            label = masked_text(text[text.rfind("//", 0, span.start) + 1 : span.start]) + server[0]
        spans[label, seen[label]] = span
        seen[label] += 1
    return spans
