"""A resource that needs a disk, and one of two addresses."""

import random

import pytest

from clussvc.model.alternatives import read_expression, written
from clussvc.model.errors import ClusterError
from clussvc.model.states import ResourceState
from tests.unit.groups.test_machine import Bench, one


@pytest.fixture
def bench():
    app = one("app", "disk", "a", "b", alternatives=(("a",), ("b",)))
    made = Bench(one("disk"), one("a"), one("b"), app, one("top", "app"))
    made.step()
    assert made.online("disk", "a") == []
    return made


def test_it_begins_without_one_that_fails(bench):
    assert bench.fails("b") == ["terminate b", "online app"]


def test_it_runs_on_until_the_last_one_is_lost(bench):
    assert bench.online("b", "app", "top") == ["online app", "online top"]
    assert bench.fails("a") + bench.offline("a") == ["terminate a", "online a"]
    assert bench.fails("b") + bench.offline("top", "app") == ["terminate top", "terminate app", "terminate b"]
    assert bench.online("a") == ["online app"]


def test_what_has_no_alternative_is_needed(bench):
    bench.online("b", "app", "top")
    assert bench.fails("disk") == ["terminate top"]


@pytest.mark.parametrize("seed", range(100))
def test_nothing_is_taken_from_under_it_and_the_group_always_gets_away(bench, seed):
    chance, under_way = random.Random(seed), {"b": "online"}
    for turn in range(100):
        bench.now_ms += 20_000
        name = chance.choice(["a", "b"])
        if turn == 70:
            bench.move()
        if under_way and (turn >= 70 or chance.random() < 0.7):
            name = chance.choice(sorted(under_way))
            told = (bench.online if under_way.pop(name) == "online" else bench.offline)(name)
        elif name not in under_way and chance.random() < 0.5:
            told = bench.fails(name)
        else:
            bench.change(name, persistent_state=chance.random() < 0.7)
            told = bench.step()
        for verb, name in map(str.split, told):
            under_way[name] = verb
            if (verb, name) in (("online", "app"), ("offline", "a"), ("offline", "b")):
                assert bench.machine.locals["app"].stopped or ResourceState.ONLINE in map(bench.state, "ab")
    assert bench.released()


def test_expressions():
    sets = read_expression("[Disk [Q:]]]AND([a or b] or [c])")
    assert sets == [("Disk [Q:]", "a or b"), ("Disk [Q:]", "c")] == read_expression(written(sets))
    assert read_expression(" ") == []


@pytest.mark.parametrize(
    "text", ["A", "[A] or", "[A] [B]", "([A]", "[", "(" * 5000, "([A] or [B]) and " * 99 + "[C]"], ids=len
)
def test_what_is_none(text):
    with pytest.raises(ClusterError, match="write them like"):
        read_expression(text)
