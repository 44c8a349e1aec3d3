"""Where a load-balancing host stands with the others: whether the adopted map still holds, and if not, why."""

from __future__ import annotations

from collections.abc import Mapping

from clussvc.model.ids import HostId
from clussvc.nlb.agreement import Agreement, Statement
from clussvc.nlb.chronicle import name_hosts
from clussvc.nlb.company import Company
from clussvc.nlb.misconfiguration import Cause


def is_settled(agreement: Agreement, company: Company, mine: Statement) -> bool:
    """Whether everybody is where the adopted map has put him, or is about to go there."""
    if {mine.host, *company.others} != agreement.members:
        return False
    if mine.weights != agreement.statements[mine.host].weights:
        return False
    for host, peer in company.others.items():
        basis = agreement.statements[host]
        if peer.said.agreement != agreement.value or peer.said.members != agreement.members:
            return False
        there = peer.said.generation == agreement.generation
        if there and (peer.statement.weights, peer.statement.boot) != (basis.weights, basis.boot):
            return False
        if not there and peer.statement != basis:
            return False
    return True


def cause_of(agreement: Agreement, company: Company, mine: Statement, *, other_rules: bool) -> tuple[Cause, str]:
    """Why the adopted map does not hold any more. ``other_rules``: it is one for other rules than the present ones."""
    me = mine.host
    if other_rules:
        return Cause.MODIFIED_RULES, "the rules or parameters have changed"
    if company.blocked and company.findings:
        others = [host for host in company.findings[0].hosts if host != me] or [me]
        return company.findings[0].cause, f"{name_hosts(others)} must not balance with the others as configured"
    before, now = agreement.members, {me, *company.others}
    if before - now:
        return Cause.MEMBER_LOST, f"{name_hosts(before - now)} left or cannot be heard"
    if now - before:
        return Cause.NEW_MEMBER, f"{name_hosts(now - before)} joins"
    if mine.weights != agreement.statements[me].weights:
        return Cause.MODIFIED_PARAMETERS, "the weights of this host have changed"
    for host, peer in company.others.items():
        if peer.statement.boot != agreement.statements[host].boot:
            return Cause.NEW_MEMBER, f"host {host} has been started anew"
        if peer.statement.weights != agreement.statements[host].weights:
            return Cause.MODIFIED_PARAMETERS, f"the weights of host {host} have changed"
    return Cause.UNKNOWN, "another host sees other members"


def hindrances(said: Mapping[HostId, frozenset[HostId]], lasting_ms: int) -> tuple[str, ...]:
    """Pairs of hosts of which one does not reckon with the other. ``said``: the members that each host announces."""
    return tuple(
        f"Host {one} does not hear host {other}, or does not admit it, and so no change has been agreed upon for"
        f" {lasting_ms // 1000} s; everybody goes on with the former map. Look at what is"
        " between the two, or stop one of them."
        for one in sorted(said)
        for other in sorted(said)
        if one != other and other not in said[one]
    )
