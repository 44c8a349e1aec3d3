"""Peer table entries of an NLB host, and the selection of the peers that it may share traffic with.

Hosts whose configurations conflict do not share traffic. A conflicting host that takes no traffic can be left out. One
that takes traffic cannot, so the conflict then blocks any new map.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from clussvc.model.ids import HostId
from clussvc.nlb.config.port_rule import PortRule
from clussvc.nlb.protocol.agreement import HostStatement
from clussvc.nlb.protocol.heartbeat import DEFAULT_SLOT, MembershipHeartbeat
from clussvc.nlb.protocol.misconfiguration import (
    Misconfiguration,
    compare,
    duplicate_handling,
    duplicate_host,
    inactive_team,
)

MachineId = tuple[HostId, int]
"""A host id and a host code. The pair identifies a machine even if another one uses the same host id."""


@dataclass(slots=True)
class PeerHost:
    """The known state of another machine. ``statement`` and ``idle`` are extracted from its last ``heartbeat``."""

    heartbeat: MembershipHeartbeat
    received_ms: int
    source: str
    statement: HostStatement
    idle: tuple[int, ...]

    @property
    def title(self) -> str:
        """The machine's name in messages about a duplicate host id."""
        return f"{self.source or 'another machine'} ({self.heartbeat.dip})"


def peer_of(heartbeat: MembershipHeartbeat, *, received_ms: int, source: str) -> PeerHost:
    """Build a peer entry from a heartbeat."""
    slots = range(heartbeat.rules)
    statement = HostStatement(
        host=heartbeat.host,
        host_code=heartbeat.host_code,
        boot=heartbeat.boot,
        generation=heartbeat.generation,
        table_code=heartbeat.table_code,
        map_words=(*(heartbeat.current[slot] for slot in slots), heartbeat.current[DEFAULT_SLOT]),
        weights=(*(heartbeat.weights[slot] for slot in slots), heartbeat.weights[DEFAULT_SLOT]),
    )
    idle = (*(heartbeat.idle[slot] for slot in slots), heartbeat.idle[DEFAULT_SLOT])
    return PeerHost(heartbeat=heartbeat, received_ms=received_ms, source=source, statement=statement, idle=idle)


@dataclass(frozen=True, slots=True, kw_only=True)
class PeerSelection:
    """The result of comparing this host's configuration with that of its peers."""

    others: Mapping[HostId, PeerHost]
    """The peers that this host may share traffic with."""
    findings: tuple[Misconfiguration, ...]
    blocked: bool
    """Whether a conflict must be resolved before a new map may be adopted."""


def select_peers(
    mine: MembershipHeartbeat,
    peers: Mapping[MachineId, PeerHost],
    *,
    rules: Sequence[PortRule],
    may_take: Callable[[PeerHost], bool],
) -> PeerSelection:
    """Decide which peers are admitted, and whether a conflict blocks a new map.

    ``mine`` describes this host, and has a generation if the host has a map. ``may_take`` returns whether a peer takes
    traffic or may be doing so.
    """
    mapped = mine.generation > 0
    findings = inactive_team(mine)
    blocked = bool(findings)
    differs: dict[MachineId, list[Misconfiguration]] = {}
    for key, peer in peers.items():
        differs[key] = [*compare(mine, peer.heartbeat, rules), *inactive_team(peer.heartbeat)]
        if key[0] == mine.host:
            differs[key].append(duplicate_host(mine.host, f"this one ({mine.dip})", peer.title))
    # If this host or a peer with the same configuration takes traffic, the hosts that differ are the ones to exclude.
    anchored = mapped or any(may_take(peer) and not differs[key] for key, peer in peers.items())
    admitted: dict[HostId, PeerHost] = {}
    for key, peer in sorted(peers.items(), key=lambda each: each[1].statement.rank):
        wrong = differs[key]
        if not wrong and key[0] in admitted:
            # The machine with the better claim to this host id has already been admitted.
            wrong = [duplicate_host(key[0], admitted[key[0]].title, peer.title)]
            blocked |= not may_take(admitted[key[0]])
        findings += wrong
        if not wrong:
            admitted[key[0]] = peer
        elif may_take(peer) or not anchored:
            blocked = True
    heartbeats = {host: peer.heartbeat for host, peer in admitted.items()} | {mine.host: mine}
    for finding in duplicate_handling(heartbeats, rules):
        findings.append(finding)
        if not set(finding.hosts) <= {mine.host, *admitted}:
            continue
        takers = {host for host in finding.hosts if (mapped if host == mine.host else may_take(admitted[host]))}
        excluded = [host for host in finding.hosts if host not in takers and host != mine.host]
        blocked |= not excluded or not takers
        if takers:
            for host in excluded:
                del admitted[host]
    return PeerSelection(others=admitted, findings=tuple(findings), blocked=blocked)
