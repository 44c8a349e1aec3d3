"""Determines whether an NLB host's adopted map is still valid, and if not, the cause of the next convergence."""

from __future__ import annotations

from collections.abc import Mapping

from clussvc.model.facts.groups.farms import name_hosts
from clussvc.model.ids import HostId
from clussvc.nlb.protocol.agreement import Agreement, HostStatement
from clussvc.nlb.protocol.misconfiguration import ConvergenceCause
from clussvc.nlb.protocol.peers import PeerSelection


def is_settled(agreement: Agreement, selection: PeerSelection, mine: HostStatement) -> bool:
    """Return whether every member has adopted the map, or is about to, and nothing has changed since."""
    if {mine.host, *selection.others} != agreement.members:
        return False
    if mine.weights != agreement.statements[mine.host].weights:
        return False
    for host, peer in selection.others.items():
        basis = agreement.statements[host]
        if peer.heartbeat.agreement != agreement.value or peer.heartbeat.members != agreement.members:
            return False
        there = peer.heartbeat.generation == agreement.generation
        if there and (peer.statement.weights, peer.statement.boot) != (basis.weights, basis.boot):
            return False
        if not there and peer.statement != basis:
            return False
    return True


def cause_of(
    agreement: Agreement, selection: PeerSelection, mine: HostStatement, *, other_rules: bool
) -> tuple[ConvergenceCause, str]:
    """Return why the adopted map is no longer valid. ``other_rules`` means that it was made for different rules."""
    me = mine.host
    if other_rules:
        return ConvergenceCause.MODIFIED_RULES, "the rules or parameters have changed"
    if selection.blocked and selection.findings:
        others = [host for host in selection.findings[0].hosts if host != me] or [me]
        return selection.findings[
            0
        ].cause, f"the configuration of {name_hosts(others)} conflicts with that of the others"
    before, now = agreement.members, {me, *selection.others}
    if before - now:
        return ConvergenceCause.MEMBER_LOST, f"{name_hosts(before - now)} left or became unreachable"
    if now - before:
        return ConvergenceCause.NEW_MEMBER, f"{name_hosts(now - before)} joined"
    if mine.weights != agreement.statements[me].weights:
        return ConvergenceCause.MODIFIED_PARAMETERS, "the weights of this host have changed"
    for host, peer in selection.others.items():
        if peer.statement.boot != agreement.statements[host].boot:
            return ConvergenceCause.NEW_MEMBER, f"host {host} has restarted"
        if peer.statement.weights != agreement.statements[host].weights:
            return ConvergenceCause.MODIFIED_PARAMETERS, f"the weights of host {host} have changed"
    return ConvergenceCause.UNKNOWN, "another host sees different members"


def stall_reports(members_by_host: Mapping[HostId, frozenset[HostId]], lasting_ms: int) -> tuple[str, ...]:
    """Describe each pair of hosts of which one does not list the other among the members that it announces."""
    return tuple(
        f"Host {one} receives no heartbeats from host {other}, or does not admit it. Convergence has been stalled for "
        f"{lasting_ms // 1000} s, and the previous map stays in use. Check the network between the two, or stop one "
        "of them."
        for one in sorted(members_by_host)
        for other in sorted(members_by_host)
        if one != other and other not in members_by_host[one]
    )
