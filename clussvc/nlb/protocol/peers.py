"""Whom a load-balancing host reckons with: other machines, what keeps them from balancing together, and what follows.

Hosts that differ in what must be equal do not share. Which of two is passed over follows from one thing: a host that
takes no traffic can be left out, and one that takes traffic cannot, so then nobody shares out anew.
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
"""A host id and a host code: one machine, even if another one has the same host id."""


@dataclass(slots=True)
class PeerHost:
    """What is known of one machine. ``said`` is its last heartbeat; ``statement`` and ``idle`` are parts of it."""

    heartbeat: MembershipHeartbeat
    received_ms: int
    source: str
    statement: HostStatement
    idle: tuple[int, ...]

    @property
    def title(self) -> str:
        """How messages name a machine whose host id says nothing."""
        return f"{self.source or 'another machine'} ({self.heartbeat.dip})"


def peer_of(heartbeat: MembershipHeartbeat, *, received_ms: int, source: str) -> PeerHost:
    """The machine that a heartbeat speaks of."""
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
    """Whom this host reckons with at a moment."""

    others: Mapping[HostId, PeerHost]
    """Those with whom it may share."""
    findings: tuple[Misconfiguration, ...]
    blocked: bool
    """Some difference must go away before anybody may share out anew."""


def select_peers(
    mine: MembershipHeartbeat,
    peers: Mapping[MachineId, PeerHost],
    *,
    rules: Sequence[PortRule],
    may_take: Callable[[PeerHost], bool],
) -> PeerSelection:
    """Who may share, who is not admitted, and whether anything forbids to share out anew.

    ``mine`` is what this host says of itself, with a generation if it has a map. ``may_take`` tells whether another one
    takes traffic, or may do so.
    """
    mapped = mine.generation > 0
    findings = inactive_team(mine)
    blocked = bool(findings)
    differs: dict[MachineId, list[Misconfiguration]] = {}
    for key, peer in peers.items():
        differs[key] = [*compare(mine, peer.heartbeat, rules), *inactive_team(peer.heartbeat)]
        if key[0] == mine.host:
            differs[key].append(duplicate_host(mine.host, f"this one ({mine.dip})", peer.title))
    # Somebody who takes traffic and agrees with this host vouches for it: those who differ are the strangers then.
    anchored = mapped or any(may_take(peer) and not differs[key] for key, peer in peers.items())
    admitted: dict[HostId, PeerHost] = {}
    for key, peer in sorted(peers.items(), key=lambda each: each[1].statement.rank):
        wrong = differs[key]
        if not wrong and key[0] in admitted:
            # Who has the better claim sits there already.
            wrong = [duplicate_host(key[0], admitted[key[0]].title, peer.title)]
            blocked |= not may_take(admitted[key[0]])
        findings += wrong
        if not wrong:
            admitted[key[0]] = peer
        elif may_take(peer) or not anchored:
            blocked = True
    heartbeat = {host: peer.heartbeat for host, peer in admitted.items()} | {mine.host: mine}
    for finding in duplicate_handling(heartbeat, rules):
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
