"""Alternative ("or") dependencies, with a resource that needs a disk and either of two addresses."""

import random

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.resources.dependency_expression import format_expression, parse_expression
from clussvc.model.states import ResourceState
from tests.unit.groups.owner.test_sequencer import Bench, one


@pytest.fixture
def bench():
    app = one("app", "disk", "a", "b", alternatives=(("a",), ("b",)))
    made = Bench(one("disk"), one("a"), one("b"), app, one("top", "app"))
    made.step()
    assert made.online("disk", "a") == []
    return made


def test_resource_starts_without_a_failed_alternative(bench):
    assert bench.fails("b") == ["terminate b", "online app"]


def test_resource_runs_until_the_last_alternative_fails(bench):
    assert bench.online("b", "app", "top") == ["online app", "online top"]
    assert bench.fails("a") + bench.offline("a") == ["terminate a", "online a"]
    assert bench.fails("b") + bench.offline("top", "app") == ["terminate top", "terminate app", "terminate b"]
    assert bench.online("a") == ["online app"]


def test_provider_without_an_alternative_is_required(bench):
    bench.online("b", "app", "top")
    assert bench.fails("disk") == ["terminate top"]


@pytest.mark.parametrize("seed", range(100))
def test_running_resource_always_has_a_provider_and_the_group_is_released(bench, seed):
    chance, under_way = random.Random(seed), {"b": "online"}
    for turn in range(100):
        bench.now_ms += 20_000
        name = chance.choice(["a", "b"])
        if turn == 70:
            bench.move()
        if under_way and (turn >= 70 or chance.random() < 0.7):
            name = chance.choice(sorted(under_way))
            commands = (bench.online if under_way.pop(name) == "online" else bench.offline)(name)
        elif name not in under_way and chance.random() < 0.5:
            commands = bench.fails(name)
        else:
            bench.change(name, persistent_state=chance.random() < 0.7)
            commands = bench.step()
        for verb, name in map(str.split, commands):
            under_way[name] = verb
            if (verb, name) in (("online", "app"), ("offline", "a"), ("offline", "b")):
                assert bench.sequencer.locals["app"].stopped or ResourceState.ONLINE in map(bench.state, "ab")
    assert bench.released()


def test_dependency_expressions_round_trip():
    sets = parse_expression("[Disk [Q:]]]AND([a or b] or [c])")
    assert sets == [("Disk [Q:]", "a or b"), ("Disk [Q:]", "c")] == parse_expression(format_expression(sets))
    assert parse_expression(" ") == []


@pytest.mark.parametrize(
    "text", ["A", "[A] or", "[A] [B]", "([A]", "[", "(" * 5000, "([A] or [B]) and " * 99 + "[C]"], ids=len
)
def test_invalid_dependency_expression_is_refused(text):
    with pytest.raises(ClusterError, match="Write it like"):
        parse_expression(text)
