"""The sections and keywords of a document, and the check of its structure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from clussvc.model.user_input.spelling import closest_name
from clussvc.state.constraints.dependencies import REFERENCE_PROPERTIES
from clussvc.state.object_values import (
    ALTERNATIVES,
    ATTRIBUTE,
    DEPENDENCIES,
    FILES,
    KEYS,
    NODE,
    POSSIBLE_OWNERS,
    PREFERRED_OWNERS,
    PRIVATE,
)

Plain = dict[str, Any]

CLUSTER: Final = "cluster"
SECTIONS: Final[Mapping[str, str]] = {
    "networks": "Network",
    "nodes": "Node",
    "resource types": "ResourceType",
    "groups": "Group",
    "fence devices": "Fence",
}
"""The sections other than ``cluster``, each with the API object that changes its entries."""
SECTION_OF: Final[Mapping[str, str]] = {object_.lower(): section for section, object_ in SECTIONS.items()}
"""The same sections, by the kind of their objects."""
PARAMETERS: Final = PRIVATE.removesuffix("/")
ATTRIBUTES: Final = ATTRIBUTE.removesuffix("/")
RESOURCES: Final = "Resources"
LEFT_OUT: Final = "SecretsLeftOut"
"""The key that lists the secret private properties omitted from an export. Applying leaves those unchanged."""
EVERY_NODE: Final = "*"
TYPE: Final = "Type"
AGENT: Final = "Agent"
SEPARATE: Final = "SeparateMonitor"
ENABLED: Final = "Enabled"
WISH: Final = "PersistentState"
NOT_LINES: Final = "has a single value where 'NAME: VALUE' lines are expected, each with a space after the colon"
"""Error text for a misplaced single value. It does not quote the value, which may be a password."""
_IGNORED_PREFIX: Final = "x-"
"""Begins the names of sections that only hold YAML anchors."""
_COMPOSE_FILE: Final = (
    "it looks like a Compose file, which the cluster does not read. Describe each service as a resource of the type "
    "Container or Generic Application, under 'groups: NAME: Resources:'; see the guide 'Settings of your own program' "
    "(how-to/applications)"
)
KEYWORDS: Final = (
    *(ENABLED, *REFERENCE_PROPERTIES),
    *(PARAMETERS, ATTRIBUTES, RESOURCES, LEFT_OUT, TYPE, AGENT, SEPARATE, WISH, NODE),
    *(DEPENDENCIES, ALTERNATIVES, POSSIBLE_OWNERS, PREFERRED_OWNERS, FILES, KEYS),
)


class BadDocument(Exception):
    """The document is invalid; the message gives the location and the reason.

    Further arguments are keys that lead to the entry, and may skip levels. A client finds its line by them.
    """

    def __str__(self) -> str:
        return str(self.args[0])


def checked(document: Plain) -> Plain:
    """Return a copy of the document with keywords in canonical case. Raises BadDocument if its structure is wrong."""
    known = (CLUSTER, *SECTIONS)
    sections = {name: value for name, value in document.items() if not name.casefold().startswith(_IGNORED_PREFIX)}
    found = _with_canonical_keys(sections, known)
    if "services" in found:
        raise BadDocument(_COMPOSE_FILE, "services")
    for section, objects in found.items():
        if section not in known:
            closest = closest_name(section, known)
            hint = f" (you may mean {closest})" if closest else ""
            raise BadDocument(
                f"it has an unknown section {section!r}{hint}; the sections are: {', '.join(known)}", section
            )
        if objects is not None and not isinstance(objects, dict):
            raise BadDocument(
                f"the section {section!r} must list objects, one per line, each name followed by a colon", section
            )
        if section == CLUSTER:
            found[section] = _with_canonical_keys(objects or {}, KEYWORDS)
        else:
            found[section] = {name: _checked_object((section, name), entry) for name, entry in (objects or {}).items()}
    for name, group in found.get("groups", {}).items():
        if RESOURCES in group:
            check_object(("groups", name, RESOURCES), group[RESOURCES])
            members = (group[RESOURCES] or {}).items()
            group[RESOURCES] = {each: _checked_object(("groups", name, each), entry) for each, entry in members}
    return found


def _checked_object(keys: tuple[str, ...], entry: Any) -> Plain:
    check_object(keys, entry)
    return _with_canonical_keys(entry or {}, KEYWORDS)


def _with_canonical_keys(entry: Plain, keywords: Iterable[str]) -> Plain:
    usual = {each.casefold(): each for each in keywords}
    return {usual.get(name.casefold(), name): value for name, value in entry.items()}


def check_object(keys: tuple[str, ...], entry: object) -> None:
    """Raise BadDocument unless the entry is a mapping or empty."""
    if entry is not None and not isinstance(entry, dict):
        raise BadDocument(f"{': '.join(keys)} {NOT_LINES}", *keys)


def resource_entries(groups: Plain) -> Iterator[tuple[str, Plain]]:
    """Yield the name and the entry of each resource in the section ``groups`` of a checked document."""
    for group in groups.values():
        yield from group.get(RESOURCES, {}).items()


def missing_secrets(entry: Plain, present: Iterable[object] = ()) -> list[str]:
    """Return the secrets that an export has left out of the entry, except those that are ``present``."""
    listed, known = entry.get(LEFT_OUT) or [], {str(name).casefold() for name in present}
    names = map(str, listed if isinstance(listed, list) else [listed])
    return [name for name in names if name.casefold() not in known]
