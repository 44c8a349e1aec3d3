"""Model check of the synchronous set: no acknowledged commit is lost, whichever node fails at whichever moment.

The model has three nodes, one primary and a few commits. The primary writes, replicas copy, commits are acknowledged,
and the manager takes one step at a time. The primary may die in the middle of a step, and its proposal may or may not
be committed later. Any agreed node may then be promoted. After every event, each agreed node must have every
acknowledged commit.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, replace

import pytest

from clussvc.state.replication.sync_set import ReplicationView, SetPromotable, SetRequired, next_step

NODES = frozenset("ABC")
COMMITS = 2
DEATHS = 2


@dataclass(frozen=True, slots=True)
class World:
    """One state of the model. A database log is a tuple of commits, each a unique number."""

    logs: tuple[tuple[str, tuple[int, ...]], ...] = tuple((node, ()) for node in sorted(NODES))
    written: int = 0
    acknowledged: frozenset[int] = frozenset()
    leader: str | None = "A"
    agreed: frozenset[str] = frozenset("A")
    term: int = 1
    asked: frozenset[str] | None = None
    """The current primary's proposal without a known outcome."""
    late: tuple[tuple[int, frozenset[str]], ...] = ()
    """Proposals that may still reach the replicated log, each with its term."""
    required: tuple[frozenset[str], ...] = (frozenset(),)
    """The required set; two of them while a change takes effect, when a commit may be judged by either."""
    mark: int = 0
    """How much the primary had written when the change took effect."""
    up: frozenset[str] = NODES
    deaths: int = 0

    def log(self, node):
        return dict(self.logs)[node]

    def having(self, node, log):
        return replace(self, logs=tuple(sorted({**dict(self.logs), node: log}.items())))


def events(world, step):
    """Yield every possible next state."""
    leader = world.leader
    for node in world.up if world.deaths < DEATHS else ():
        crashed = replace(world, up=world.up - {node}, deaths=world.deaths + 1)
        yield replace(crashed, leader=None, asked=None) if node == leader else crashed
    for node in NODES - world.up:
        yield replace(world, up=world.up | {node})
    for at, (term, nodes) in enumerate(world.late):
        rest = world.late[:at] + world.late[at + 1 :]
        if term != world.term:
            yield replace(world, late=rest)  # Refused by the log.
            continue
        answered = world.asked if leader is None or nodes != world.asked else None
        yield replace(world, late=rest, agreed=nodes, asked=answered)
    if leader is None:
        for node in world.agreed & world.up:
            # A new primary first requires every other node that may be promoted.
            yield replace(
                world,
                leader=node,
                term=world.term + 1,
                asked=None,
                required=(world.agreed - {node},),
                mark=len(world.log(node)),
            )
        return
    own = world.log(leader)
    if world.written < COMMITS:
        yield replace(world.having(leader, (*own, world.written)), written=world.written + 1)
    for node in world.up - {leader}:
        log = world.log(node)
        if log != own:
            same = log == own[: len(log)]
            # A former primary's diverging commits are rewound.
            yield world.having(node, own[: len(log) + 1] if same else own[: common(log, own)])
    for at, commit in enumerate(own):
        if commit not in world.acknowledged and any(
            all(len(world.log(node)) > at and world.log(node)[at] == commit for node in required)
            for required in world.required
        ):
            yield replace(world, acknowledged=world.acknowledged | set(own[: at + 1]))
    yield from keeper(world, step)


def common(one, other):
    return next((at for at, pair in enumerate(zip(one, other, strict=False)) if pair[0] != pair[1]), len(one))


def keeper(world, step):
    """Yield the states after one step of the primary's manager."""
    if len(world.required) == 2:
        yield replace(world, required=world.required[1:], mark=len(world.log(world.leader)))
        return
    own = world.log(world.leader)
    others = world.up - {world.leader}
    followers = {node for node in others if world.log(node) == own[: len(world.log(node))]}
    seen = ReplicationView(
        required=world.required[0],
        streaming=frozenset(followers),
        caught_up=frozenset(node for node in followers if len(world.log(node)) >= world.mark),
        lost=NODES - world.up,
    )
    match step(world.leader, world.agreed, world.asked, seen):
        case SetRequired(replicas=copies):
            yield replace(world, required=(world.required[0], copies))
        case SetPromotable(nodes=nodes) if nodes != world.asked and len(world.late) < 2:
            # A repeated proposal has the same id and takes effect once.
            yield replace(world, asked=nodes, late=(*world.late, (world.term, nodes)))


def lost_commits(step):
    """Return a path to a state in which an agreed node lacks an acknowledged commit, or None."""
    first = World()
    came_from = {first: None}
    waiting = deque((first,))
    while waiting:
        world = waiting.popleft()
        if any(not world.acknowledged <= set(world.log(node)) for node in world.agreed):
            way = [world]
            while came_from[way[-1]] is not None:
                way.append(came_from[way[-1]])
            return way[::-1]
        for following in events(world, step):
            if following not in came_from:
                came_from[following] = world
                waiting.append(following)
    assert len(came_from) > 1_000 and any(len(world.agreed) == 3 for world in came_from), "the world was too small"
    assert any(world.term > 2 and len(world.acknowledged) == COMMITS for world in came_from)
    return None


@pytest.mark.suite("exhaustive")
def test_every_agreed_node_has_every_acknowledged_commit():
    assert lost_commits(next_step) is None


def agreed_at_once(leader, agreed, asked, seen):
    """Faulty rule: a new replica may be promoted before commits wait for it."""
    newcomers = seen.streaming - agreed
    return SetPromotable(nodes=agreed | newcomers) if newcomers else next_step(leader, agreed, asked, seen)


def incomplete(leader, agreed, asked, seen):
    """Faulty rule: a replica counts as caught up as soon as it is required."""
    return next_step(leader, agreed, asked, replace(seen, caught_up=seen.streaming))


def required_no_more_at_once(leader, agreed, asked, seen):
    """Faulty rule: commits stop waiting for a lost replica that may still be promoted."""
    lost = seen.required & seen.lost
    return SetRequired(replicas=seen.required - lost) if lost else next_step(leader, agreed, asked, seen)


def unanswered_is_refused(leader, agreed, asked, seen):
    """Faulty rule: a proposal without an outcome counts as refused."""
    return next_step(leader, agreed, None, seen)


MISTAKES = (agreed_at_once, incomplete, required_no_more_at_once, unanswered_is_refused)


@pytest.mark.parametrize("mistake", MISTAKES, ids=lambda mistake: mistake.__name__)
def test_the_model_check_catches_faulty_rules(mistake):
    way = lost_commits(mistake)
    assert way is not None and len(way) > 2


@pytest.mark.parametrize("changed", [frozenset(), frozenset("C")])
def test_externally_changed_settings_are_corrected_first(changed):
    seen = ReplicationView(required=changed, streaming=frozenset("BC"), caught_up=frozenset("BC"))
    assert next_step("A", frozenset("AB"), None, seen) == SetRequired(replicas=changed | {"B"})


def test_no_step_is_needed_when_all_replicas_are_in_sync():
    seen = ReplicationView(required=frozenset("BC"), streaming=frozenset("BC"), caught_up=frozenset("BC"))
    assert next_step("A", frozenset("ABC"), None, seen) is None
