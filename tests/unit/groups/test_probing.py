"""Which changes cause a resource probe, and which probe results refuse a start."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.admin.checks.probes import start_refusal
from clussvc.groups.probing import conflicts, is_exclusive, probe_for, with_alternatives
from clussvc.model.config import Config
from clussvc.model.resources.probes import Activity, Evidence
from clussvc.model.states import ResourceState
from clussvc.state import updates
from clussvc.system import codec
from tests.scenarios.test_planner import World
from tests.unit.groups.samples import cluster, group, resource

OFFLINE = {"state": ResourceState.OFFLINE, "persistent_state": False}
IDLE = cluster(group("SQL", 1, persistent_state=False), resource("APP", "SQL", **OFFLINE))
ONLINE = updates.OnlineGroup(group="SQL")
MOUNTED = Activity(text="it is mounted")
SERVICE = Activity(text="it runs", replaceable=True)
HEALTHY = replace(SERVICE, evidence=Evidence.REPORTED)
BUSY = replace(MOUNTED, evidence=Evidence.CLAIMED)


class Nodes:
    """A cluster in which each node gives the same result for all resources. A string is the reason for no answer."""

    def __init__(self, config: Config, **answers: Activity | str) -> None:
        self._config, self._answers = config, answers
        self.probed: list[str] = []

    def config(self) -> Config:
        return self._config

    def node_id(self) -> int:
        return 1

    def inquire(self, question: dict, nodes: list[str]) -> dict:
        self.probed += [each["name"] for each in question["probes"]]
        found = {}
        for node in nodes:
            answer = self._answers.get(node)
            active = {each["resource"]: codec.to_plain(answer) for each in question["probes"] if answer}
            found[node] = {"silent": answer} if isinstance(answer, str) else {"active": active}
        return found


@pytest.mark.parametrize(
    ("answers", "refused", "warned"),
    [
        ({}, "", ""),
        ({"NODE2": MOUNTED}, "'APP' is already active on NODE2, outside the cluster: it is mounted.", ""),
        ({"NODE1": MOUNTED}, "already active on NODE1", ""),
        ({"NODE2": SERVICE}, "cluster group start SQL --on NODE2", ""),
        ({"NODE1": SERVICE}, "", "The cluster stops it first"),
        ({"NODE1": SERVICE, "NODE3": SERVICE}, "already active on NODE3", ""),
        ({"NODE2": BUSY}, "already active on NODE2", ""),
        (dict.fromkeys(("NODE1", "NODE2", "NODE3"), BUSY), "is already active on NODE1, NODE2, NODE3", ""),
        ({"NODE2": HEALTHY}, "already active on NODE2", ""),
        ({"NODE2": HEALTHY, "NODE3": HEALTHY}, "", "may already be active on NODE2, NODE3"),
        ({"NODE2": replace(MOUNTED, evidence=Evidence.SIMILAR)}, "", "may already be active on NODE2"),
        ({"NODE2": replace(MOUNTED, evidence=Evidence.UNKNOWN)}, "", "could not be probed on NODE2"),
        ({"NODE2": replace(MOUNTED, evidence=Evidence.SKIPPED)}, "", ""),
        ({"NODE3": "it is not heard"}, "", "NODE3 was not probed for running services: it is not heard."),
    ],
)
def test_probe_results_refuse_or_warn(answers: dict, refused: str, warned: str) -> None:
    remarks: list[str] = []
    refusal = start_refusal(Nodes(IDLE, **answers), ONLINE, remarks)

    assert (bool(refused), bool(warned)) == (refusal is not None, bool(remarks))
    assert refused in (refusal.message if refusal else "")
    assert warned in " ".join(remarks)


def test_adoption_needs_the_group_on_that_node() -> None:
    groups = {"SQL": {"owner": "NODE1", "resources": {"APP": {"agent": "Dummy"}}}}
    config = World({"given": {"nodes": {"NODE1": "up", "NODE2": "up"}, "groups": groups}}).config
    adopts = replace(config.resources["APP"], private={"Agent": "Dummy", "AdoptRunning": 1}, **OFFLINE)
    nodes, remarks = Nodes(replace(config, resources={"APP": adopts}), NODE2=SERVICE), []

    assert start_refusal(nodes, ONLINE, remarks).code == "already-active"
    assert start_refusal(nodes, updates.OnlineGroup(group="SQL", to=2), remarks) is None
    assert "The cluster takes it over" in remarks[0]


def test_no_start_is_advised_that_would_also_be_refused() -> None:
    for other in ("NODE1", "NODE3"):
        assert "group start" not in start_refusal(Nodes(IDLE, NODE2=SERVICE, **{other: SERVICE}), ONLINE, []).message

    config = cluster(group("SQL", 1), resource("APP", "SQL", **OFFLINE), resource("DISK", "SQL", **OFFLINE))
    found = list(conflicts(config, config.resources.values(), {2: {"APP": SERVICE, "DISK": MOUNTED}}))
    assert [False, False] == ["group start" in each.remedy for each in with_alternatives(config, found)]


def test_only_possible_owners_count() -> None:
    config = cluster(group("SQL", 1), resource("APP", "SQL", 1, 3, **OFFLINE))
    assert start_refusal(Nodes(config, NODE2=MOUNTED), ONLINE, []) is None


NEW = updates.CreateResource(
    resource="NEW", name="NEW", type="Generic Application", group="SQL", private={"CommandLine": "true"}
)
WANTED = {"PersistentState": 1}


@pytest.mark.parametrize(
    ("update", "probed"),
    [
        (updates.OnlineResource(resource="APP"), ["APP"]),
        (updates.SetResourceProperties(resource="APP", common=WANTED), ["APP"]),
        (updates.SetResourceProperties(resource="APP", common={"PersistentState": 0}), []),
        (replace(NEW, common=WANTED), ["NEW"]),
        (NEW, []),
        (updates.Batch(updates=(NEW, ONLINE)), ["APP", "NEW"]),
        (updates.OfflineGroup(group="SQL"), []),
    ],
)
def test_every_change_that_starts_something_is_probed(update: updates.Update, probed: list[str]) -> None:
    nodes = Nodes(IDLE)
    start_refusal(nodes, update, [])
    assert sorted(nodes.probed) == probed


def test_a_dependent_that_waits_is_probed_and_a_running_resource_is_not() -> None:
    waiting = resource("SITE", "SQL", state=ResourceState.OFFLINE, depends_on=("APP",))
    nodes = Nodes(cluster(group("SQL", 1), resource("APP", "SQL", **OFFLINE), waiting, resource("RUNS", "SQL")))
    start_refusal(nodes, updates.OnlineResource(resource="APP"), [])
    assert sorted(nodes.probed) == ["APP", "SITE"]


def test_of_unlimited_parallel_groups_only_promotable_resources_are_probed() -> None:
    everywhere = {"parallel": 0, "at": ["NODE1", "NODE2"]}
    groups = {
        "COPIES": {**everywhere, "resources": {"DB": {"agent": "Stateful"}}},
        "FARM": {**everywhere, "resources": {"SITE": {"agent": "Dummy"}}},
        "MAIN": {"owner": "NODE1", "resources": {"LEAD": {"promotes": "DB", "scores": {}}}},
    }
    config = World({"given": {"nodes": {"NODE1": "up", "NODE2": "up"}, "groups": groups}}).config

    assert probe_for(config, config.resources["DB"], 1).copies == 2
    assert [True, False] == [is_exclusive(config, config.resources[each]) for each in ("DB", "SITE")]


@pytest.mark.parametrize(
    ("limit", "running", "refused"), [(1, "NODE3", True), (1, "NODE1", False), (3, "NODE3", False)]
)
def test_a_start_must_not_exceed_max_instances(limit: int, running: str, refused: bool) -> None:
    names = ["NODE1", "NODE2", "NODE3"]
    groups = {"FARM": {"parallel": limit, "at": names[:limit], "resources": {"SITE": {"agent": "Dummy"}}}}
    config = World({"given": {"nodes": dict.fromkeys(names, "up"), "groups": groups}}).config
    config = replace(config, resources={key: replace(each, **OFFLINE) for key, each in config.resources.items()})

    assert refused == bool(start_refusal(Nodes(config, **{running: SERVICE}), updates.OnlineGroup(group="FARM"), []))
