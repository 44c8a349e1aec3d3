"""References: private properties whose values name a network, a node, a group or a resource."""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.model.resources.traits import Capability, ObjectKind

_NODE_NAME: Final = re.compile(r"[^\s=]*")
"""A node's name has no space or ``=``, so further text may follow it, as in ``NODE1=/dev/sdb``."""

Substitute = Callable[[str], str]


class Reference(NamedTuple):
    """A property that names objects of one kind. The fields are those of ``PropertyInfo``."""

    name: str
    refers_to: ObjectKind
    name_key: str = ""


def references_of_type(info: TypeDeclaration) -> list[Reference]:
    """Return the references of a type: the declared ones, and those that its other traits imply."""
    references = [Reference(known.name, known.refers_to, known.name_key) for known in info.private if known.refers_to]
    implied = [Reference(info.leads, "resource")] if info.leads else []
    if Capability.FLOATING_ADDRESS in info.capabilities:
        implied.append(Reference("Network", "network"))
    declared = {reference.name.casefold() for reference in references}
    return references + [reference for reference in implied if reference.name.casefold() not in declared]


def names_in(value: PropertyValue | None, reference: Reference) -> list[str]:
    """Return the names in a value of the property."""
    names: list[str] = []

    def collect(name: str) -> str:
        names.append(name)
        return name

    substituted(value or "", reference, collect)
    return [name for name in names if name]


def renamed(value: PropertyValue, reference: Reference, new_names: Mapping[str, str]) -> PropertyValue:
    """Return a value of the property with new names. The keys of ``new_names`` are the case-folded old ones."""
    return substituted(value, reference, lambda name: new_names.get(name.casefold(), name))


def renamed_plain(value: Any, reference: Reference, new_names: Mapping[str, str]) -> Any:
    """Like :func:`renamed`, for a value of a document: a list in place of a tuple, or None."""
    if isinstance(value, list):
        return [renamed(item, reference, new_names) for item in value]
    return None if value is None else renamed(value, reference, new_names)


def substituted(value: PropertyValue, reference: Reference, substitute: Substitute) -> PropertyValue:
    """Return a value of the property in which each name is replaced by its substitute."""
    if isinstance(value, tuple):
        return tuple(_substituted_item(item, reference, substitute) for item in value)
    return _substituted_item(value, reference, substitute) if isinstance(value, str) else value


def _substituted_item(item: str, reference: Reference, substitute: Substitute) -> str:
    if reference.name_key:
        return _substituted_words(item, reference.name_key, substitute)
    name = item.strip()
    if reference.refers_to == "node" and (first_word := _NODE_NAME.match(name)):
        name = first_word[0]
    return item.replace(name, substitute(name), 1) if name else item


def _substituted_words(item: str, name_key: str, substitute: Substitute) -> str:
    """Replace the name in each word ``KEY=NAME``. An item without a change keeps its spelling."""
    try:
        words = shlex.split(item)
    except ValueError:
        return item
    changed = []
    for word in words:
        key, sign, name = word.partition("=")
        has_name = bool(sign) and key.casefold() == name_key.casefold()
        changed.append(f"{key}={substitute(name)}" if has_name else word)
    return item if changed == words else " ".join(map(_quoted, changed))


def _quoted(word: str) -> str:
    key, sign, value = word.partition("=")
    return f"{shlex.quote(key)}={shlex.quote(value)}" if sign else shlex.quote(word)
