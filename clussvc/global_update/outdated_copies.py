"""The record of a replicated database after a forced start, which may have continued from an old configuration.

The in-sync set and the WAL position may then be outdated. So every node that can have a replica must report where its
WAL ends, and the recorded position rises to the newest report, before a replica is promoted without /forceleader.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from clussvc.global_update.forced_promotion import uses_scores
from clussvc.global_update.instances import copies_led_by, possible_nodes
from clussvc.global_update.outcome import with_resources
from clussvc.model.config import Config, Resource
from clussvc.model.copies import History, Position
from clussvc.model.ids import NodeId

TIMELINE_LEAP: Final = 16
"""Timeline numbers that a forced primary skips, because nodes that did not report may have used them."""


def await_positions(config: Config) -> Config:
    """Mark the record of every replicated database as possibly outdated. Below level 2 there is no such record."""
    marked = []
    for leader in config.resources.values():
        if config.level < 2 or leader.history is None or uses_scores(config, leader):
            continue
        nodes = _replica_nodes(config, leader)
        history = replace(leader.history, awaited=nodes if len(nodes) > 1 else (), forced_start=leader.term + 1)
        marked.append(replace(leader, history=history))
    return with_resources(config, marked) if marked else config


def prefer_missing_nodes(config: Config, listed: frozenset[NodeId]) -> Config:
    """Below level 2: if the primary was not on a listed node, only the unlisted in-sync nodes stay in sync."""
    marked = []
    for leader in config.resources.values():
        missing = tuple(node for node in leader.in_step if node not in listed)
        if missing and config.groups[leader.group].owned not in listed:
            marked.append(replace(leader, in_step=missing))
    return with_resources(config, marked) if marked else config


def _replica_nodes(config: Config, leader: Resource) -> tuple[str, ...]:
    copy = next(iter(copies_led_by(config, leader)), None)
    if copy is None or copy.instance_of is None:
        return tuple(sorted(node.name for node in config.nodes.values()))
    return tuple(sorted(map(config.node_name, possible_nodes(config, config.resources[copy.instance_of].group))))


def with_report(history: History | None, node: str, end: Position | None) -> History | None:
    """The history after the replica on ``node`` has reported the end of its WAL."""
    if history is None or end is None or node not in history.awaited:
        return history
    history = replace(history, awaited=tuple(each for each in history.awaited if each != node))
    old = history.position
    if old is not None and (old.system != end.system or (end.timeline, end.offset) <= (old.timeline, old.offset)):
        return history
    return replace(
        history, position=end, allotted=max(history.allotted, end.timeline), started=max(history.started, end.timeline)
    )


def without_waiting(history: History | None) -> History | None:
    """The history after an administrator has chosen the primary."""
    if history is None:
        return None
    leap = TIMELINE_LEAP if history.awaited else 0
    return replace(history, awaited=(), forced_start=0, allotted=history.allotted + leap)
