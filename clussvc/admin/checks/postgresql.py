"""Checks of the properties of the PostgreSQL types that depend on the cluster."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from clussvc.model.config import Config, Resource
from clussvc.model.messages import Message, Suggestion
from clussvc.model.reports import Report, bad_property
from clussvc.model.resources.durability import node_entries
from clussvc.resources.known_types import find_type

_OF_LEVEL_1: Final[Mapping[str, str]] = {
    "PostgreSQL": "DataFolder Port User StopMode HealthQuery HealthDatabase ProgramFolder Version Initialize",
    "PostgreSQL Copy": "Folder LeaderAddress Password Port User Settings Access Readable KeepMB ProgramFolder",
    "PostgreSQL Leader": "Of Initialize Asynchronous Timeline",
    "PostgreSQL Reader": "Folder Port User",
}
"""The properties that every node of a cluster below functional level 2 knows."""
_NODE_LISTS: Final = ("NeverSynchronous", "NeverPromoted", "Delays")


def postgresql_refusal(config: Config, resource: Resource, names: Iterable[str]) -> Report | None:
    """Refuse a new value of ``resource`` that older nodes do not know, or that names an unknown node."""
    info = find_type(config, resource.type)
    if info is None or info.name not in _OF_LEVEL_1:
        return None
    owner, before = f"resource {resource.name!r}", config.resources.get(resource.id)
    given = {name.casefold(): resource.private.get(name) for name in names}
    known = (*_OF_LEVEL_1[info.name].split(), "Discard")
    if config.level < 2 and "leaderaddress" in given and not str(given["leaderaddress"] or "").strip():
        reason: str = Message(
            "it can be empty only from functional level 2 on. Upgrade all nodes and run '{command}'",
            command=Suggestion("upgrade finish"),
        )
        return bad_property(owner, "LeaderAddress", reason)
    for each in info.private:
        value = given.get(each.name.casefold())
        if each.name in known or value is None:
            continue
        if config.level < 2:
            reason = "it needs functional level 2, because older nodes do not know it"
            return bad_property(
                owner,
                each.name,
                Message(
                    "{reason}. Upgrade all nodes and run '{command}'",
                    reason=reason,
                    command=Suggestion("upgrade finish"),
                ),
            )
        if each.name in _NODE_LISTS:
            nodes = [node.name for node in config.nodes.values()]
            allowed = {*map(str.casefold, nodes), *node_entries(before.private if before else {}, each.name)}
            if unknown := node_entries({each.name: value}, each.name).keys() - allowed:
                return bad_property(owner, each.name, f"there is no node {min(unknown)!r}. Use {', '.join(nodes)}")
    return None
