"""Validation of object names: the allowed characters, and uniqueness within each kind."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.ids import NAME_LENGTH_MAX
from clussvc.model.index import index_of
from clussvc.model.messages import Message
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.groups import Group
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.properties.changes import is_printable
from clussvc.model.reports import Report, bad_name, object_exists

NODE_NAME_LENGTH_MAX = 63
"""The limit for a host name label (RFC 1123)."""

_NODE_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]*", re.ASCII)


def check_name(kind: str, name: str) -> Report | None:
    """Return the refusal if ``name`` is not valid for a cluster, node, group, resource or network, otherwise None.

    A leading slash would be parsed as a command-line option, and a node name of digits as a node number.
    """
    reason = _problem(name) or (_node_problem(name) if kind == "node" else None)
    return bad_name(kind, name[: NAME_LENGTH_MAX + 1], reason) if reason else None


def _problem(name: str) -> str | None:
    if not 1 <= len(name) <= NAME_LENGTH_MAX:
        return f"a name has 1 to {NAME_LENGTH_MAX} characters"
    if not is_printable(name):
        return Message(
            "it contains a control character",
        )
    if name != name.strip():
        return Message(
            "it begins or ends with a space",
        )
    if name.startswith("/"):
        return "it begins with '/', like an option"
    return None


def _node_problem(name: str) -> str | None:
    if len(name) > NODE_NAME_LENGTH_MAX:
        return f"a node's name has at most {NODE_NAME_LENGTH_MAX} characters"
    if not _NODE_NAME.fullmatch(name):
        return "a node's name consists of letters, digits, '-', '_' and '.' and begins with a letter or digit"
    if name.isdecimal():
        return Message(
            "a name of digits would be mistaken for a node number",
        )
    return None


def check_new_name(config: Config, kind: str, name: str, *, instead_of: str = "") -> Report | None:
    """Check that the name is valid and unused. ``instead_of`` is the current name of an object that is being
    renamed.
    """
    bad = check_name(kind, name)
    if bad is not None:
        return bad
    wanted = name.casefold()
    if instead_of and wanted == instead_of.casefold():
        return None
    return object_exists(kind, name) if _taken(config, kind, wanted) else None


def _taken(config: Config, kind: str, wanted: str) -> bool:
    """Return whether an object of that kind has the case-folded name."""
    if kind == "node":
        return any(wanted == node.name.casefold() for node in config.nodes.values())
    if kind == "group":
        return wanted in index_of(config.groups).ids
    if kind == "resource":
        return wanted in index_of(config.resources).ids
    if kind == "network":
        return any(wanted in (network.name.casefold(), network.id) for network in config.all_networks)
    if kind == "fence device":
        return any(wanted == device.name.casefold() for device in config.fence_devices.values())
    return False


def with_existing_name(config: Config, refusal: Report) -> Report:
    """Reword the refusal of a name that differs only in case from an existing one, so that it gives the latter."""
    if refusal.code != "object-exists" or refusal.fields.keys() != {"kind", "name"}:
        return refusal
    kind, name = refusal.fields["kind"], refusal.fields["name"]
    objects: dict[str, Iterable[Group | Resource | Node | Network | FenceDevice]] = {
        "group": config.groups.values(),
        "resource": config.resources.values(),
        "node": config.nodes.values(),
        "network": config.all_networks,
        "fence device": config.fence_devices.values(),
    }
    for existing in (other.name for other in objects.get(kind, ())):
        if existing != name and existing.casefold() == name.casefold():
            template = (
                "A {kind} named {existing!r} already exists, and names are not case-sensitive; choose another name."
            )
            message = Message(template, kind=kind, name=name, existing=existing)
            return replace(refusal, message=message)
    return refusal
