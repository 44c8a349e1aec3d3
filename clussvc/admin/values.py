"""Conversion of command-line property values to typed values, by declaration, stored value or explicit format.

A client sends each value as text, and also split at its commas. Only the server has the declarations that say whether
it is a number, a duration, a string or a list, so every front end gets the same result. ``apply`` decides whether
the value is *allowed*.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import replace

from clussvc.admin import named_items
from clussvc.admin.list_values import HEADER_LIST, items_of, resolve_document_format
from clussvc.api.support.arguments import Assigned
from clussvc.model import reports
from clussvc.model.config import Config
from clussvc.model.messages import quoted
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.groups import Group
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.properties.common import PropertyDef, find_property
from clussvc.model.properties.conversion import as_number
from clussvc.model.properties.reading import kind_of
from clussvc.model.properties.settings import find_setting
from clussvc.model.reports import Report
from clussvc.model.resources.resource_type import DWORD_MAX, TypeDeclaration
from clussvc.model.security.access_lists import SECURITY, edited
from clussvc.model.security.secrets import MASK, looks_secret, with_secrets_kept
from clussvc.model.settings import parse_profile
from clussvc.model.user_input import units
from clussvc.model.user_input.channel_settings import HEADERS
from clussvc.model.user_input.units import FLAGS
from clussvc.model.user_input.windows_scripts import porting_advice

_KINDS = {
    "dword": "D",
    "ularge": "D",
    "string": "S",
    "expandstring": "S",
    "multistring": "M",
    "binary": "S",
    "security": "M",
}
"""The type letter (D number, S string, M list) for each cluster.exe format.

Binary values are stored as text, in the form in which cluster.exe lists them.
"""


def common_changes(
    owner: Config | Node | Group | Resource | FenceDevice | Network | TypeDeclaration,
    assigned: list[Assigned],
    reset: list[str],
) -> dict[str, PropertyValue | None] | Report:
    """Convert values of common properties, or return a refusal. Unknown names are left to ``apply``."""
    changes: dict[str, PropertyValue | None] = dict.fromkeys(reset)
    for one in assigned:
        definition = find_property(kind_of(owner), one.name)
        try:
            changes[one.name] = one.text if definition is None else _common_value(one, definition)
        except ValueError as error:
            return reports.bad_property(f"{kind_of(owner)} {owner.name!r}", one.name, str(error))
    return changes


def _common_value(one: Assigned, definition: PropertyDef) -> PropertyValue:
    """Raises ValueError with a message for the user."""
    if definition.form == "profile" and units.is_duration(one.text) and parse_profile(one.text) is None:
        return f"{units.parse(one.text, 'ms')}ms"
    if definition.is_switch:
        one = _as_flag(one, FLAGS | DESIRED_STATES if definition.attribute == "persistent_state" else FLAGS)
    value = _value(_in_stored_unit(one, definition.quantity), definition.kind)
    if (definition.is_switch or definition.quantity.words) and as_number(value) is None:
        raise ValueError(f"it must be {_expected(definition.maximum, definition.quantity)}, not {quoted(one.text)}")
    return value


def _expected(maximum: int, quantity: units.Quantity) -> str:
    """Describe the values of a numeric property."""
    if quantity.words:
        return f"one of {quantity.listed_words}"
    return "yes (1) or no (0)" if maximum == 1 else "a number"


def _as_flag(one: Assigned, words: Mapping[str, int]) -> Assigned:
    return replace(one, text=str(words.get(one.text.strip().casefold(), one.text)))


def _in_stored_unit(one: Assigned, quantity: units.Quantity) -> Assigned:
    """Convert a duration, a size or a word. Raises ValueError. Plain numbers and unknown words stay as they are."""
    has_amount = re.match(r"\s*-?[0-9]", one.text) is not None and not isinstance(_value(one, "D"), int)
    is_unset = bool(quantity.unset) and one.text.strip().casefold() == quantity.unset
    return replace(one, text=quantity.stored(one.text)) if has_amount or is_unset or quantity.words else one


DESIRED_STATES = {"online": 1, "started": 1, "offline": 0, "stopped": 0}
"""Further spellings of PersistentState."""

_WINDOWS_PATH = re.compile(r"[A-Za-z]:[\\/]|\\\\")


def private_changes(
    owner: str,
    present: Mapping[str, PropertyValue],
    info: TypeDeclaration | None,
    assigned: list[Assigned],
    reset: list[str],
    marked: Collection[str] = (),
    *,
    of_cluster: bool = False,
) -> dict[str, PropertyValue | None] | Report:
    """Convert values of private properties, or return a refusal. Names get their declared or stored spelling.

    A masked value that was copied from a listing leaves the stored secret unchanged. ``marked`` has the case-folded
    names of the properties that are marked as secret.
    """
    items: list[tuple[str, Assigned | None]] = [(name, None) for name in reset if named_items.list_of(info, name)]
    items += [(one.name, one) for one in assigned if named_items.list_of(info, one.name)]
    whole = [one for one in assigned if not named_items.list_of(info, one.name)]
    whole_reset = [name for name in reset if not named_items.list_of(info, name)]
    changes = _whole_changes(owner, present, info, whole, whole_reset, marked, of_cluster=of_cluster)
    if isinstance(changes, Report):
        return changes
    for name, given in items:
        list_name = _canonical_name(named_items.list_of(info, name), present, info)
        try:
            changes[list_name] = named_items.with_item(changes.get(list_name, present.get(list_name)), name, given)
        except ValueError as error:
            return reports.bad_property(owner, name, str(error))
    oversized = named_items.oversized_files(present, changes)
    return reports.bad_property(owner, *oversized) if oversized else changes


def _whole_changes(
    owner: str,
    present: Mapping[str, PropertyValue],
    info: TypeDeclaration | None,
    assigned: list[Assigned],
    reset: list[str],
    marked: Collection[str],
    *,
    of_cluster: bool,
) -> dict[str, PropertyValue | None] | Report:
    changes: dict[str, PropertyValue | None] = {_canonical_name(name, present, info): None for name in reset}
    # Objects without a type may have any private property, so a missing one counts as already reset.
    there = [*dict.fromkeys((*(one.name for one in info.private), *present))] if info else [*changes]
    for name in changes:
        if name not in there:
            reason = f"there is no such property to reset; there are: {', '.join(there)}"
            return reports.bad_property(owner, name, reason)
    for one in assigned:
        name = _canonical_name(one.name, present, info)
        declared = info.property_named(name) if info else None
        try:
            one = resolve_document_format(info, replace(one, name=name))
            one = _in_stored_form(one, info, changes.get(name, present.get(name)))
            one = _as_declared(one, info, of_cluster=of_cluster)
        except ValueError as error:
            return reports.bad_property(owner, name, str(error))
        kind = declared.kind if declared else _undeclared_kind(one, present.get(name), typed=info is not None)
        listed = HEADER_LIST if info is None and _list_name(name) == HEADERS else declared
        if kind == "M" and one.format is None and listed is not None:
            one = replace(one, parts=items_of(listed, one.text, one.parts))
        secret = name.casefold() in marked or looks_secret(name, one.text) or bool(declared and declared.secret)
        value = with_secrets_kept(_value(one, kind), present.get(name), whole=secret)
        if value is None:
            return reports.bad_property(owner, name, f"{MASK} stands for a secret that is not stored; give the secret")
        shown = "the value" if secret else quoted(one.text)
        if declared is not None and isinstance(value, str) and _WINDOWS_PATH.match(value):
            reason = f"{shown} is a Windows path; give a Linux path, such as /srv/data"
            if name == "ScriptFilepath" and (advice := porting_advice(value)):
                reason = f"{reason}. {advice}"
            return reports.bad_property(owner, name, reason)
        if kind == "D" and not isinstance(value, int):
            expected = _expected(declared.maximum, info.quantity_of(declared)) if info and declared else "a number"
            return reports.bad_property(owner, name, f"it must be {expected}, and {shown} is not")
        changes[name] = named_items.without_comments(name, value) if declared else value
    return changes


def _as_declared(one: Assigned, info: TypeDeclaration | None, *, of_cluster: bool) -> Assigned:
    """Convert the durations, sizes and flags among the private properties. Raises ValueError."""
    if of_cluster and (setting := find_setting("cluster", one.name)):
        return _as_flag(one, FLAGS) if setting.syntax == "flag" else _in_stored_unit(one, setting.quantity)
    if info is None or (declared := info.property_named(one.name)) is None:
        return one
    if declared.kind == "D" and declared.maximum == 1:
        one = _as_flag(one, FLAGS)
    return _in_stored_unit(one, info.quantity_of(declared))


def _in_stored_form(one: Assigned, info: TypeDeclaration | None, stored: PropertyValue | None) -> Assigned:
    """Resolve the formats binary and security. Raises ValueError with a message for the user."""
    if one.format is not None and one.format not in _KINDS:
        raise ValueError(f"the format {one.format} is not supported; use one of {', '.join(_KINDS)}")
    if one.format == "binary":
        numbers = [as_number(part) for part in one.parts]
        if not all(each is not None and 0 <= each <= 255 for each in numbers):
            raise ValueError("a binary value is a comma-separated list of numbers from 0 to 255")
        return replace(one, text=" ".join(f"{each:02x}" for each in numbers))
    if one.format != "security":
        return one
    if not (info and info.property_named(one.name)):
        raise ValueError("the format grants no permissions here; use the Security property of a File Share")
    if one.name == SECURITY:
        return replace(one, parts=edited(stored if isinstance(stored, tuple) else (), one.parts))
    if stored and stored != one.parts:
        raise ValueError("the format security cannot edit this list; give the whole list, without the format")
    return one


def _undeclared_kind(one: Assigned, stored: PropertyValue | None, *, typed: bool) -> str:
    """Return the kind of a private property that no type declares: by its format, its name, or its stored value."""
    if one.format is not None:
        return _KINDS[one.format]
    if isinstance(stored, tuple) or (not typed and _list_name(one.name) == HEADERS):
        return "M"
    return "D" if isinstance(stored, int) else "S"


def _list_name(name: str) -> str:
    """Return the name, in its usual spelling if it is the cluster's own list setting."""
    return HEADERS if name.casefold() == HEADERS.casefold() else name


def _value(one: Assigned, kind: str) -> PropertyValue:
    if kind == "M":
        return one.parts
    if kind == "D":
        try:
            number = int(one.text.strip(), 0)
        except ValueError:
            return one.text
        # Scripts write -1 for the DWORD that means never or unset; any other negative number is a mistake.
        return DWORD_MAX if number == -1 else number
    return one.text


def _canonical_name(name: str, present: Mapping[str, PropertyValue], info: TypeDeclaration | None) -> str:
    declared = info.property_named(name) if info else None
    if declared is not None:
        return declared.name
    wanted = name.casefold()
    return next((known for known in present if known.casefold() == wanted), name)
