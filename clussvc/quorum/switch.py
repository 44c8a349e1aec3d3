"""Preconditions for a quorum change that switches to another replicated log (docs/decisions/change-of-quorum.md)."""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.quorum.membership.heartbeat import HeartbeatTable
from clussvc.quorum.membership.regroup import receives_from
from clussvc.state.nodes.majority import is_majority


def log_switch_blocker(
    config: Config, table: HeartbeatTable, *, node: NodeId, announced_version: int, to_majority: bool, now_ms: int
) -> str:
    """Return why the quorum cannot switch to another replicated log now, or an empty string.

    Every node that is up must be reachable and use the current voters and timing, so that none is more than one step
    behind. Before a switch from a disk to a majority, they must also all reach each other and form a majority.
    Otherwise the switch itself would cost some node its quorum.
    """
    up = [member for member in config.nodes.values() if member.up]
    fresh_ms = 3 * config.timing.heartbeat_interval_ms
    for member in up:
        announced = announced_version
        if member.id != node:
            heartbeat, silent_ms = table.last(member.id), table.silent_ms(member.id, now_ms)
            if heartbeat is None or silent_ms is None or silent_ms > fresh_ms:
                return f"{member.name} is unreachable; wait until it is reachable or has been declared down"
            announced = heartbeat.voters_version
        if announced != config.voters_version:
            return f"{member.name} has not adopted the current voters and timing yet; try again in a few seconds"
    if not to_majority:
        return ""
    for receiver in up:
        for sender in up:
            if receiver is not sender and not receives_from(
                config, table, receiver.id, sender.id, node=node, now_ms=now_ms
            ):
                return f"{receiver.name} gets no heartbeats from {sender.name}; all members must reach each other"
    if not is_majority({member.id for member in up}, config.voters):
        missing = ", ".join(config.node_name(each) for each in sorted(config.voters) if not config.nodes[each].up)
        return f"no majority of the voters is up; start {missing} first"
    return ""
