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

from clussvc.membership.fitness import Abilities
from clussvc.membership.heartbeat import Heartbeat, HeartbeatTable
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.settings import Timing
from clussvc.model.states import Ailment

UNHEARD_MS = 7_000
"""Longer than a connection to a machine that has lost its power is taken for one that works."""

LOOK_MS = 1_000
SHOWN_MS = 2_000
LASTS_MS = 4_000
"""What is over sooner is not worth an event."""
FORGOTTEN_MS = 60_000
"""What comes back within this time is the same trouble."""
SAID_MAX = 3

LAG_MS = 3_000
"""Whoever has not taken up what the coordinator had so long ago does not follow the log at this moment. At least a
lease, since heartbeats tell it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Known:
    """What a node is called, and its port."""

    name: str
    port: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Trouble:
    """What is wrong with a node, in a sentence without its full stop."""

    kind: str
    """The same as long as the same is wrong, while the sentence may change: it names the last attempt."""
    text: str


def trouble_with(
    peer: NodeId,
    them: Known,
    me: NodeId,
    my_name: str,
    table: HeartbeatTable,
    abilities: Abilities,
    timing: Timing,
    now_ms: int,
) -> Trouble | None:
    """What keeps that node from acting, or from being heard, as this one sees it."""
    heartbeat, silent_ms = table.last(peer), table.silent_ms(peer, now_ms)
    ails = heartbeat.ailment if heartbeat is not None else Ailment.NONE
    why = abilities.unreached.get(peer)
    if heartbeat is None or silent_ms is None or silent_ms > timing.lease_ms:
        if ails is not Ailment.NONE:
            return Trouble(
                kind=ails.value, text=f"{_cannot_act(them.name, ails, why)}; it has let go of everything and waits"
            )
        if why is not None:
            return _other_keys(them.name, my_name, why)
        if table.unheard_ms(peer, now_ms) < max(UNHEARD_MS, 2 * timing.lease_ms):
            return None
        return Trouble(
            kind="not heard",
            text=f"{them.name} is reached over TCP port {them.port}, but none of its heartbeats (UDP port {them.port})"
            f" arrives at {my_name}: open that port in the firewalls between them, unless the service on {them.name}"
            " stands still",
        )
    if ails is not Ailment.NONE:
        return Trouble(kind=ails.value, text=_cannot_act(them.name, ails, why))
    if why is not None:
        text = f"{them.name} sends heartbeats, but cannot be reached for anything else: {why}"
        return Trouble(kind="not reached", text=text)
    if not _hears(heartbeat, me, timing):
        return Trouble(
            kind="hears nothing",
            text=f"{them.name} is heard, but hears no heartbeat (UDP port {them.port}) of {my_name}: open that port in"
            " the firewalls between them",
        )
    return None


def _other_keys(name: str, my_name: str, why: str) -> Trouble | None:
    """The trouble with a node that answers over TCP but is not heard, if the connection fails for its keys."""
    if "certificate" in why:
        problem = f"{name} and {my_name} have different keys"
    elif "closed the connection" in why:
        # In TLS 1.3 the client finishes its handshake before the server has judged its certificate.
        problem = f"{name} does not accept {my_name}, probably because they have different keys"
    else:
        return None
    return Trouble(
        kind="other keys",
        text=f"{problem} ({why}). A node that was restored to a state before 'cluster /rotatekeys' cannot rejoin: evict"
        " it, run 'cluster node /forcecleanup' on it, and add it again",
    )


def _cannot_act(name: str, ails: Ailment, why: str | None) -> str:
    """The ailment, and what this node sees of its cause."""
    seen = f" ({why})" if why is not None and ails in (Ailment.DEAF, Ailment.MUTE) else ""
    return f"{name} cannot act: {ails.value}{seen}"


def _hears(heartbeat: Heartbeat, node: NodeId, timing: Timing) -> bool:
    """Whether the sender has heard that node lately; one that has just begun to listen is given time."""
    patience_ms = max(UNHEARD_MS // 2, 2 * timing.lease_ms)
    return all(each.node != node or each.silent_ms <= patience_ms for each in heartbeat.heard)


def own_trouble(me: Known, ailment: Ailment, abilities: Abilities, leader: NodeId | None) -> Trouble | None:
    """What ails this node itself, with the way out as far as it can be known here."""
    if ailment is Ailment.NONE:
        return None
    why = abilities.unwritable if ailment in (Ailment.UNWRITABLE, Ailment.STUCK) else ""
    if ailment is Ailment.DEAF:
        why = f"its TCP port {me.port} has to be open for all other nodes"
    elif ailment is Ailment.MUTE and leader is not None:
        why = abilities.unreached.get(leader, "")
    return Trouble(kind=ailment.value, text=f"{me.name} cannot act: {ailment.value}{f' ({why})' if why else ''}")


class TroubleWatch:
    """All troubles that one node sees, its own among them, looked at once in a second; whoever tells of them tells each
    once."""

    def __init__(self) -> None:
        self.seen: Mapping[NodeId, str] = {}
        """What is wrong now, by the node with which it is."""
        self._next_ms = 0
        self._from_ms: dict[tuple[NodeId, str], int] = {}
        """Since when each kind of trouble lasts."""
        self._told: dict[tuple[NodeId, str], int] = {}
        """Of which was told, and when that was still true last."""

    def due(self, now_ms: int) -> bool:
        """Whether it is time to look."""
        return now_ms >= self._next_ms

    def look(
        self,
        nodes: Mapping[NodeId, Known],
        me: NodeId,
        own: Trouble | None,
        table: HeartbeatTable,
        abilities: Abilities,
        timing: Timing,
        now_ms: int,
    ) -> None:
        """Judge anew. ``nodes`` are all, this one (``me``) included; ``own``: see own_trouble."""
        self._next_ms = now_ms + LOOK_MS
        found = {me: own} if own else {}
        for peer, them in nodes.items():
            if peer != me:
                trouble = trouble_with(peer, them, me, nodes[me].name, table, abilities, timing, now_ms)
                found |= {peer: trouble} if trouble else {}
        present = {(node, trouble.kind): trouble for node, trouble in found.items()}
        self._from_ms = {each: self._from_ms.get(each, now_ms) for each in present}
        self._told = {
            each: now_ms if each in present else at_ms
            for each, at_ms in self._told.items()
            if each[0] in nodes and (each in present or now_ms - at_ms < FORGOTTEN_MS)
        }
        # A node that starts, or a connection that is made anew, is in trouble for a moment.
        lasting = {each: trouble for each, trouble in present.items() if now_ms - self._from_ms[each] >= SHOWN_MS}
        self.seen = {node: trouble.text for (node, _), trouble in lasting.items()}

    def news(self, now_ms: int) -> dict[NodeId, str]:
        """What has lasted for a while and nobody has been told of; it counts as told from now on."""
        fresh = [each for each, since_ms in self._from_ms.items() if now_ms - since_ms >= LASTS_MS]
        fresh = [each for each in fresh if each not in self._told]
        self._told |= dict.fromkeys(fresh, now_ms)
        return {node: self.seen[node] for node, _ in fresh}

    def in_words(self) -> str:
        """All of it in one sentence, for a node that does not take part."""
        first = list(self.seen.values())[:SAID_MAX]
        more = len(self.seen) - len(first)
        return "; ".join([*first, *([f"and the same with {more} more"] if more else [])])


class Lag:
    """Who does not keep up with the log: remembers what the coordinator itself had applied some seconds ago."""

    def __init__(self) -> None:
        self._marks = (0, 0), (0, 0)
        """The older and the newer one: when, and which index."""

    def note(self, index: int, timing: Timing, now_ms: int) -> None:
        """This node leads, and has applied that much."""
        _, newer = self._marks
        if now_ms - newer[0] >= max(LAG_MS, timing.lease_ms):
            self._marks = newer, (now_ms, index)

    def forget(self) -> None:
        """This node does not lead."""
        self._marks = (0, 0), (0, 0)

    def behind(self, index: int) -> bool:
        """Whether a node with that index lacks what this one had at least LAG_MS ago."""
        return index < self._marks[0][1]


def unfit(
    config: Config, node: NodeId, table: HeartbeatTable, abilities: Abilities, lag: Lag, own: Ailment, now_ms: int
) -> Mapping[NodeId, str]:
    """The nodes that are up by the log and cannot act by what the coordinator, ``node``, sees; each with the reason.
    ``own``: what ails that one itself."""
    found: dict[NodeId, str] = {}
    for member in config.nodes.values():
        if member.id == node:
            if own is not Ailment.NONE:
                found[node] = f"{member.name} cannot act: {own.value}"
            continue
        heartbeat = table.last(member.id)
        if heartbeat is None:
            continue
        if heartbeat.ailment is not Ailment.NONE:
            found[member.id] = _cannot_act(member.name, heartbeat.ailment, abilities.unreached.get(member.id))
        elif member.id in abilities.unreached and not heartbeat.fit:
            found[member.id] = f"{member.name} is not reached: {abilities.unreached[member.id]}"
        elif lag.behind(heartbeat.index):
            found[member.id] = f"{member.name} does not keep up with the log"
    return found
