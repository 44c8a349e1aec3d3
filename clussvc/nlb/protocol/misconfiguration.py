"""Detects configuration mismatches between NLB hosts by comparing heartbeats, and reports them with a remedy.

A mismatch is between two hosts. A host without a map takes no traffic, so the others can continue without it. A host
with a map takes traffic, so no new map may be adopted without it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, unique
from itertools import combinations

from clussvc.model.ids import HostId
from clussvc.nlb.config.port_rule import FilteringMode, PortRule
from clussvc.nlb.protocol.heartbeat import DEFAULT_SLOT, MembershipHeartbeat


@unique
class ConvergenceCause(Enum):
    """The reason for a convergence, with the numbers that Microsoft NLB uses."""

    BAD_CONFIGURATION = 1
    NEW_MEMBER = 2
    UNKNOWN = 3
    DUPLICATE_HOST = 4
    NUMBER_OF_RULES = 5
    MODIFIED_RULES = 6
    MEMBER_LOST = 7
    MODIFIED_PARAMETERS = 8

    @property
    def text(self) -> str:
        """The human-readable name."""
        return self.name.lower().replace("_", " ")


@dataclass(frozen=True, slots=True, kw_only=True)
class Misconfiguration:
    """One configuration mismatch."""

    cause: ConvergenceCause
    event_id: int
    """The Microsoft NLB event number."""
    hosts: tuple[HostId, ...]
    """The two hosts that differ, or the one host concerned."""
    message: str


def compare(one: MembershipHeartbeat, other: MembershipHeartbeat, rules: Sequence[PortRule]) -> list[Misconfiguration]:
    """Return the mismatches between two hosts. ``rules`` are the first host's, and are used only for their titles."""
    if one.codes == other.codes and one.buckets == other.buckets and (one.team.word | 1) == (other.team.word | 1):
        # The number of rules follows from the codes, which are never 0.
        return []
    hosts = (one.host, other.host)
    pair = f"Hosts {_labelled(one)} and {_labelled(other)}"

    def finding(cause: ConvergenceCause, event_id: int, message: str) -> Misconfiguration:
        return Misconfiguration(cause=cause, event_id=event_id, hosts=hosts, message=message)

    found = []
    if one.rules != other.rules:
        found.append(
            finding(
                ConvergenceCause.NUMBER_OF_RULES,
                67,
                f"{pair} have conflicting numbers of port rules, {one.rules} and {other.rules};"
                " give both the same rules.",
            )
        )
    else:
        for slot in range(one.rules):
            if one.codes[slot] != other.codes[slot]:
                title = rules[slot].title if slot < len(rules) else f"number {slot + 1}"
                found.append(
                    finding(
                        ConvergenceCause.BAD_CONFIGURATION,
                        67,
                        f"{pair} differ in port rule '{title}': in its address, ports, protocol, mode, affinity or"
                        " timeout; give both the same rule.",
                    )
                )
    if one.codes[DEFAULT_SLOT] != other.codes[DEFAULT_SLOT] or one.buckets != other.buckets:
        found.append(
            finding(
                ConvergenceCause.BAD_CONFIGURATION,
                67,
                f"{pair} differ in operation mode, virtual addresses, network address, BucketCount or FilterICMP;"
                " give both the same cluster parameters.",
            )
        )
    if (one.team.word | 1) != (other.team.word | 1):
        found.append(
            finding(
                ConvergenceCause.BAD_CONFIGURATION,
                67,
                f"{pair} differ in their bi-directional affinity team: in participants, master, direction or addresses;"
                " the team is inactive until they are equal.",
            )
        )
    return found


def _labelled(heartbeat: MembershipHeartbeat) -> str:
    """Format the host id, with its dedicated address if it has one."""
    return f"{heartbeat.host} ({heartbeat.dip})" if int(heartbeat.dip) else str(heartbeat.host)


def duplicate_handling(
    heartbeats: Mapping[HostId, MembershipHeartbeat], rules: Sequence[PortRule]
) -> list[Misconfiguration]:
    """Return a finding for each pair of hosts with the same handling priority in a Single rule."""
    found = []
    for slot, rule in enumerate(rules):
        if rule.mode is not FilteringMode.SINGLE:
            continue
        for one, other in combinations(sorted(heartbeats), 2):
            priority = heartbeats[one].weights[slot]
            if priority and priority == heartbeats[other].weights[slot]:
                found.append(
                    Misconfiguration(
                        cause=ConvergenceCause.BAD_CONFIGURATION,
                        event_id=20,
                        hosts=(one, other),
                        message=f"Hosts {one} and {other} have the same handling priority {priority} in port rule "
                        f"'{rule.title}'; give each host a different one.",
                    )
                )
    return found


def inactive_team(heartbeat: MembershipHeartbeat) -> list[Misconfiguration]:
    """Return a finding if the host's bi-directional affinity team is incomplete or inconsistent."""
    if heartbeat.team.participants == 0 or heartbeat.team.active:
        return []
    return [
        Misconfiguration(
            cause=ConvergenceCause.BAD_CONFIGURATION,
            event_id=67,
            hosts=(heartbeat.host,),
            message=f"The bi-directional affinity team of host {heartbeat.host} is inactive; every member must be "
            "running, and exactly one must be the master.",
        )
    ]


def duplicate_host(host: HostId, one: str, other: str) -> Misconfiguration:
    """Return the finding for two machines with the same host id. ``one`` and ``other`` name the machines."""
    return Misconfiguration(
        cause=ConvergenceCause.DUPLICATE_HOST,
        event_id=17,
        hosts=(host,),
        message=f"Host id {host} is used by two hosts, {one} and {other}; give one of them a different priority.",
    )
