"""The WAL history of a replicated database after forced quorum, which may have continued from an old configuration.

The synchronous set and the WAL position may then be outdated. Before a replica is promoted without /forceleader, every
node that can have a replica must therefore report the end of its WAL. The recorded position advances to the newest
report.

A service whose positions only its type can compare loses its synchronous set instead. Its replicas are then compared
as before a first promotion (:mod:`clussvc.groups.data_comparison`).
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.replicas import WalHistory, WalPosition
from clussvc.model.resources.traits import Capability
from clussvc.state.apply.replicas.forced_promotion import uses_scores
from clussvc.state.instances import possible_nodes, replicas_of
from clussvc.state.replication.sync_set import last_primary
from clussvc.state.resources.data_risks import has_file_copies
from clussvc.state.resources.known_types import has_capability
from clussvc.state.result import with_resources

TIMELINE_LEAP: Final = 16
"""Timeline numbers that a forced primary skips, because nodes that did not report may have used them."""


def await_positions(config: Config) -> Config:
    """Mark the WAL history of every replicated database as possibly outdated."""
    marked = []
    for primary in config.resources.values():
        if has_capability(config, primary, Capability.COMPARES_COPIES):
            # Without a set, DRBD has to compare both disks before either is mounted.
            marked.append(replace(primary, in_step=(), history=None))
            continue
        if config.level >= 5 and primary.in_step and _compares_without_set(config, primary):
            marked.append(replace(primary, in_step=(), history=None))
            continue
        if primary.history is None or uses_scores(config, primary):
            continue
        nodes = _replica_nodes(config, primary)
        history = replace(primary.history, awaited=nodes if len(nodes) > 1 else (), forced_start=primary.term + 1)
        marked.append(replace(primary, history=history))
    return with_resources(config, marked) if marked else config


def _compares_without_set(config: Config, primary: Resource) -> bool:
    return last_primary(config, primary)[1] is not None or has_file_copies(config, primary)


def _replica_nodes(config: Config, primary: Resource) -> tuple[str, ...]:
    replica = next(iter(replicas_of(config, primary)), None)
    if replica is None or replica.instance_of is None:
        return tuple(sorted(node.name for node in config.nodes.values()))
    return tuple(sorted(map(config.node_name, possible_nodes(config, config.resources[replica.instance_of].group))))


def with_report(history: WalHistory | None, node: str, end: WalPosition | None) -> WalHistory | None:
    """Return the history after the replica on ``node`` has reported the end of its WAL."""
    if history is None or end is None or node not in history.awaited:
        return history
    history = replace(history, awaited=tuple(each for each in history.awaited if each != node))
    old = history.position
    if old is not None and (old.system != end.system or (end.timeline, end.offset) <= (old.timeline, old.offset)):
        return history
    return replace(
        history, position=end, allotted=max(history.allotted, end.timeline), started=max(history.started, end.timeline)
    )


def without_waiting(history: WalHistory | None) -> WalHistory | None:
    """Return the history after an administrator has chosen the primary."""
    if history is None:
        return None
    leap = TIMELINE_LEAP if history.awaited else 0
    return replace(history, awaited=(), forced_start=0, read_quorum=1, allotted=history.allotted + leap)
