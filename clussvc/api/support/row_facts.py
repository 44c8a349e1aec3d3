"""The key ``facts`` of a result: the codes and the fields of its texts, by their key or path in the same object."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, cast


def with_row_facts[Row: Mapping[str, Any]](row: Row) -> Row:
    """Return the row with the key ``facts``, if one of its texts has a fact. Its instances have their own."""
    from clussvc.model.facts.texts import facts_of  # Clients import this module too, and most never need that one.

    facts = facts_of({key: value for key, value in row.items() if key not in ("facts", "instances")})
    return cast(Row, {**row, "facts": facts}) if facts or row.get("facts") else row


def with_text_facts[Row: Mapping[str, Any]](row: Row) -> Row:
    """Return a received row whose texts are facts again."""
    from clussvc.model.facts.texts import with_facts

    return with_facts(row, row.get("facts", {}))
