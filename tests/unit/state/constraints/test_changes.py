"""What ``apply`` accepts and refuses about dependencies, limits, conditions and disabled resources."""

from dataclasses import replace

import pytest

from clussvc.model.config import Config
from clussvc.state import updates
from clussvc.state.apply.entry import apply
from clussvc.state.constraints.conditions import unmet_condition
from clussvc.state.constraints.dependencies import CHAIN_LENGTH_MAX, dependents
from clussvc.system import codec
from tests.scenarios.test_constraints import World

OFFLINE = {"owner": "NODE1", "wanted": False}


@pytest.fixture
def world():
    groups = {"DB": OFFLINE, "APP": OFFLINE, "WEB": OFFLINE, "DNS": {"parallel": 0}}
    return World(2, groups, {"APP": {"FirmDependencies": " db"}, "WEB": {"SoftLocalDependencies": "APP"}})


def refusal(world, update):
    applied = apply(world.config, updates.Proposal(request="refused", proposer=1, at_ms=1, update=update))
    assert (applied.config.groups, applied.config.nodes) == (world.config.groups, world.config.nodes)
    return applied.refusal.message


@pytest.mark.parametrize(
    ("name", "values", "text"),
    [
        ("DB", {"SoftDependencies": "WEB"}, "cycle: DB -> WEB -> APP -> DB"),
        ("DB", {"FirmDependencies": "db"}, "names the group itself"),
        ("DB", {"FirmLocalDependencies": "DNS#1"}, "name its parallel group DNS"),
        ("DB", {"FailoverFollows": "ERS"}, "there is no group 'ERS'"),
        ("DB", {"Uses": "memory=16GB"}, "whole numbers without units"),
        ("DB", {"Uses": "slots=-1"}, "is not NAME=NUMBER"),
        ("NODE1", {"Limits": ["cpu=1", "CPU=2"]}, "CPU is given twice"),
        ("DB", {"NodeConditions": "site==a"}, "is not a condition"),
        ("DB", {"NodeConditions": "!site=a"}, "is not a condition"),
        ("DB", {"NodeConditions": "pingd>many"}, "needs a number"),
    ],
)
def test_bad_value_is_refused(world, name, values, text):
    assert text in refusal(world, world.setting(name, values))


def test_two_chains_cannot_be_joined_beyond_the_limit():
    names = [f"G{n}" for n in range(CHAIN_LENGTH_MAX + 1)]
    links = {name: {"FirmDependencies": names[n - 1]} for n, name in enumerate(names) if n not in (0, 20)}
    world = World(1, dict.fromkeys(names, OFFLINE), links)

    assert "chain of more than" in refusal(world, world.setting("G20", {"FirmDependencies": "G19"}))
    world.do(world.setting("G20", {"FirmDependencies": "G18"}))


def test_renamed_provider_keeps_its_dependents_and_cannot_be_deleted(world):
    world.do(world.setting("DNS", {"FirmDependencies": "DB", "FailoverFollows": "DB"}))
    world.do(updates.Rename(kind="group", id="DB", name="SQL"))
    world.do(updates.DeleteResource(resource="db"))

    reloaded = codec.from_plain(Config, codec.to_plain(world.config))
    for config in (world.config, reloaded):
        assert [each.name for each, _ in dependents(config, config.groups["DB"])] == ["APP", "DNS", "DNS#1", "DNS#2"]
    text = refusal(world, updates.DeleteGroup(group="DB"))
    assert "FirmDependencies of APP, FirmDependencies of DNS, FailoverFollows of DNS" in text


def test_outdated_permission_to_start_is_refused(world):
    for name in ("DB", "WEB"):
        world.do(world.setting(name, {"StrictAntiAffinity": "one"}))
    for name in ("APP", "WEB"):
        world.do(updates.OnlineGroup(group=name))
    world.do(updates.AllowStart(group="DB", epoch=1))

    assert "DB, which is not online yet" in refusal(world, updates.AllowStart(group="APP", epoch=1))
    assert "strict anti-affinity" in refusal(world, updates.AllowStart(group="WEB", epoch=1))
    assert "does not wait" in refusal(world, updates.AllowStart(group="WEB", epoch=0))


def test_disabled_resource_and_its_dependents_stay_offline():
    world = World(1, {"NFS": {"owner": "NODE1", "resources": {"ip": {}, "disk": {}, "share": {"needs": ["disk"]}}}})

    world.happen("disk gets Enabled 0")
    world.happen("NFS is started")

    assert [each.name for each in world.config.resources.values() if each.persistent_state] == ["ip"]
    assert "'disk' is disabled" in refusal(world, updates.OnlineResource(resource="share"))
    assert "'disk' is disabled" in refusal(world, world.setting("disk", {"PersistentState": 1}))


def test_dependent_in_maintenance_mode_stops_only_when_that_ends():
    world = World(1, {"DB": "NODE1", "APP": "NODE1"}, {"APP": {"FirmDependencies": "DB"}})
    world.config = replace(world.config, holds={"group/APP": world.now_ms + 60_000})

    world.happen("DB is wanted offline")
    world.settle()
    assert world.running() == {"APP": "NODE1"}
    world.happen("2 minutes pass")
    world.settle()
    assert world.running() == {}


@pytest.mark.parametrize(
    ("holds", "fails"),
    [
        ("site", "!site"),
        ("!rack", "rack"),
        ("site = north", "site=south"),
        ("rack!=1", "site!=North"),
        ("pingd>9", "pingd<9"),
        ("pingd<=10", "rack<=10"),
        ("pingd>=-INFINITY", "site>=0"),
    ],
)
def test_conditions(world, holds, fails):
    node = replace(
        world.config.nodes[1], attributes={"site": "North", "pingd": "0"}, transient_attributes={"pingd": "10"}
    )

    assert unmet_condition(replace(world.config.groups["DB"], node_conditions=(holds,)), node) is None
    assert fails in unmet_condition(replace(world.config.groups["DB"], node_conditions=(holds, fails)), node)
