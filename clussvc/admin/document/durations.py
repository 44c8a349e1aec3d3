"""Writes the durations of an export with their units, such as ``15min`` instead of 900000."""

from __future__ import annotations

from collections.abc import Mapping

from clussvc.admin.document.layout import CLUSTER, PARAMETERS, RESOURCES, TYPE, Plain
from clussvc.model.aliases import display_name
from clussvc.model.properties.common import QUANTITIES
from clussvc.model.user_input.units import DWORD_MAX, PLAIN, Quantity, is_duration

Quantities = Mapping[str, Quantity]
"""By the case-folded name of the property."""


def with_duration_units(document: Plain, private: Mapping[str, Quantities]) -> Plain:
    """Return an export that means the same. ``private`` has the quantities of each resource type's properties."""
    by_type = {**private, **{display_name(name): quantities for name, quantities in private.items()}}

    def converted(entry: Plain) -> Plain:
        entry = _with_units(entry, QUANTITIES)
        if RESOURCES in entry:
            entry[RESOURCES] = {name: converted(member) for name, member in entry[RESOURCES].items()}
        if PARAMETERS in entry and TYPE in entry:
            entry[PARAMETERS] = _with_units(entry[PARAMETERS], by_type.get(entry[TYPE], {}))
        return entry

    result = document | {CLUSTER: converted(document[CLUSTER])}
    for section in ("networks", "nodes", "resource types", "groups", "fence devices"):
        result[section] = {name: converted(entry) for name, entry in document[section].items()}
    return result


def _with_units(values: Plain, quantities: Quantities) -> Plain:
    result = dict(values)
    for name, value in values.items():
        if isinstance(value, int) and 0 < value < DWORD_MAX:
            shown = quantities.get(name.casefold(), PLAIN).shown(value)
            result[name] = shown if is_duration(shown) else value
    return result
