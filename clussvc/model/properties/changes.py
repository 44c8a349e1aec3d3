"""The rules by which ``apply`` accepts or refuses new values of common and private properties."""

from __future__ import annotations

import re
from collections.abc import Mapping

from clussvc.model.messages import Message
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.properties.common import PROPERTIES, find_property
from clussvc.model.properties.conversion import BadValue, StoredValue, bytes_of, convert, too_long
from clussvc.model.reports import Report, bad_property, read_only_property, unknown_property
from clussvc.model.settings import FILE_LIST_BYTES_MAX, PROPERTY_BYTES_MAX
from clussvc.model.user_input.programs import FILE_LISTS

ULONG_MAX = 2**64 - 1
PRIVATE_PROPERTIES_MAX = 256
"""The maximum number of private properties of one object."""
PROPERTY_NAME_LENGTH_MAX = 255


def common_changes(
    kind: str, owner: str, values: Mapping[str, PropertyValue | None], *, level: int
) -> dict[str, StoredValue] | Report:
    """Return the fields to replace for these common properties, or the first refusal.

    ``owner`` names the object in the refusal ("group 'SQL'"). A value of None resets the property to its default. If a
    property is given in two spellings, the last one wins. ``level`` is the cluster's functional level.
    """
    changes: dict[str, StoredValue] = {}
    for name, value in values.items():
        known = find_property(kind, name)
        if known is None or known.level > level:
            names = [each.name for each in PROPERTIES[kind] if not each.read_only and each.level <= level]
            return unknown_property(kind, owner, name, names)
        if known.read_only:
            return read_only_property(owner, known.name)
        stored = convert(known, known.default if value is None else value)
        if isinstance(stored, BadValue):
            return bad_property(owner, known.name, stored.reason)
        changes[known.attribute] = stored
    return changes


def private_changes(
    owner: str,
    present: Mapping[str, PropertyValue],
    values: Mapping[str, PropertyValue | None],
    *,
    with_files: bool = False,
) -> dict[str, PropertyValue] | Report:
    """Return the private properties after setting ``values`` (None removes one), or the first refusal.

    Names are case-insensitive and keep their first spelling. The resource type, not this function, decides which names
    and kinds are valid. ``with_files`` gives the lists of configuration files their higher limit.
    """
    merged = dict(present)
    spelling = {name.casefold(): name for name in merged}
    for name, value in values.items():
        key = spelling.setdefault(name.casefold(), name)
        if value is None:
            merged.pop(key, None)
            continue
        is_file_list = with_files and key.casefold() in FILE_LISTS
        problem = _private_problem(key, value, FILE_LIST_BYTES_MAX if is_file_list else PROPERTY_BYTES_MAX)
        if problem is not None:
            return bad_property(owner, name[:PROPERTY_NAME_LENGTH_MAX], problem)
        merged[key] = int(value) if isinstance(value, int) else value
    if len(merged) > PRIVATE_PROPERTIES_MAX:
        return bad_property(
            owner,
            next(reversed(merged)),
            Message("there can be at most {limit} private properties", limit=PRIVATE_PROPERTIES_MAX),
        )
    return merged


def _private_problem(name: str, value: PropertyValue, bytes_max: int) -> str | None:
    if not 1 <= len(name) <= PROPERTY_NAME_LENGTH_MAX or not is_printable(name) or name != name.strip():
        return Message(
            "a name has 1 to {limit} printable characters and no space at either end",
            limit=PROPERTY_NAME_LENGTH_MAX,
        )
    if isinstance(value, int) and not -(2**31) <= value <= ULONG_MAX:
        return f"{value} does not fit into 64 bits"
    if bytes_of(value) > bytes_max:
        return too_long(bytes_max).reason
    return None


_UNPRINTABLE = re.compile(r"[\x00-\x1f\x7f-\x9f\u2028\u2029\ud800-\udfff]")


def is_printable(text: str) -> bool:
    """Return whether a text is free of control characters, line separators and surrogates.

    The ranges are hard-coded because ``str.isprintable`` depends on the Python version, which may differ between nodes.
    """
    return _UNPRINTABLE.search(text) is None
