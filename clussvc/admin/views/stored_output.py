"""Redaction of program output that is stored in the configuration, such as the reason why a resource failed.

New output is redacted before it is stored. This module handles output that an earlier release stored, and output with
values that were marked as secret only later.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from functools import lru_cache
from typing import Any, Final

from clussvc.model.config import Config
from clussvc.model.facts.fact import is_same_text
from clussvc.model.facts.texts import Rewrite, with_texts
from clussvc.model.index import changed_keys
from clussvc.model.security.redaction import Redactor

_SECTIONS: Final = ("resources", "groups", "nodes", "networks")
"""The sections of the configuration whose objects have texts."""


class TextRewriter:
    """Rewrites the texts of successive configurations. Only the objects that have changed are examined again."""

    def __init__(self) -> None:
        self._last: tuple[Config, Rewrite, Mapping[str, Mapping[Any, Any]], Config] | None = None
        """The previous call: its arguments, the objects that it replaced, and its result."""

    def rewritten(self, config: Config, rewrite: Rewrite) -> Config:
        """Return the configuration with the rewritten texts; the same object if none has changed."""
        previous = self._last
        if previous is not None and previous[1] != rewrite:
            previous = None
        if previous is not None and previous[0] is config:
            return previous[3]
        clean = _cached(rewrite)
        replaced = {}
        for section in _SECTIONS:
            objects, found = getattr(config, section), dict(previous[2][section]) if previous else {}
            for key in changed_keys(getattr(previous[0], section), objects) if previous else objects:
                found.pop(key, None)
                if key in objects and (shown := with_texts(objects[key], clean)) is not objects[key]:
                    found[key] = shown
            replaced[section] = found
        sections: dict[str, Any] = {name: {**getattr(config, name), **new} for name, new in replaced.items() if new}
        if (kills := with_texts(config.kills, clean)) != config.kills:
            sections["kills"] = kills
        result = replace(config, **sections) if sections else config
        self._last = config, rewrite, replaced, result
        return result


def _cached(rewrite: Rewrite) -> Rewrite:
    """Rewrite each distinct text once, and keep the object of one that does not change."""
    cached = lru_cache(maxsize=None, typed=True)(rewrite)
    return lambda text, place: text if is_same_text(shown := cached(text, place), text) else shown


_REWRITER: Final = TextRewriter()


def without_printed_secrets(config: Config, redactor: Redactor) -> Config:
    """Return the configuration for display; the same object if there is nothing to redact."""
    return _REWRITER.rewritten(config, _redaction(redactor))


@lru_cache(maxsize=1)
def _redaction(redactor: Redactor) -> Rewrite:
    return lambda text, _place: redactor.redact(text)
