"""Where offline groups adopt their running services, and when they must not."""

from dataclasses import replace

import pytest

from clussvc.admin.checks.probes import find_adoption
from clussvc.groups.adoption import plan_adoption
from clussvc.model.resources.probes import Evidence
from tests.scenarios.test_planner import World
from tests.unit.groups.test_probing import MOUNTED, OFFLINE, SERVICE, Nodes

PROMOTED = replace(SERVICE, promoted=True)
RUNNING = {"DB": {2: SERVICE, 3: PROMOTED}, "IP": {3: SERVICE}, "SITE": {2: SERVICE}}


def imported(disabled=""):
    groups = {
        "APP": {"owner": "NODE1", "resources": {"SITE": {"agent": "Dummy"}}},
        "COPIES": {"parallel": 2, "at": ["NODE1", "NODE2"], "resources": {"DB": {"agent": "Stateful"}}},
        "MAIN": {"owner": "NODE1", "resources": {"LEAD": {"promotes": "DB", "scores": {}}, "IP": {"agent": "Dummy"}}},
    }
    nodes = dict.fromkeys(("NODE1", "NODE2", "NODE3"), "up")
    config = World({"given": {"nodes": nodes, "groups": groups}}).config
    return replace(
        config,
        groups={**config.groups, "APP": replace(config.groups["APP"], firm_dependencies=("MAIN",))},
        resources={key: replace(each, enabled=key != disabled, **OFFLINE) for key, each in config.resources.items()},
    )


def adoption(only=("APP", "COPIES", "MAIN"), disabled="", **changes):
    config = imported(disabled)
    answers = {node: {key: at[node] for key, at in (RUNNING | changes).items() if node in at} for node in config.nodes}
    return plan_adoption(config, [config.groups[each] for each in only], answers)


def test_groups_go_where_their_services_run_with_providers_first():
    found = adoption()
    assert ([], ["COPIES", "MAIN", "APP"]) == (found.problems, found.unprotected)
    assert [
        ({"COPIES#1": "NODE3"}, {"COPIES": None}, ["DB"]),
        ({}, {"MAIN": "NODE3"}, ["IP"]),
        ({}, {"APP": "NODE2"}, ["SITE"]),
    ] == [(each.moves, each.starts, each.resources) for each in found.groups]


def test_what_is_stopped_stays_stopped():
    found = adoption(DB={2: SERVICE}, IP={}, SITE={})
    assert ([], ["COPIES#1", "MAIN", "APP"]) == (found.problems, found.stopped)
    assert [{"COPIES#2": "NODE2"}] == [each.starts for each in found.groups]


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({"SITE": {1: SERVICE, 2: SERVICE}}, "APP has running services on NODE1, NODE2"),
        ({"DB": {2: PROMOTED, 3: PROMOTED}}, "MAIN has running services on NODE2, NODE3"),
        ({"DB": {2: SERVICE, 3: SERVICE}}, "LEAD finds no promoted replica on NODE3"),
        ({"IP": {}}, "IP is stopped on NODE3"),
        ({"IP": {3: MOUNTED}}, "cannot adopt"),
        ({"SITE": {1: replace(MOUNTED, evidence=Evidence.UNKNOWN)}}, "could not be probed on NODE1"),
        ({"SITE": dict.fromkeys((1, 2, 3), replace(MOUNTED, evidence=Evidence.SKIPPED))}, "probed on any node"),
        ({"disabled": "IP"}, "IP is running, but disabled"),
        ({"only": ["APP"]}, "APP needs MAIN"),
        ({"only": ["COPIES"]}, "COPIES needs MAIN"),
    ],
)
def test_anything_ambiguous_is_a_problem(changes, problem):
    (found,) = adoption(**changes).problems
    assert problem in found


def test_every_node_must_answer():
    found = find_adoption(Nodes(imported(), NODE2=PROMOTED, NODE3="it is unreachable"), [])
    assert not found.groups and "NODE3 was not probed" in found.problems[0]
