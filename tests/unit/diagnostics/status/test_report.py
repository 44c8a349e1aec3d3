"""Health reports in typical incidents."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.explain.placement import explain_group
from clussvc.diagnostics.explain.present import describe_group_problems
from clussvc.diagnostics.status.report import group_report
from clussvc.diagnostics.status.tolerance import tolerance
from clussvc.groups.reporting.explanations import Resilience
from clussvc.model.config import Config
from clussvc.model.facts.nodes.down import HeartbeatTimeout
from clussvc.model.facts.resources.details import RestartDue, StartFailed
from clussvc.model.ids import GroupId
from clussvc.model.problems import Health
from clussvc.model.resources.failures import IGNORED_FAILURE
from clussvc.model.states import MoveCause, NodePhase, ResourceState
from clussvc.model.view import PeerView
from clussvc.state.apply.handlers import handle
from clussvc.state.result import Accepted
from clussvc.state.updates import (
    AssignGroup,
    ClearFailures,
    GroupReleased,
    MoveGroup,
    NodeDown,
    OfflineGroup,
    SetResourceWarning,
)
from tests.unit.diagnostics.samples import ISOLATED, MEMBER, PORT_TAKEN, after, healthy, report, reported
from tests.unit.groups.samples import N1, N2, N3, NOW_MS, SITE, WEB, cluster, group, node, resource

FAILED, ONLINE, PENDING = ResourceState.FAILED, ResourceState.ONLINE, ResourceState.ONLINE_PENDING


def states(found: dict[str, Any]) -> dict[str, tuple[str, str]]:
    return {each["name"]: (each["observed"], each["health"]) for each in found["groups"]}


def codes(found: dict[str, Any]) -> list[str]:
    return [each["code"] for each in found["problems"]]


def failed_over() -> Config:
    """Return WEB after it has used up its restarts on NODE1 and was assigned to NODE3."""
    return after(
        healthy(),
        reported(N1, FAILED, StartFailed(failure="the script cannot be read"), 4),
        MoveGroup(group=WEB, to=N3, cause=MoveCause.RESOURCE_FAILURE, because="SITE failed"),
        GroupReleased(group=WEB, epoch=1, node=N1, because="SITE failed"),
        AssignGroup(group=WEB, epoch=1, to=N3, because="SITE failed"),
    )


def test_healthy_cluster() -> None:
    found = report(healthy())

    assert ("ok", "All 2 groups are online.", []) == (found["health"], found["headline"], found["problems"])
    assert ["ready", "Online", "ready"] == found["groups"][0]["places"]


def test_each_node_has_its_own_root_cause() -> None:
    config = after(failed_over(), reported(N3, PENDING, PORT_TAKEN, 2))
    found = report(config)

    assert "WEB has failed." == found["headline"]
    assert ("Failed", "failed") == states(found)["WEB"]
    assert [
        ("NODE3", "start", "port 80 is taken by nginx (pid 812)", 2),
        ("NODE1", "start", "the script cannot be read", 4),
    ] == [(each["node"], each["operation"], each["cause"], each["count"]) for each in found["problems"]]
    assert ["not ready", "ready", "Failed"] == next(e["places"] for e in found["groups"] if e["name"] == "WEB")


def test_a_failed_group_does_not_hide_a_lack_of_spare_votes() -> None:
    config = after(failed_over(), reported(N3, PENDING, PORT_TAKEN, 2))
    analysis = Resilience(safe=False, because=("Without NODE2, quorum is lost.",))

    found = tolerance(Assessment(config, MEMBER, NOW_MS), lambda: analysis)

    assert found == Resilience(safe=False, because=("WEB has already failed.", *analysis.because))


def test_first_start_after_a_failover_is_pending() -> None:
    assert ("Pending", "failed") == states(report(after(failed_over(), reported(N3, PENDING))))["WEB"]


def test_recovered_failure_degrades_until_it_expires_or_is_cleared() -> None:
    config = after(failed_over(), reported(N3, ONLINE), at_ms=NOW_MS + 5)

    assert ["resource-recovered"] == codes(report(config))
    assert ("Online", "degraded") == states(report(config))["WEB"]
    assert NOW_MS + 5 == report(config)["groups"][0]["since_ms"]
    assert "ok" == report(config, now_ms=NOW_MS + 900_000)["health"]
    assert "ok" == report(after(config, ClearFailures(group=WEB)))["health"]


def test_started_groups_are_listed_before_stopped_ones() -> None:
    """A screen shows only the first groups, and those that are set offline must not displace the others."""
    config = healthy()
    for stopped in config.groups.values():
        listed = [each["name"] for each in report(after(config, OfflineGroup(group=stopped.id)))["groups"]]
        assert [stopped.name] == listed[1:]


def test_group_that_is_set_offline_is_ok() -> None:
    found = report(after(failed_over(), OfflineGroup(group=WEB)))

    assert ("ok", "The only started group is online.") == (found["health"], found["headline"])


def test_node_without_quorum_knows_only_its_own_groups() -> None:
    found = report(healthy(), ISOLATED)

    assert {"WEB": ("Offline", "unknown"), "SQL": ("Unknown", "unknown")} == states(found)
    assert ("failed", "NODE1 has no quorum and runs no groups.") == (found["health"], found["headline"])


def test_node_without_quorum_says_why_each_other_node_is_missing() -> None:
    stop = NodeDown(node=N3, incarnation=1, voters_version=0, because="x", stopped=True)
    config, silent = after(healthy(), stop, at_ms=60_000), PeerView(silent_ms=9_000, lease_ms=0)
    found = report(config, replace(ISOLATED, peers={N2: silent, N3: silent}), 100_000)

    assert ["No Quorum", "Unknown", "Down"] == [each["state"] for each in found["nodes"]]
    assert found["problems"][0]["cause"].endswith(
        "NODE2 stopped answering at 1970-01-01 00:01:31 UTC; NODE3 was stopped at 1970-01-01 00:01:00 UTC"
    )
    assert "Start the service on NODE3" in found["problems"][0]["next_step"]
    started = replace(ISOLATED, peers={N3: PeerView(silent_ms=10, lease_ms=0, released=True)})
    assert "Unknown" == report(config, started)["nodes"][2]["state"]


@pytest.mark.parametrize(
    ("cleaning_up", "expected"), [(True, ResourceState.OFFLINE_PENDING), (False, ResourceState.OFFLINE)]
)
def test_resources_of_a_peer_are_offline_only_once_it_has_cleaned_up(
    cleaning_up: bool, expected: ResourceState
) -> None:
    owner = PeerView(silent_ms=10, lease_ms=400, released=True, cleaning_up=cleaning_up)
    found = Assessment(healthy(), replace(MEMBER, node=N2, peers={N1: owner}), NOW_MS)

    assert expected is found.config.resources[SITE].state
    assert Health.UNKNOWN is found.group_health(found.config.groups[WEB])


def test_majority_that_rests_on_the_last_lease_of_a_stopped_node() -> None:
    config = after(healthy(), NodeDown(node=N3, incarnation=1, voters_version=0, because="x", stopped=True))
    view = replace(MEMBER, quorum_lease_ms=4_200, peers={N3: PeerView(silent_ms=800, lease_ms=4_200)})

    assert "quorum-expires" not in [each["code"] for each in report(config, view)["problems"]]
    problem = report(config, replace(view, votes_held=2))["problems"][0]
    assert "NODE1 loses quorum within 4.2 s and then runs no groups" == problem["summary"]
    assert "Start the service on NODE3" in problem["next_step"]


def test_owner_that_has_not_returned_from_a_power_loss() -> None:
    config = replace(healthy(), outage_reported_ms=NOW_MS - 100)
    config = replace(config, resources={key: replace(each, since_ms=5) for key, each in config.resources.items()})
    view = replace(MEMBER, peers={N2: PeerView(silent_ms=None, lease_ms=0)})
    found = report(config, view)

    assert ["Up", "Unknown", "Up"] == [each["state"] for each in found["nodes"]]
    assert {"owner-unreachable": 0, "node-unreachable": 0} == {e["code"]: e["since_ms"] for e in found["problems"]}
    result = handle(
        config,
        NodeDown(node=N2, incarnation=1, voters_version=0, because=HeartbeatTimeout(node="NODE2", silent_ms=900)),
        NOW_MS,
    )
    assert isinstance(result, Accepted) and "may have been unreachable for longer" in result.records[0].message
    assert [0] == [each["since_ms"] for each in report(result.config, view)["problems"] if each["kind"] == "node"]


def test_owner_that_a_restarted_coordinator_has_not_declared_down() -> None:
    """A coordinator waits for nodes that it has never heard. The other members must not show their groups as online."""
    view = replace(MEMBER, coordinator=N3, peers={N3: PeerView(silent_ms=10, lease_ms=400)})
    silent = PeerView(silent_ms=9_000, lease_ms=0)

    heard_elsewhere = report(healthy(), replace(view, peers={**view.peers, N2: silent}))
    missing = report(healthy(), replace(view, peers={**view.peers, N2: replace(silent, missing=True)}))

    assert (("Online", "ok"), ("Unknown", "unknown")) == (states(heard_elsewhere)["SQL"], states(missing)["SQL"])


@pytest.mark.parametrize("phase", [NodePhase.MEMBER, NodePhase.STOPPING, NodePhase.RELEASING])
def test_resources_are_not_offline_as_soon_as_the_quorum_lease_ends(phase: NodePhase) -> None:
    found = Assessment(healthy(), replace(MEMBER, holds_quorum=False, phase=phase), NOW_MS)

    assert ResourceState.OFFLINE_PENDING is found.config.resources[SITE].state


def test_failure_in_maintenance_mode() -> None:
    warning = SetResourceWarning(resource=SITE, node=N1, key=IGNORED_FAILURE, text="the program exited")
    config = replace(after(healthy(), warning), holds={"group/WEB": NOW_MS + 60_000})
    found = group_report(Assessment(config, MEMBER, NOW_MS), config.groups[WEB])

    assert ("Failed", "failed", True) == (found["observed"], found["health"], found["maintenance"])
    assert ["failed-in-maintenance", "maintenance-mode"] == codes(found)
    assert ["failed"] == [each["health"] for each in found["resources"]]


@pytest.mark.parametrize(
    ("stopped", "code", "health"), [(False, "node-down", "failed"), (True, "node-stopped", "degraded")]
)
def test_node_that_is_down_degrades_the_cluster(stopped: bool, code: str, health: str) -> None:
    found = report(after(healthy(), NodeDown(node=N3, incarnation=1, voters_version=0, because="x", stopped=stopped)))

    assert ("degraded", "All 2 groups are online, but NODE3 is down.") == (found["health"], found["headline"])
    assert ([code], health, NOW_MS) == (codes(found), found["nodes"][2]["health"], found["problems"][0]["since_ms"])


def test_groups_of_a_node_that_cannot_be_fenced_are_unknown() -> None:
    config = healthy()
    found = report(replace(config, nodes={**config.nodes, N2: node(2, fence_failure="the device does not answer")}))

    assert {"WEB": ("Online", "ok"), "SQL": ("Unknown", "unknown")} == states(found)
    assert ["owner-unreachable", "fencing-failed"] == codes(found)


def test_group_without_a_possible_owner() -> None:
    site = resource("SITE", "WEB", 2, state=ResourceState.OFFLINE)
    found = report(cluster(node(1), node(2, up=False), node(3), group("WEB"), site))

    assert ("no-owner", "failed") == (found["problems"][0]["code"], found["problems"][0]["health"])
    assert "NODE2 is down" in found["problems"][0]["cause"]


@pytest.mark.parametrize(("second", "health"), [(ONLINE, "degraded"), (FAILED, "failed")])
def test_parallel_group_fails_only_with_its_last_instance(second: ResourceState, health: str) -> None:
    config = cluster(
        group("WEB", group_type="parallel"),
        resource("SITE", "WEB", state=ResourceState.OFFLINE),
        *(group(f"WEB#{n}", n, instance_of=WEB, instance=n) for n in (1, 2)),
        *(resource(f"SITE#{n}", f"WEB#{n}", instance_of=SITE, state=state) for n, state in ((1, FAILED), (2, second))),
    )
    found = group_report(Assessment(config, MEMBER, NOW_MS), config.groups[WEB])

    assert (health, health, "failed") == (
        found["health"],
        found["resources"][0]["health"],
        found["instances"][0]["health"],
    )
    state = "Partially Online" if second is ONLINE else "Failed"
    assert [state, state, "Failed"] == [one["observed"] for one in (found, *found["resources"], found["instances"][0])]


def test_an_instance_that_restarts_by_itself_is_not_online_and_needs_no_command() -> None:
    restarting = {"state": ResourceState.ONLINE_PENDING, "detail": RestartDue(failure="it hangs")}
    config = cluster(
        group("WEB", group_type="parallel"),
        resource("SITE", "WEB", state=ResourceState.OFFLINE),
        *(group(f"WEB#{n}", n, instance_of=WEB, instance=n) for n in (1, 2)),
        resource("SITE#1", "WEB#1", instance_of=SITE, **restarting),
        resource("SITE#2", "WEB#2", instance_of=SITE),
    )
    assessment = Assessment(config, MEMBER, NOW_MS)

    assert assessment.headline.startswith("WEB is only partly online, and SITE failed on NODE1")
    expected = "To find the cause: cluster resource logs SITE --node NODE1"
    assert assessment.problems[0].result == "SITE is being restarted."
    assert expected == assessment.problems[0].next_step


def test_empty_default_group_is_not_listed() -> None:
    config = replace(cluster(group("Cluster Group", 1), group("NEW", 1)), default_group=GroupId("Cluster Group"))

    assert ["NEW"] == list(states(report(config)))


def test_explanations_do_not_recommend_a_node_on_which_the_group_has_failed() -> None:
    config = failed_over()
    web = replace(config.groups[WEB], preferred_owners=(N1, N2, N3), move=None)
    config = replace(config, groups={**config.groups, WEB: web})

    failback = list(describe_group_problems(Assessment(config, MEMBER, NOW_MS), web))[-1]
    assert failback.startswith("WEB prefers NODE2, but ")
    assert "To fail back: cluster group move WEB NODE2" in failback
    first = explain_group(config, WEB, now_ms=NOW_MS).candidates[0]
    assert first.words.startswith("NODE1 may take it, but SITE has failed on NODE1 (the script cannot be read)")


def test_headline_does_not_count_a_group_with_a_stopped_resource_as_online() -> None:
    stopped = replace(resource("WORKER", "WEB"), state=ResourceState.OFFLINE, persistent_state=False)
    found = report(cluster(group("WEB", 1), resource("SITE", "WEB"), stopped, group("SQL", 2), resource("APP", "SQL")))

    assert states(found)["WEB"] == ("Partially Online", "ok")
    assert found["headline"] == "WEB is only partly online."
