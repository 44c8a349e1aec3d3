"""Documents without default values (``/export /nodefaults``).

Such a document starts with ``omitted values: default``. Its defaults are filled in again before it is applied, so it
means exactly what the full export means. Private properties and the settings of resource types are never omitted: an
export has only those that were set, and setting one keeps it from following a later change of the type's default.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final

from clussvc.admin.document.layout import CLUSTER, EVERY_NODE, RESOURCES, BadDocument, Plain, checked
from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.properties.common import PROPERTIES
from clussvc.model.security.secrets import SECRET_PROPERTIES
from clussvc.model.user_input.units import DWORD_MAX
from clussvc.state.object_values import DEPENDENCIES, POSSIBLE_OWNERS, PREFERRED_OWNERS
from clussvc.system.codec import to_plain

OMITTED: Final = "omitted values"
"""The key that says what an omitted value means: ``default``, or ``unchanged`` as without the key."""

_KINDS: Final = {"networks": "network", "nodes": "node", "groups": "group", "fence devices": "fence"}
_LINKS: Final[Mapping[str, Plain]] = {
    "group": {PREFERRED_OWNERS: []},
    "resource": {DEPENDENCIES: [], POSSIBLE_OWNERS: EVERY_NODE},
}
"""The defaults of the entries that are not properties."""


def without_defaults(document: Plain) -> Plain:
    """Return an export without the values that equal their defaults."""
    defaults: dict[str, Plain] = {kind: _defaults(kind, LEVEL_MAX) | {RESOURCES: {}} for kind in PROPERTIES}

    def shortened(kind: str, entry: Plain) -> Plain:
        return {name: value for name, value in entry.items() if value != defaults[kind].get(name)}

    return {OMITTED: "default", **_with_entries(document, shortened)}


def with_defaults(document: Plain, config: Config) -> Plain:
    """Return the ordinary document that a document with ``omitted values`` stands for. Raises BadDocument."""
    key = next((each for each in document if each.casefold() == OMITTED), None)
    if key is None:
        return document
    meaning = document[key].casefold() if isinstance(document[key], str) else ""
    rest = {name: each for name, each in document.items() if name != key}
    if meaning == "unchanged":
        return rest
    if meaning != "default":
        raise BadDocument(f"{OMITTED!r} must be 'default' or 'unchanged'", OMITTED)
    defaults = {kind: _defaults(kind, config.level) for kind in PROPERTIES}
    defaults["group"][RESOURCES] = {}

    def completed(kind: str, entry: Plain) -> Plain:
        given = {name.casefold() for name in entry}
        return entry | {name: value for name, value in defaults[kind].items() if name.casefold() not in given}

    return _with_entries(checked(rest), completed)


def _defaults(kind: str, level: int) -> Plain:
    """Return the defaults as an export writes them. The marks of secrets have none, since no export removes them."""
    known = (each for each in PROPERTIES[kind] if not each.read_only and each.level <= level)
    values = {each.name: each.default for each in known if each.name != SECRET_PROPERTIES}
    return {name: -1 if value == DWORD_MAX else to_plain(value) for name, value in values.items()} | _LINKS.get(
        kind, {}
    )


def _with_entries(document: Plain, changed: Callable[[str, Plain], Plain]) -> Plain:
    """Return the document with the entry of each object replaced by ``changed(kind, entry)``."""

    def one(kind: str, entry: Plain) -> Plain:
        if kind == "group" and RESOURCES in entry:
            entry = entry | {RESOURCES: {name: changed("resource", each) for name, each in entry[RESOURCES].items()}}
        return changed(kind, entry)

    found = dict(document)
    if CLUSTER in document:
        found[CLUSTER] = changed("cluster", document[CLUSTER])
    for section in _KINDS.keys() & document.keys():
        found[section] = {name: one(_KINDS[section], entry) for name, entry in document[section].items()}
    return found
