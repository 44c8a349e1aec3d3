"""The decisions of a mirrored disk, in every state of a model of two nodes, DRBD and the Raft log.

Reading the state and acting on it are separate events, as are a proposal, its commit and its answer. Power losses, cut
links, lost answers and blank disks come between any two of them.
"""

from typing import NamedTuple

import pytest

from clussvc.resources.types.mirror import rules as mirror
from clussvc.resources.types.mirror.rules import Disk, DrbdState, Link, Promote, Refuse, Step, Trust, Wait

BOTH = frozenset("AB")
FAULTS_MAX = 3


class Node(NamedTuple):
    disk: Disk = Disk.UP_TO_DATE
    has_all: bool = True
    """Whether the disk really has every acknowledged write. The code under test cannot see this."""
    primary: bool = False
    held: bool = False
    listens: bool = True
    decided: object = None
    """The step that it is about to take."""


class World(NamedTuple):
    nodes: tuple = (Node(primary=True), Node())
    connected: bool = True
    target: int | None = None
    in_sync: frozenset = BOTH
    owner: int | None = 0
    known: frozenset | None = BOTH
    """The set as the owner knows it."""
    proposed: frozenset = frozenset()
    """The sets that have been proposed in the current term, and may still be committed."""
    awaited: frozenset | None = None
    faults: int = 0

    def node(self, index, **changes):
        changed = self.nodes[index]._replace(**changes)
        return self._replace(nodes=(changed, self.nodes[1]) if index == 0 else (self.nodes[0], changed))

    def state(self, index):
        own, peer = self.nodes[index], self.nodes[1 - index]
        return DrbdState(
            disk=own.disk,
            link=Link.CONNECTED if self.connected else Link.CONNECTING if own.listens else Link.OFF,
            primary=own.primary,
            held=own.held,
            peer_disk=peer.disk if self.connected else Disk.UNKNOWN,
            peer_primary=self.connected and peer.primary,
            resyncing=self.target is not None,
        )

    def cut(self):
        world = self._replace(connected=False, target=None)
        for index in (0, 1):
            if self.connected and self.nodes[index].primary and self.nodes[1 - index].disk is Disk.UP_TO_DATE:
                world = world.node(index, held=True)
        return world

    def propose(self, nodes):
        return self._replace(proposed=self.proposed | {nodes}, awaited=nodes, known=None)


def drbd_events(world):
    for index, own in enumerate(world.nodes):
        if own.primary and not own.held and not world.connected:
            yield world.node(1 - index, has_all=False)  # A write is acknowledged.
    if world.target is not None:
        source = world.nodes[1 - world.target]
        yield world.node(world.target, disk=Disk.UP_TO_DATE, has_all=source.has_all)._replace(target=None)
    if not world.connected and all(each.listens for each in world.nodes):
        primaries = [index for index in (0, 1) if world.nodes[index].primary]
        for source in primaries or (0, 1):
            own, peer = world.nodes[source], world.nodes[1 - source]
            if own.held and peer.disk is Disk.CONSISTENT:
                yield world.node(1 - source, has_all=False)  # DRBD 8.4 completes the held writes, and disconnects.
            elif own.disk is not Disk.INCONSISTENT:
                joined = world.node(source, held=False, disk=Disk.UP_TO_DATE)._replace(connected=True)
                if peer.has_all and peer.disk is Disk.UP_TO_DATE and own.has_all:
                    yield joined
                else:
                    yield joined.node(1 - source, disk=Disk.INCONSISTENT, has_all=False)._replace(target=1 - source)


def log_events(world):
    for nodes in world.proposed:
        committed = world._replace(in_sync=nodes, proposed=world.proposed - {nodes})
        yield committed._replace(known=nodes, awaited=None) if nodes == world.awaited else committed
    if world.owner is None:
        yield from (world._replace(owner=index, known=None) for index in (0, 1))


def decide(world, index, rules):
    name, own, state = "AB"[index], world.nodes[index], world.state(index)
    if world.owner != index:
        owner = "AB"[1 - index] if world.owner == 1 - index and world.nodes[1 - index].primary else ""
        return rules["standby_step"](state, node=name, in_sync=world.in_sync, owner=owner)
    if own.primary:
        peer_in_set = None if world.known is None else world.known == BOTH
        return rules["owner_step"](state, peer_in_set=peer_in_set, peer_available=True, mounted=True)
    if world.known is None:
        return Step.READ_SET
    return rules["promotion"](state, node=name, in_sync=world.known, trust=Trust.TRUSTED, forced=False, is_new=False)


def act(world, index, step):
    alone = frozenset("AB"[index])
    match step:
        case Step.READ_SET:
            return world._replace(known=world.in_sync, proposed=frozenset())
        case Step.ADD_PEER | Step.REMOVE_PEER:
            return world.propose(BOTH if step is Step.ADD_PEER else alone)
        case Step.RESUME:
            return world.node(index, held=False)
        case Step.CONNECT | Step.CONNECT_AS_TARGET:
            return world.node(index, listens=True)
        case Step.OUTDATE:
            return world.node(index, disk=Disk.OUTDATED)
        case Step.DISCONNECT:
            return world.cut().node(index, listens=False)
        case Promote(alone=True):
            return world.cut().node(index, listens=False, decided="alone").propose(alone)
        case Promote() if world.connected:
            return world.node(index, primary=True)
        case "alone" if world.known is not None:
            return world.node(index, primary=True, disk=Disk.UP_TO_DATE)
        case Promote() | "alone" | Refuse():
            return released(world, index)
    raise AssertionError(step)


def released(world, index):
    if world.nodes[index].primary and mirror.demotion_step(world.state(index)) is Step.DISCONNECT:
        world = world.node(index, listens=False)
    world = world.node(index, primary=False, held=False, decided=None)
    if world.owner != index:
        return world
    return world._replace(owner=None, known=None, proposed=frozenset(), awaited=None)


def progress(world, rules):
    yield from drbd_events(world)
    yield from log_events(world)
    for index, own in enumerate(world.nodes):
        if world.owner == index and world.awaited is not None:
            continue
        if own.decided is not None:
            yield act(world.node(index, decided=None), index, own.decided)
        elif (step := decide(world, index, rules)) is not None:
            # A standby acts at once: the cluster takes far longer to change the owner than it takes for a step.
            yield world.node(index, decided=step) if world.owner == index else act(world, index, step)


def faults(world):
    world = world._replace(faults=world.faults + 1)
    yield world.cut()
    yield world._replace(awaited=None)
    for index, own in enumerate(world.nodes):
        yield released(world, index)
        disk = Disk.CONSISTENT if own.disk is Disk.UP_TO_DATE else own.disk
        restarted = released(world.cut(), index).node(index, listens=False, disk=disk)
        yield restarted
        peer = world.nodes[1 - index]
        if world.in_sync == BOTH and not world.proposed and peer.has_all and peer.disk is not Disk.OUTDATED:
            yield restarted.node(index, disk=Disk.INCONSISTENT, has_all=False)


def explore(**replaced):
    """Return the successors of each state without further faults. Raises AssertionError if a write can be lost."""
    rules = {name: getattr(mirror, name) for name in ("owner_step", "standby_step", "promotion")} | replaced
    graph, queue = {}, [World()]
    while queue:
        world = queue.pop()
        if world in graph:
            continue
        assert all(each.has_all for each in world.nodes if each.primary), f"stale data are mounted: {world}"
        assert any(each.has_all for each in world.nodes), f"the only current disk was overwritten: {world}"
        graph[world] = list(progress(world, rules))
        queue += graph[world]
        queue += faults(world) if world.faults < FAULTS_MAX else ()
    return graph


def test_no_write_is_lost_and_every_state_recovers():
    graph, sources = explore(), {}
    for world, following in graph.items():
        for each in following:
            sources.setdefault(each, []).append(world)
    queue = [each for each in graph if each.known == BOTH and each.state(0).mirrored and each.nodes[each.owner].primary]
    recovering = set(queue)
    while queue:
        found = set(sources.get(queue.pop(), ())) - recovering
        recovering |= found
        queue += found

    assert len(graph) > 1_000
    assert [] == [each for each in graph if each not in recovering][:1]


def resumes_before_the_removal(state, **facts):
    return Step.RESUME if state.held else mirror.owner_step(state, **facts)


def takes_an_unknown_outcome_for_a_refusal(state, *, peer_in_set, **facts):
    return mirror.owner_step(state, peer_in_set=bool(peer_in_set), **facts)


def adds_a_disconnected_peer(state, **facts):
    step = mirror.owner_step(state, **facts)
    return Step.ADD_PEER if step is Step.CONNECT else step


def connects_while_in_the_set(state, **facts):
    return Step.CONNECT if state.link is Link.OFF else mirror.standby_step(state, **facts)


def connects_without_outdating(state, **facts):
    step = mirror.standby_step(state, **facts)
    return Step.CONNECT_AS_TARGET if step is Step.OUTDATE else step


def ignores_the_set(state, *, in_sync, **facts):
    return mirror.promotion(state, in_sync=BOTH, **facts)


def trusts_a_blank_disk(state, *, node, in_sync, **facts):
    return Promote(alone=True) if node in in_sync else Refuse("")


@pytest.mark.parametrize(
    ("rule", "mistake"),
    [
        ("owner_step", resumes_before_the_removal),
        ("owner_step", takes_an_unknown_outcome_for_a_refusal),
        ("owner_step", adds_a_disconnected_peer),
        ("standby_step", connects_while_in_the_set),
        ("standby_step", connects_without_outdating),
        ("promotion", ignores_the_set),
        ("promotion", trusts_a_blank_disk),
    ],
)
def test_the_model_detects_a_mistake(rule, mistake):
    with pytest.raises(AssertionError, match=r"stale data|overwritten"):
        explore(**{rule: mistake})


def connected(disk=Disk.UP_TO_DATE, peer_disk=Disk.UP_TO_DATE, **more):
    return DrbdState(disk=disk, peer_disk=peer_disk, link=Link.CONNECTED, **more)


ALONE = DrbdState(disk=Disk.CONSISTENT)
BLANK = connected(Disk.INCONSISTENT, Disk.INCONSISTENT)


@pytest.mark.parametrize(
    ("state", "in_sync", "facts", "expected"),
    [
        (connected(), "AB", {}, Promote(alone=False)),
        (connected(peer_primary=True), "AB", {}, Promote(alone=True)),
        (connected(peer_disk=Disk.MISSING), "AB", {}, Promote(alone=True)),
        (DrbdState(disk=Disk.OUTDATED), "AB", {}, Refuse),
        (ALONE, "AB", {"trust": Trust.FAILED}, Refuse),
        (ALONE, "A", {"trust": Trust.FAILED}, Promote(alone=True)),
        (ALONE, "A", {"trust": Trust.REPLACED}, Refuse),
        (ALONE, "A", {"trust": Trust.REPLACED, "forced": True}, Promote(alone=True)),
        (DrbdState(disk=Disk.OUTDATED), "A", {"forced": True}, Promote(alone=True, force=True)),
        (DrbdState(disk=Disk.MISSING), "A", {"forced": True}, Refuse),
        (ALONE, "B", {"forced": True}, Refuse),
        (ALONE, "", {}, Wait),
        (DrbdState(disk=Disk.INCONSISTENT), "", {"is_new": True}, Wait),
        (BLANK, "", {"is_new": True}, Promote(alone=False, force=True)),
        (BLANK, "", {}, Refuse),
        (BLANK, "", {"is_new": True, "starts_zeroed": True}, Promote(alone=False, force=True, skip_sync=True)),
        (BLANK, "", {"starts_zeroed": True}, Refuse),
        (connected(peer_disk=Disk.INCONSISTENT), "", {"is_new": True, "starts_zeroed": True}, Promote(alone=False)),
        (connected(Disk.INCONSISTENT, resyncing=True), "", {"is_new": True}, Wait),
        (connected(peer_disk=Disk.INCONSISTENT, resyncing=True), "", {}, Promote(alone=False)),
    ],
)
def test_promotion(state, in_sync, facts, expected):
    facts = {"trust": Trust.TRUSTED, "forced": False, "is_new": False} | facts

    decision = mirror.promotion(state, node="A", in_sync=frozenset(in_sync), **facts)

    assert expected in (decision, type(decision))


@pytest.mark.parametrize(
    ("state", "facts", "expected"),
    [
        (connected(), {"peer_in_set": True, "peer_available": False}, Step.DISCONNECT),
        (connected(peer_disk=Disk.MISSING), {"peer_in_set": True}, Step.REMOVE_PEER),
        (connected(Disk.MISSING), {"peer_in_set": True}, Step.FAIL),
        (connected(verifying=True, out_of_sync_bytes=4096), {"peer_in_set": True}, None),
        (connected(out_of_sync_bytes=4096), {}, Step.DISCONNECT),
        (DrbdState(disk=Disk.UP_TO_DATE), {"mounted": False}, None),
        (DrbdState(disk=Disk.UP_TO_DATE), {"peer_available": False}, None),
    ],
)
def test_owner_step(state, facts, expected):
    facts = {"peer_in_set": False, "peer_available": True, "mounted": True} | facts

    assert expected is mirror.owner_step(state, **facts)
