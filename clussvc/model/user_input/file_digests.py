"""Digests that stand for configuration files in preconditions, revisions and pins, so that a text is stored once."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from clussvc.model.user_input.config_files import FILES, SECRET_FILES


def with_digests(values: Mapping[str, Any]) -> dict[str, Any]:
    """Return private properties with a digest in place of each file."""
    return {**values, **{name: tuple(map(_digest, items)) for name, items in _file_lists(values)}}


def with_files(values: Mapping[str, Any], files: Mapping[str, str]) -> dict[str, Any]:
    """Invert :func:`with_digests`. Items that are not among ``files`` stay as they are."""
    restored = dict(values)
    for name, items in _file_lists(values):
        restored[name] = type(values[name])(files.get(item, item) for item in items)
    return restored


def files_by_digest(properties: Iterable[Mapping[str, Any]]) -> dict[str, str]:
    """Return the files in the private properties of several resources, in their stored form."""
    return {_digest(item): item for values in properties for _, items in _file_lists(values) for item in items}


def _file_lists(values: Mapping[str, Any]) -> Iterator[tuple[str, Iterable[str]]]:
    for name in (FILES, SECRET_FILES):
        if isinstance(values.get(name), tuple | list):
            yield name, values[name]


def _digest(item: str) -> str:
    """Return the digest of a file. An item without a line break has no content, like a digest, and stays as it is."""
    return hashlib.sha256(item.encode(errors="surrogatepass")).hexdigest() if "\n" in item else item
