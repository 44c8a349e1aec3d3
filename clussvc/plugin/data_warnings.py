"""The keys for ``Resource.raise_warning`` under which status reports the problems that all databases share."""

from collections.abc import Collection
from typing import Final

from clussvc.model.resources.data.data_warnings import (
    CANNOT_COMMIT,
    KEYLESS_TABLES,
    SETTING_CHANGED,
    UNPROTECTED_TABLES,
)
from clussvc.plugin.types.certificates import expiry_warning

__all__ = ["CANNOT_COMMIT", "KEYLESS_TABLES", "SETTING_CHANGED", "UNPROTECTED_TABLES", "expiry_warning", "list_names"]


NAMES_LENGTH_MAX: Final = 300


def list_names(names: Collection[str]) -> str:
    """Join as many names as fit into a warning, in alphabetical order, and count the others."""
    listed: list[str] = []
    for name in sorted(names):
        if listed and len(", ".join([*listed, name])) > NAMES_LENGTH_MAX:
            return f"{', '.join(listed)} and {len(names) - len(listed)} more"
        listed.append(name)
    return ", ".join(listed)
