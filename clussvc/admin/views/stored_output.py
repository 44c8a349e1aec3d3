"""Redaction of program output that is stored in the configuration, such as the reason why a resource failed.

New output is redacted before it is stored. This module handles output that an earlier release stored, and output with
values that were marked as secret only later.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import is_dataclass, replace
from functools import lru_cache
from typing import Any, Final

from clussvc.model.config import Config
from clussvc.model.index import changed_keys
from clussvc.model.security.redaction import Redactor

_OUTPUT: Final[Mapping[str, tuple[str, ...]]] = {
    "resources": ("detail", "warnings", "reload_failure", "failures"),
    "groups": ("failover", "move", "released_because"),
    "nodes": ("unready", "second_copies", "down_because"),
}
"""For each section of the configuration, the fields that can contain program output."""
_NESTED: Final = ("because", "reason", "detail", "error", "words")


class TextRewriter:
    """Rewrites some texts of successive configurations. Only the objects that have changed are examined again."""

    def __init__(self, fields: Mapping[str, tuple[str, ...]]) -> None:
        """``fields`` has the names of the fields for each section of the configuration."""
        self._fields = fields
        self._last: tuple[Config, Callable[[str], str], Mapping[str, Mapping[Any, Any]], Config] | None = None
        """The previous call: its arguments, the objects that it replaced, and its result."""

    def rewritten(self, config: Config, rewrite: Callable[[str], str]) -> Config:
        """Return the configuration with the rewritten texts; the same object if none has changed."""
        previous = self._last
        if previous is not None and previous[1] != rewrite:
            previous = None
        if previous is not None and previous[0] is config:
            return previous[3]
        clean = lru_cache(maxsize=None)(rewrite)
        replaced = {}
        for section, names in self._fields.items():
            objects, found = getattr(config, section), dict(previous[2][section]) if previous else {}
            for key in changed_keys(getattr(previous[0], section), objects) if previous else objects:
                found.pop(key, None)
                if key in objects and (shown := with_texts(objects[key], names, clean)) is not objects[key]:
                    found[key] = shown
            replaced[section] = found
        sections: dict[str, Any] = {name: {**getattr(config, name), **new} for name, new in replaced.items() if new}
        if (kills := tuple(with_texts(kill, ("message",), clean) for kill in config.kills)) != config.kills:
            sections["kills"] = kills
        result = replace(config, **sections) if sections else config
        self._last = config, rewrite, replaced, result
        return result


_REWRITER: Final = TextRewriter(_OUTPUT)


def without_printed_secrets(config: Config, redactor: Redactor) -> Config:
    """Return the configuration for display; the same object if there is nothing to redact."""
    return _REWRITER.rewritten(config, redactor.redact)


def with_texts(item: Any, names: tuple[str, ...], clean: Callable[[str], str]) -> Any:
    """Return an object with the texts in these fields rewritten; the same object if none has changed."""
    changes: dict[str, Any] = {}
    for name in names:
        shown = value = getattr(item, name, None)
        if value and isinstance(value, str):
            shown = clean(value)
        elif value and isinstance(value, Mapping):
            shown = {key: clean(text) for key, text in value.items()}
        elif value and isinstance(value, tuple):
            shown = tuple(with_texts(each, _NESTED, clean) for each in value)
        elif is_dataclass(value):
            shown = with_texts(value, _NESTED, clean)
        if shown != value:
            changes[name] = shown
    return replace(item, **changes) if changes else item
