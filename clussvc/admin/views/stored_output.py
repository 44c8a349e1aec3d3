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
_NESTED: Final = ("because", "reason", "detail")

_last: list[tuple[Config, Redactor, Mapping[str, Mapping[Any, Any]], Config]] = []
"""Cache of the previous call: its arguments, the objects that it replaced, and its result."""


def without_printed_secrets(config: Config, redactor: Redactor) -> Config:
    """Return the configuration for display; the same object if there is nothing to redact."""
    previous = next((each for each in _last[:] if each[1] is redactor), None)
    if previous is not None and previous[0] is config:
        return previous[3]
    clean = lru_cache(maxsize=None)(redactor.redact)
    replaced = {}
    for section, names in _OUTPUT.items():
        objects, found = getattr(config, section), dict(previous[2][section]) if previous else {}
        for key in changed_keys(getattr(previous[0], section), objects) if previous else objects:
            found.pop(key, None)
            if key in objects and (shown := _redacted(objects[key], names, clean)) is not objects[key]:
                found[key] = shown
        replaced[section] = found
    sections: dict[str, Any] = {name: {**getattr(config, name), **found} for name, found in replaced.items() if found}
    if (kills := tuple(_redacted(kill, ("message",), clean) for kill in config.kills)) != config.kills:
        sections["kills"] = kills
    result = replace(config, **sections) if sections else config
    _last[:] = [(config, redactor, replaced, result)]
    return result


def _redacted(item: Any, names: tuple[str, ...], clean: Callable[[str], str]) -> Any:
    changes: dict[str, Any] = {}
    for name in names:
        shown = value = getattr(item, name, None)
        if value and isinstance(value, str):
            shown = clean(value)
        elif value and isinstance(value, Mapping):
            shown = {key: clean(text) for key, text in value.items()}
        elif value and isinstance(value, tuple):
            shown = tuple(_redacted(each, _NESTED, clean) for each in value)
        elif is_dataclass(value):
            shown = _redacted(value, _NESTED, clean)
        if shown != value:
            changes[name] = shown
    return replace(item, **changes) if changes else item
