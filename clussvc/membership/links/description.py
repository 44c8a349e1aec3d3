"""Sentences on failing links, for the status and the event history."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.missing_votes import joined
from clussvc.model.view import Channel, LinkFault

CLAUSES_MAX: Final = 4


def describe_faults(config: Config, faults: Iterable[LinkFault]) -> str:
    """Name the nodes, directions and channels that fail, without a full stop."""
    senders: dict[tuple[Channel, NodeId], list[str]] = {}
    for fault in faults:
        if fault.receiver in config.nodes:
            senders.setdefault((fault.channel, fault.receiver), []).append(config.node_name(fault.sender))
    clauses = []
    for (channel, key), names in senders.items():
        receiver = config.nodes[key]
        if channel is Channel.HEARTBEATS:
            clauses.append(f"heartbeats from {joined(names)} do not reach {receiver.name} (UDP port {receiver.port})")
        else:
            clauses.append(f"connections from {joined(names)} to {receiver.name} fail (TCP port {receiver.port})")
    return "; ".join(clauses[:CLAUSES_MAX]) + ("; more links fail" if clauses[CLAUSES_MAX:] else "")
