"""Diagnosis of nodes that look half alive, where the link matrix (:mod:`clussvc.quorum.membership.links`) has no
answer.

That is a node that reports a fault of its own, and one that no node hears although it has a TCP connection or refuses
one because of its keys. A node that is simply powered off is not reported.

:func:`unhealthy_nodes` gives the planner the nodes that are up but must not be assigned groups.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from clussvc.model.config import Config
from clussvc.model.facts.fact import Text
from clussvc.model.facts.nodes.combining import all_of
from clussvc.model.facts.nodes.health import (
    KeysDiffer,
    KeysMayDiffer,
    Lagging,
    LostRaftLog,
    NotConnected,
    OnlyTcpWorks,
    PortMustBeOpen,
    Unhealthy,
    own_fault,
)
from clussvc.model.facts.nodes.links import CertificateProblem, ClosedByPeer
from clussvc.model.ids import NodeId
from clussvc.model.settings import Timing
from clussvc.model.states import HealthFault
from clussvc.model.view import LinkFault
from clussvc.quorum.membership.heartbeat import HeartbeatTable
from clussvc.quorum.membership.links.description import NodeLabel, describe_cuts, find_cuts
from clussvc.quorum.membership.node_health import NodeProbeResult

NO_HEARTBEAT_MS = 5_000
"""How long a connected peer's heartbeats must be missing. Together with SHOW_AFTER_MS, this is longer than TCP takes to
notice that a peer has lost power.
"""

TCP_ONLY = "no heartbeats"
_LINK_SYMPTOMS = (TCP_ONLY, HealthFault.DEAF.value, HealthFault.MUTE.value)
"""The kinds of problem that a failed link of the node explains better."""

CHECK_INTERVAL_MS = 1_000
SHOW_AFTER_MS = 2_000
REPORT_AFTER_MS = 4_000
"""How long a problem must last before it is reported as an event."""
FORGET_AFTER_MS = 60_000
"""A problem that recurs within this time counts as the same one."""
SUMMARY_MAX = 3

LAG_MS = 3_000
"""A node is lagging if it has not applied what the coordinator had this long ago. At least one lease is used, because
the index comes from heartbeats.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkProblem:
    """A problem with a node, described in a sentence without a final period."""

    kind: str
    """Identifies the problem. The text can change while the problem lasts, because it quotes the latest error."""
    text: Text


def diagnose_peer(
    peer: NodeId,
    label: NodeLabel,
    my_name: str,
    table: HeartbeatTable,
    probe: NodeProbeResult,
    timing: Timing,
    now_ms: int,
) -> LinkProblem | None:
    """Return what makes a peer unhealthy or unreachable, as this node sees it."""
    heartbeat, silent_ms = table.last(peer), table.silent_ms(peer, now_ms)
    fault = heartbeat.fault if heartbeat is not None else HealthFault.NONE
    reason = probe.unreachable.get(peer)
    if heartbeat is None or silent_ms is None or silent_ms > timing.lease_ms:
        if fault is not HealthFault.NONE:
            return LinkProblem(kind=fault.value, text=_describe_fault(label.name, fault, reason, has_withdrawn=True))
        if reason is not None:
            return _key_mismatch(label.name, my_name, reason)
        if table.unheard_ms(peer, now_ms) < max(NO_HEARTBEAT_MS, timing.lease_ms):
            return None
        return LinkProblem(kind=TCP_ONLY, text=OnlyTcpWorks(node=label.name, observer=my_name, port=label.port))
    if fault is not HealthFault.NONE:
        return LinkProblem(kind=fault.value, text=_describe_fault(label.name, fault, reason))
    return None


def _key_mismatch(name: str, my_name: str, reason: str) -> LinkProblem | None:
    """Return a problem if a node sends no valid heartbeats and its TCP connection fails because of its keys."""
    if CertificateProblem.occurs_in(reason):
        return LinkProblem(kind="different keys", text=KeysDiffer(node=name, observer=my_name, error=reason))
    if ClosedByPeer.occurs_in(reason):
        # In TLS 1.3 the client finishes its handshake before the server has verified its certificate.
        # A service that stops or crashes closes the connection in the same way, so this is no proof.
        return LinkProblem(kind="different keys", text=KeysMayDiffer(node=name, observer=my_name, error=reason))
    return None


def _describe_fault(name: str, fault: HealthFault, reason: str | None, *, has_withdrawn: bool = False) -> Unhealthy:
    """Describe a fault, with the connection error that this node sees if it is relevant."""
    error = reason if reason is not None and fault in (HealthFault.DEAF, HealthFault.MUTE) else ""
    return Unhealthy(node=name, fault=own_fault(fault, error, has_withdrawn=has_withdrawn))


def diagnose_self(
    me: NodeLabel, fault: HealthFault, probe: NodeProbeResult, leader: NodeId | None, *, lost_log: bool = False
) -> LinkProblem | None:
    """Describe this node's own fault, with the remedy if one is known."""
    # A disk fault comes first, because the node could not store a new log.
    if lost_log and not fault.is_disk_fault:
        return LinkProblem(kind="lost log", text=LostRaftLog(node=me.name))
    if fault is HealthFault.NONE:
        return None
    reason = probe.unwritable if fault.is_disk_fault else ""
    if fault is HealthFault.DEAF:
        reason = PortMustBeOpen(port=me.port)
    elif fault is HealthFault.MUTE and leader is not None:
        reason = probe.unreachable.get(leader, "")
    return LinkProblem(kind=fault.value, text=Unhealthy(node=me.name, fault=own_fault(fault, reason)))


class LinkDiagnosis:
    """Tracks all problems that one node sees, including its own. Evaluated once a second; each is reported once."""

    def __init__(self) -> None:
        self.problems: Mapping[NodeId, str] = {}
        """The current problems, by node."""
        self.tcp_only: frozenset[NodeId] = frozenset()
        """The peers that are connected, but that no node hears."""
        self._own_links = ""
        self._next_ms = 0
        self._from_ms: dict[tuple[NodeId, str], int] = {}
        """When each problem began."""
        self._reported: dict[tuple[NodeId, str], int] = {}
        """The problems already reported, and when each was last seen."""

    def due(self, now_ms: int) -> bool:
        """Return whether the next evaluation is due."""
        return now_ms >= self._next_ms

    def evaluate(
        self,
        nodes: Mapping[NodeId, NodeLabel],
        me: NodeId,
        own: LinkProblem | None,
        table: HeartbeatTable,
        probe: NodeProbeResult,
        timing: Timing,
        now_ms: int,
        links: Sequence[LinkFault] = (),
    ) -> None:
        """Re-evaluate all ``nodes``, which include this one (``me``). ``own`` is the result of diagnose_self."""
        self._next_ms = now_ms + CHECK_INTERVAL_MS
        found = {me: own} if own else {}
        for peer, label in nodes.items():
            if peer != me:
                problem = diagnose_peer(peer, label, nodes[me].name, table, probe, timing, now_ms)
                found |= {peer: problem} if problem else {}
        ends = {node for fault in links for node in fault.link}
        self._own_links = describe_cuts(nodes, find_cuts(nodes, (fault for fault in links if me in fault.link)))
        present = {
            (node, problem.kind): problem
            for node, problem in found.items()
            if node not in ends or problem.kind not in _LINK_SYMPTOMS
        }
        self._from_ms = {each: self._from_ms.get(each, now_ms) for each in present}
        self._reported = {
            each: now_ms if each in present else at_ms
            for each, at_ms in self._reported.items()
            if each[0] in nodes and (each in present or now_ms - at_ms < FORGET_AFTER_MS)
        }
        # Brief problems are normal while a node starts or a connection is re-established.
        lasting = {each: problem for each, problem in present.items() if now_ms - self._from_ms[each] >= SHOW_AFTER_MS}
        self.problems = {node: problem.text for (node, _), problem in lasting.items()}
        self.tcp_only = frozenset(node for node, kind in lasting if kind == TCP_ONLY)

    def take_unreported(self, now_ms: int) -> dict[NodeId, str]:
        """Return the lasting problems that have not been reported yet, and mark them as reported."""
        fresh = [each for each, since_ms in self._from_ms.items() if now_ms - since_ms >= REPORT_AFTER_MS]
        fresh = [each for each in fresh if each not in self._reported]
        self._reported |= dict.fromkeys(fresh, now_ms)
        return {node: self.problems[node] for node, _ in fresh}

    def summary(self) -> str:
        """Summarize the problems in one sentence, for the status of a node that is not a member."""
        first = list(self.problems.values())[:SUMMARY_MAX]
        return all_of(*first, self._own_links, omitted=len(self.problems) - len(first))


class LogLag:
    """Detects nodes that lag behind the replicated log, by remembering the coordinator's index of some seconds ago."""

    def __init__(self) -> None:
        self._marks = (0, 0), (0, 0)
        """The older and the newer sample, each as time and index."""

    def record(self, index: int, timing: Timing, now_ms: int) -> None:
        """Record the applied index while this node is the leader."""
        _, newer = self._marks
        if now_ms - newer[0] >= max(LAG_MS, timing.lease_ms):
            self._marks = newer, (now_ms, index)

    def reset(self) -> None:
        """Discard the samples, because this node is not the leader."""
        self._marks = (0, 0), (0, 0)

    def behind(self, index: int) -> bool:
        """Return whether ``index`` is lower than this node's index of at least LAG_MS ago."""
        return index < self._marks[0][1]


def unhealthy_nodes(
    config: Config,
    node: NodeId,
    table: HeartbeatTable,
    probe: NodeProbeResult,
    lag: LogLag,
    own: HealthFault,
    now_ms: int,
) -> Mapping[NodeId, str]:
    """Return the nodes that the coordinator, ``node``, sees as unable to take groups, each with the reason.

    ``own`` is the coordinator's own fault.
    """
    found: dict[NodeId, str] = {}
    for member in config.nodes.values():
        if member.id == node:
            if own is not HealthFault.NONE:
                found[node] = Unhealthy(node=member.name, fault=own_fault(own))
            continue
        heartbeat = table.last(member.id)
        if heartbeat is None:
            continue
        if heartbeat.fault is not HealthFault.NONE:
            found[member.id] = _describe_fault(member.name, heartbeat.fault, probe.unreachable.get(member.id))
        elif member.id in probe.unreachable and not heartbeat.healthy:
            found[member.id] = NotConnected(node=member.name, error=probe.unreachable[member.id])
        elif lag.behind(heartbeat.index):
            found[member.id] = Lagging(node=member.name)
    return found
