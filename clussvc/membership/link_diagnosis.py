"""What is wrong between two nodes, or with one of them, in words that name the way out.

Nodes talk in two ways: heartbeats are datagrams (UDP); the log and everything else are streams (TCP, certificates),
both on the same port number. A firewall, a certificate or a full disk takes away one thing and leaves the others, so
the node looks half alive. Every node sees a part of that: whom it hears, who says that it is heard, to whom a
connection leads, and what each says of itself. :func:`trouble_with` makes a sentence of it, or none if nothing is wrong
that lasts; a node that is simply off is not in trouble.

:func:`unfit` says the same for whoever plans: which nodes get nothing, though the log says that they are up.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from clussvc.membership.heartbeat import Heartbeat, HeartbeatTable
from clussvc.membership.node_health import HealthProbe
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.settings import Timing
from clussvc.model.states import HealthFault

NO_HEARTBEAT_MS = 7_000
"""Longer than a connection to a machine that has lost its power is taken for one that works."""

CHECK_INTERVAL_MS = 1_000
SHOW_AFTER_MS = 2_000
REPORT_AFTER_MS = 4_000
"""What is over sooner is not worth an event."""
FORGET_AFTER_MS = 60_000
"""What comes back within this time is the same trouble."""
SUMMARY_MAX = 3

LAG_MS = 3_000
"""Whoever has not taken up what the coordinator had so long ago does not follow the log at this moment. At least a
lease, since heartbeats tell it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeLabel:
    """What a node is called, and its port."""

    name: str
    port: int


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkProblem:
    """What is wrong with a node, in a sentence without its full stop."""

    kind: str
    """The same as long as the same is wrong, while the sentence may change: it names the last attempt."""
    text: str


def diagnose_peer(
    peer: NodeId,
    label: NodeLabel,
    me: NodeId,
    my_name: str,
    table: HeartbeatTable,
    probe: HealthProbe,
    timing: Timing,
    now_ms: int,
) -> LinkProblem | None:
    """What keeps that node from acting, or from being heard, as this one sees it."""
    heartbeat, silent_ms = table.last(peer), table.silent_ms(peer, now_ms)
    fault = heartbeat.fault if heartbeat is not None else HealthFault.NONE
    why = probe.unreachable.get(peer)
    if heartbeat is None or silent_ms is None or silent_ms > timing.lease_ms:
        if fault is not HealthFault.NONE:
            return LinkProblem(
                kind=fault.value,
                text=f"{_describe_fault(label.name, fault, why)}; it has let go of everything and waits",
            )
        if why is not None:
            return _key_mismatch(label.name, my_name, why)
        if table.unheard_ms(peer, now_ms) < max(NO_HEARTBEAT_MS, 2 * timing.lease_ms):
            return None
        return LinkProblem(
            kind="not heard",
            text=f"{label.name} is reached over TCP port {label.port}, but none of its heartbeats (UDP port {label.port})"
            f" arrives at {my_name}: open that port in the firewalls between them, unless the service on {label.name}"
            " stands still",
        )
    if fault is not HealthFault.NONE:
        return LinkProblem(kind=fault.value, text=_describe_fault(label.name, fault, why))
    if why is not None:
        text = f"{label.name} sends heartbeats, but cannot be reached for anything else: {why}"
        return LinkProblem(kind="not reached", text=text)
    if not _receives_from(heartbeat, me, timing):
        return LinkProblem(
            kind="hears nothing",
            text=f"{label.name} is heard, but hears no heartbeat (UDP port {label.port}) of {my_name}: open that port in"
            " the firewalls between them",
        )
    return None


def _key_mismatch(name: str, my_name: str, why: str) -> LinkProblem | None:
    """The trouble with a node that answers over TCP but is not heard, if the connection fails for its keys."""
    if "certificate" in why:
        problem = f"{name} and {my_name} have different keys"
    elif "closed the connection" in why:
        # In TLS 1.3 the client finishes its handshake before the server has judged its certificate.
        problem = f"{name} does not accept {my_name}, probably because they have different keys"
    else:
        return None
    return LinkProblem(
        kind="other keys",
        text=f"{problem} ({why}). A node that was restored to a state before 'cluster /rotatekeys' cannot rejoin: evict"
        " it, run 'cluster node /forcecleanup' on it, and add it again",
    )


def _describe_fault(name: str, fault: HealthFault, why: str | None) -> str:
    """The ailment, and what this node sees of its cause."""
    seen = f" ({why})" if why is not None and fault in (HealthFault.DEAF, HealthFault.MUTE) else ""
    return f"{name} cannot act: {fault.value}{seen}"


def _receives_from(heartbeat: Heartbeat, node: NodeId, timing: Timing) -> bool:
    """Whether the sender has heard that node lately; one that has just begun to listen is given time."""
    timeout_ms = max(NO_HEARTBEAT_MS // 2, 2 * timing.lease_ms)
    return all(each.node != node or each.silent_ms <= timeout_ms for each in heartbeat.reports)


def diagnose_self(me: NodeLabel, fault: HealthFault, probe: HealthProbe, leader: NodeId | None) -> LinkProblem | None:
    """What ails this node itself, with the way out as far as it can be known here."""
    if fault is HealthFault.NONE:
        return None
    why = probe.unwritable if fault in (HealthFault.UNWRITABLE, HealthFault.STUCK) else ""
    if fault is HealthFault.DEAF:
        why = f"its TCP port {me.port} has to be open for all other nodes"
    elif fault is HealthFault.MUTE and leader is not None:
        why = probe.unreachable.get(leader, "")
    return LinkProblem(kind=fault.value, text=f"{me.name} cannot act: {fault.value}{f' ({why})' if why else ''}")


class LinkDiagnosis:
    """All troubles that one node sees, its own among them, looked at once in a second; whoever tells of them tells each
    once."""

    def __init__(self) -> None:
        self.problems: Mapping[NodeId, str] = {}
        """What is wrong now, by the node with which it is."""
        self._next_ms = 0
        self._from_ms: dict[tuple[NodeId, str], int] = {}
        """Since when each kind of trouble lasts."""
        self._reported: dict[tuple[NodeId, str], int] = {}
        """Of which was told, and when that was still true last."""

    def due(self, now_ms: int) -> bool:
        """Whether it is time to look."""
        return now_ms >= self._next_ms

    def evaluate(
        self,
        nodes: Mapping[NodeId, NodeLabel],
        me: NodeId,
        own: LinkProblem | None,
        table: HeartbeatTable,
        probe: HealthProbe,
        timing: Timing,
        now_ms: int,
    ) -> None:
        """Judge anew. ``nodes`` are all, this one (``me``) included; ``own``: see own_trouble."""
        self._next_ms = now_ms + CHECK_INTERVAL_MS
        found = {me: own} if own else {}
        for peer, label in nodes.items():
            if peer != me:
                problem = diagnose_peer(peer, label, me, nodes[me].name, table, probe, timing, now_ms)
                found |= {peer: problem} if problem else {}
        present = {(node, problem.kind): problem for node, problem in found.items()}
        self._from_ms = {each: self._from_ms.get(each, now_ms) for each in present}
        self._reported = {
            each: now_ms if each in present else at_ms
            for each, at_ms in self._reported.items()
            if each[0] in nodes and (each in present or now_ms - at_ms < FORGET_AFTER_MS)
        }
        # A node that starts, or a connection that is made anew, is in trouble for a moment.
        lasting = {each: problem for each, problem in present.items() if now_ms - self._from_ms[each] >= SHOW_AFTER_MS}
        self.problems = {node: problem.text for (node, _), problem in lasting.items()}

    def take_unreported(self, now_ms: int) -> dict[NodeId, str]:
        """What has lasted for a while and nobody has been told of; it counts as told from now on."""
        fresh = [each for each, since_ms in self._from_ms.items() if now_ms - since_ms >= REPORT_AFTER_MS]
        fresh = [each for each in fresh if each not in self._reported]
        self._reported |= dict.fromkeys(fresh, now_ms)
        return {node: self.problems[node] for node, _ in fresh}

    def summary(self) -> str:
        """All of it in one sentence, for a node that does not take part."""
        first = list(self.problems.values())[:SUMMARY_MAX]
        more = len(self.problems) - len(first)
        return "; ".join([*first, *([f"and the same with {more} more"] if more else [])])


class LogLag:
    """Who does not keep up with the log: remembers what the coordinator itself had applied some seconds ago."""

    def __init__(self) -> None:
        self._marks = (0, 0), (0, 0)
        """The older and the newer one: when, and which index."""

    def record(self, index: int, timing: Timing, now_ms: int) -> None:
        """This node leads, and has applied that much."""
        _, newer = self._marks
        if now_ms - newer[0] >= max(LAG_MS, timing.lease_ms):
            self._marks = newer, (now_ms, index)

    def reset(self) -> None:
        """This node does not lead."""
        self._marks = (0, 0), (0, 0)

    def behind(self, index: int) -> bool:
        """Whether a node with that index lacks what this one had at least LAG_MS ago."""
        return index < self._marks[0][1]


def unhealthy_nodes(
    config: Config, node: NodeId, table: HeartbeatTable, probe: HealthProbe, lag: LogLag, own: HealthFault, now_ms: int
) -> Mapping[NodeId, str]:
    """The nodes that are up by the log and cannot act by what the coordinator, ``node``, sees; each with the reason.
    ``own``: what ails that one itself."""
    found: dict[NodeId, str] = {}
    for member in config.nodes.values():
        if member.id == node:
            if own is not HealthFault.NONE:
                found[node] = f"{member.name} cannot act: {own.value}"
            continue
        heartbeat = table.last(member.id)
        if heartbeat is None:
            continue
        if heartbeat.fault is not HealthFault.NONE:
            found[member.id] = _describe_fault(member.name, heartbeat.fault, probe.unreachable.get(member.id))
        elif member.id in probe.unreachable and not heartbeat.healthy:
            found[member.id] = f"{member.name} is not reached: {probe.unreachable[member.id]}"
        elif lag.behind(heartbeat.index):
            found[member.id] = f"{member.name} does not keep up with the log"
    return found
