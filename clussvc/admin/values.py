"""Turns the property values of a command line into typed ones: by declaration, by what is there, or by the format.

A client sends a value as text (and split at its commas); whether it is a number, a text or a list is known here, where
the declarations are. Whether the value is *allowed* is decided by ``apply``, for all clients alike.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from clussvc.admin.list_values import items_of
from clussvc.model import reports
from clussvc.model.config import Config, FenceDevice, Group, Network, Node, Resource
from clussvc.model.monitoring import PropertyValue
from clussvc.model.properties import as_number, find_property, kind_of
from clussvc.model.reports import Report
from clussvc.model.resource_type import DWORD_MAX, TypeDeclaration
from clussvc.model.secrets import MASK, looks_secret, with_secrets_kept

_KINDS = {
    "dword": "D",
    "ularge": "D",
    "string": "S",
    "expandstring": "S",
    "multistring": "M",
    "binary": "S",
    "security": "M",
}
"""Formats of cluster.exe by the letter of what they make; bytes are kept as a text, as it listed them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Assigned:
    """``Name=Value[:Format]`` as a client sends it."""

    name: str
    text: str
    parts: tuple[str, ...] = ()
    format: str | None = None


def common_changes(
    owner: Config | Node | Group | Resource | FenceDevice | Network | TypeDeclaration,
    assigned: list[Assigned],
    reset: list[str],
) -> dict[str, PropertyValue | None]:
    """Values for common properties; names that do not exist are left for ``apply`` to refuse with the list of them."""
    changes: dict[str, PropertyValue | None] = dict.fromkeys(reset)
    for one in assigned:
        definition = find_property(kind_of(owner), one.name)
        value = _value(one, definition.kind if definition else "S")
        if definition is not None and definition.form == "flag" and isinstance(value, str):
            value = _FLAGS.get(value.strip().casefold(), value)
        changes[one.name] = value
    return changes


_FLAGS = {"yes": 1, "true": 1, "on": 1, "no": 0, "false": 0, "off": 0}
"""What people write for the numbers of a switch."""

_OTHER_SYSTEMS_PATH = re.compile(r"[A-Za-z]:[\\/]|\\\\")


def private_changes(
    owner: str,
    present: Mapping[str, PropertyValue],
    info: TypeDeclaration | None,
    assigned: list[Assigned],
    reset: list[str],
    marked: Collection[str] = (),
) -> dict[str, PropertyValue | None] | Report:
    """Values for private properties, under the spelling that is declared or already there; or what is wrong.

    A mask that was copied from a listing keeps the present secret. ``marked``: secret properties, in folded case.
    """
    changes: dict[str, PropertyValue | None] = {_spelling(name, present, info): None for name in reset}
    # Objects without a type may have any private property, so one that is not there has been reset already.
    there = [*dict.fromkeys((*(one.name for one in info.private), *present))] if info else [*changes]
    for name in changes:
        if name not in there:
            why = f"there is no such property to reset; there are: {', '.join(there)}"
            return reports.bad_property(owner, name, why)
    for one in assigned:
        name = _spelling(one.name, present, info)
        if one.format is not None and one.format not in _KINDS:
            known = ", ".join(_KINDS)
            return reports.bad_property(owner, name, f"the format {one.format} is not supported; use one of {known}")
        if one.format == "security" and not (info and info.property_named(name)):
            return reports.bad_property(owner, name, "it gives no rights here; the Security of a File Share does")
        if one.format == "binary":
            numbers = [as_number(part) for part in one.parts]
            if not all(each is not None and 0 <= each <= 255 for each in numbers):
                return reports.bad_property(owner, name, "bytes are numbers from 0 to 255, with commas between")
            one = replace(one, text=" ".join(f"{each:02x}" for each in numbers))
        declared = info.property_named(name) if info else None
        kind: str
        if declared is not None:
            kind = declared.kind
        elif one.format is not None:
            kind = _KINDS[one.format]
        elif name in present:
            kind = "D" if isinstance(present[name], int) else "M" if isinstance(present[name], tuple) else "S"
        else:
            kind = "S"
        if info is not None and kind == "M" and one.format is None:
            one = replace(one, parts=items_of(info.name, name, one.text, one.parts))
        secret = name.casefold() in marked or looks_secret(name, one.text) or bool(declared and declared.secret)
        value = with_secrets_kept(_value(one, kind), present.get(name), whole=secret)
        if value is None:
            return reports.bad_property(owner, name, f"{MASK} stands for a secret that is not stored; give the secret")
        quoted = "the value" if secret else repr(one.text)
        if declared is not None and isinstance(value, str) and _OTHER_SYSTEMS_PATH.match(value):
            why = f"{quoted} is a path of another system; give one of this system, such as /usr/local/lib/x"
            return reports.bad_property(owner, name, why)
        if kind == "D" and not isinstance(value, int):
            return reports.bad_property(owner, name, f"it holds a number, and {quoted} is none")
        changes[name] = value
    return changes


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


def _spelling(name: str, present: Mapping[str, PropertyValue], info: TypeDeclaration | None) -> str:
    declared = info.property_named(name) if info else None
    if declared is not None:
        return declared.name
    wanted = name.casefold()
    return next((known for known in present if known.casefold() == wanted), name)
