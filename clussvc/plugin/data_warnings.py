"""The keys for ``Resource.raise_warning`` under which status reports the problems that all databases share."""

from clussvc.model.resources.data_warnings import (
    CANNOT_COMMIT,
    KEYLESS_TABLES,
    SETTING_CHANGED,
    UNPROTECTED_TABLES,
    list_names,
)

__all__ = ["CANNOT_COMMIT", "KEYLESS_TABLES", "SETTING_CHANGED", "UNPROTECTED_TABLES", "list_names"]
