"""No acknowledged commit is lost, whoever dies at whichever moment: all states of a small world are looked at.

Three nodes, a leader among them, and a few commits. The leader writes, copies take over, commits are acknowledged, the
keeper does one step after the other, and a step may be cut in two by the death of the leader: what it asked of the log
may still come to pass, or not. Whoever is agreed then leads. After every event, each agreed node must have every commit
that was acknowledged.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, replace

import pytest

from clussvc.resources.copies import Agree, Require, Seen, next_step

NODES = frozenset("ABC")
COMMITS = 2
DEATHS = 2


@dataclass(frozen=True, slots=True)
class World:
    """Logs are tuples of commits, each a number that is given once."""

    logs: tuple[tuple[str, tuple[int, ...]], ...] = tuple((node, ()) for node in sorted(NODES))
    written: int = 0
    acknowledged: frozenset[int] = frozenset()
    leader: str | None = "A"
    agreed: frozenset[str] = frozenset("A")
    term: int = 1
    asked: frozenset[str] | None = None
    """By the present leader, without a known outcome."""
    late: tuple[tuple[int, frozenset[str]], ...] = ()
    """What was asked of the log and may still arrive there, with the term in which it was."""
    required: tuple[frozenset[str], ...] = (frozenset(),)
    """Two while a change comes into force: a commit may be judged by either."""
    mark: int = 0
    """How much the leader had written when the change came into force."""
    up: frozenset[str] = NODES
    deaths: int = 0

    def log(self, node):
        return dict(self.logs)[node]

    def having(self, node, log):
        return replace(self, logs=tuple(sorted({**dict(self.logs), node: log}.items())))


def events(world, step):
    """Every world that may follow."""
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
            # The first thing that it does: nobody may be waited for less than the log allows to lead.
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
            # What a former leader has beyond the present one is cut off.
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
    """One step of the leader, as far as it comes."""
    if len(world.required) == 2:
        yield replace(world, required=world.required[1:], mark=len(world.log(world.leader)))
        return
    own = world.log(world.leader)
    others = world.up - {world.leader}
    followers = {node for node in others if world.log(node) == own[: len(world.log(node))]}
    seen = Seen(
        required=world.required[0],
        following=frozenset(followers),
        complete=frozenset(node for node in followers if len(world.log(node)) >= world.mark),
        lost=NODES - world.up,
    )
    match step(world.leader, world.agreed, world.asked, seen):
        case Require(copies=copies):
            yield replace(world, required=(world.required[0], copies))
        case Agree(nodes=nodes) if nodes != world.asked and len(world.late) < 2:
            # What is asked again has the same identifier, and takes effect once.
            yield replace(world, asked=nodes, late=(*world.late, (world.term, nodes)))


def lost_commits(step):
    """A way to an agreed node that lacks an acknowledged commit; None if there is none."""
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


def test_no_agreed_node_lacks_a_commit():
    assert lost_commits(next_step) is None


def agreed_at_once(leader, agreed, asked, seen):
    """A new copy may lead before anybody waits for it."""
    newcomers = seen.following - agreed
    return Agree(nodes=agreed | newcomers) if newcomers else next_step(leader, agreed, asked, seen)


def incomplete(leader, agreed, asked, seen):
    """It is taken for complete as soon as it is required."""
    return next_step(leader, agreed, asked, replace(seen, complete=seen.following))


def required_no_more_at_once(leader, agreed, asked, seen):
    """Nobody waits for a lost copy, which may still lead."""
    lost = seen.required & seen.lost
    return Require(copies=seen.required - lost) if lost else next_step(leader, agreed, asked, seen)


def unanswered_is_refused(leader, agreed, asked, seen):
    """What the log has not answered counts as not done."""
    return next_step(leader, agreed, None, seen)


MISTAKES = (agreed_at_once, incomplete, required_no_more_at_once, unanswered_is_refused)


@pytest.mark.parametrize("mistake", MISTAKES, ids=lambda mistake: mistake.__name__)
def test_mistakes_are_caught(mistake):
    way = lost_commits(mistake)
    assert way is not None and len(way) > 2


@pytest.mark.parametrize("changed", [frozenset(), frozenset("C")])
def test_settings_that_somebody_changed_are_put_right_first(changed):
    seen = Seen(required=changed, following=frozenset("BC"), complete=frozenset("BC"))
    assert next_step("A", frozenset("AB"), None, seen) == Require(copies=changed | {"B"})


def test_it_comes_to_rest():
    seen = Seen(required=frozenset("BC"), following=frozenset("BC"), complete=frozenset("BC"))
    assert next_step("A", frozenset("ABC"), None, seen) is None
