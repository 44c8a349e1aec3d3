"""The keys for ``Resource.raise_warning`` under which status reports the problems that all databases share."""

from clussvc.model.resources.data.data_warnings import (
    CANNOT_COMMIT,
    KEYLESS_TABLES,
    SETTING_CHANGED,
    UNPROTECTED_TABLES,
    list_names,
)
from clussvc.plugin.types.certificates import expiry_warning

__all__ = ["CANNOT_COMMIT", "KEYLESS_TABLES", "SETTING_CHANGED", "UNPROTECTED_TABLES", "expiry_warning", "list_names"]
