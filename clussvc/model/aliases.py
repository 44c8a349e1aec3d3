"""Aliases (synonyms) of public names: newer names for resource types and templates.

The original name stays the one that is stored, replicated and shown in JSON, because nodes of earlier releases know
only that one. An alias is resolved where it is typed, before any update is proposed; ``apply`` never sees it. A real
type or template with the name of an alias takes precedence over the alias.
"""

from __future__ import annotations

from collections.abc import Container, Mapping
from typing import Final, Literal

AliasKind = Literal["type", "template"]

ALIASES: Final[Mapping[AliasKind, Mapping[str, str]]] = {
    "type": {
        "PostgreSQL Primary": "PostgreSQL Leader",
        "PostgreSQL Replica": "PostgreSQL Copy",
    },
    "template": {
        "postgresql-ha": "postgresql-copies",
    },
}
"""The stored name for each alias, by kind. Aliases are public: an entry is never removed."""


def resolve_alias(kind: AliasKind, name: str, existing: Container[str] = ()) -> str:
    """Return the stored name for an alias, ignoring case. Any other name is returned unchanged.

    ``existing`` holds the case-folded names of the real types or templates.
    """
    folded = name.casefold()
    if folded in existing:
        return name
    return next((stored for alias, stored in ALIASES[kind].items() if alias.casefold() == folded), name)


def aliases_of(kind: AliasKind, stored_name: str) -> list[str]:
    """Return the aliases of a stored name."""
    return [alias for alias, stored in ALIASES[kind].items() if stored == stored_name]
