"""Explanations of group placement match the planner's decisions."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.diagnostics.explain.placement import explain_group
from clussvc.groups.reporting.explanations import Explanation
from clussvc.groups.reporting.what_if import ResourceFails, simulate
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import FailoverRequest, Move
from clussvc.model.states import MoveCause, ResourceState
from clussvc.model.view import NodeUptime
from clussvc.state.instances import with_instances
from clussvc.state.result import with_groups
from tests.unit.groups.samples import APP, N1, N3, NOW_MS, SQL, WEB, cluster, group, node, resource


def explained(config: Config) -> Explanation:
    return explain_group(config, SQL, now_ms=NOW_MS)


def test_owned_group_shows_owner_candidates_next_owner_and_policies() -> None:
    config = cluster(
        node(1),
        node(2),
        node(3),
        node(4, paused=True),
        group("SQL", 3, 3, 4, anti_affinity=("db",)),
        group("ERP", 1, anti_affinity=("db",)),
        group("MAIL", 2),
        resource("APP", "SQL"),
    )

    answer = explained(config)

    assert answer.owner == "NODE3 owns SQL."
    assert answer.because == "Reason at the time of its placement: it was put there."
    assert [(each.node, each.able, each.words) for each in answer.candidates] == [
        ("NODE3", True, "NODE3 owns it (preferred owner 1 of 2)"),
        ("NODE4", False, "NODE4 is paused (preferred owner 2 of 2)"),
        ("NODE1", True, "NODE1 can take it, but hosts ERP (anti-affinity)"),
        ("NODE2", True, "NODE2 can take it"),
    ]
    assert answer.next == (
        "If a resource exhausts its restarts, the group fails over to NODE2: NODE2 is the next node that can take"
        " it; NODE4 is paused; NODE1 hosts ERP, which has anti-affinity with SQL."
    )
    assert answer.policies == (
        "Failover: none of 10 failovers used in the last 6 h.",
        "Failback: off (AutoFailbackType is 0).",
        "Anti-affinity: avoids the nodes of ERP (NODE1) if possible.",
    )


def test_blocked_group_shows_the_planners_reason() -> None:
    config = cluster(
        node(1, up=False), group("SQL", 1, released=True, released_because="NODE1 went down: it is silent")
    )

    answer = explained(config)

    assert answer.owner == "SQL has no owner; its last owner was NODE1."
    assert answer.because == "Reason at the time of its release: NODE1 went down: it is silent."
    assert answer.next == "SQL is blocked, because no node can take it: NODE1 is down."


def test_unowned_group_shows_its_next_owner() -> None:
    answer = explained(cluster(group("SQL", None, 2)))

    assert answer.owner == "SQL has no owner."
    assert answer.next == (
        "SQL goes to NODE2: the group was created; NODE2 is the first preferred owner that can take it."
    )


def test_moving_group_shows_target_and_reason() -> None:
    moving = Move(to=N3, cause=MoveCause.ADMIN, because="ada moved it")

    assert explained(cluster(group("SQL", 1, move=moving))).owner == (
        "NODE1 owns SQL, which is moving to NODE3: ada moved it."
    )


def test_group_without_another_node_stays_after_a_failure() -> None:
    assert explained(cluster(node(1), group("SQL", 1))).next == (
        "If a resource exhausts its restarts, the group stays, because there is no other node."
    )


def test_reached_failover_threshold_matches_the_simulation() -> None:
    config = cluster(group("SQL", 1, failover_threshold=1, failovers=(NOW_MS,)), resource("APP", "SQL"))
    answer = explained(config)
    used = "1 of 1 failovers used in the last 6 h; the next one is allowed at 12:05"

    assert answer.next == f"If a resource exhausts its restarts, the group stays and retries it: {used}."
    assert answer.policies[0] == f"Failover: not allowed now; {used}."
    assert not simulate(config, ResourceFails(resource=APP), now_ms=NOW_MS).changes


def test_failover_beyond_the_threshold_is_allowed_after_a_long_delay() -> None:
    answer = explained(cluster(group("SQL", 1, failover_threshold=1, failovers=(NOW_MS - 3_000_000,))))

    assert answer.next.startswith(
        "If a resource exhausts its restarts and nothing else in the group is running, the group fails over to "
    )
    assert answer.policies[0] == "Failover: 1 of 1 failovers used in the last 6 h."


def test_threshold_zero_allows_no_failover() -> None:
    answer = explained(cluster(group("SQL", 1, failover_threshold=0)))

    assert answer.policies[0] == "Failover: not allowed now; FailoverThreshold is 0."


def test_halted_group_shows_its_retry_time() -> None:
    """Only earlier releases halt a group."""
    answer = explained(cluster(group("SQL", 1, halted=True, failover_threshold=1, failovers=(NOW_MS,))))

    assert answer.policies[1] == "SQL failed over too often and is kept offline; it will be retried at 12:05."


def test_pending_failover_request_is_shown() -> None:
    request = FailoverRequest(resource=APP, because="APP failed", at_ms=NOW_MS)

    assert "A failover was requested: APP failed." in explained(cluster(group("SQL", 1, failover=request))).policies
    waits = group("SQL", 1, failover=request, failovers=(NOW_MS - 600, NOW_MS - 500))
    assert "A failover was requested: APP failed; it is delayed for 2 s." in explained(cluster(waits)).policies


AFTER_DELAY = "when a more preferred owner has been up for 10 s (longer after repeated failures)"


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({}, "Failback: never, because the group has no preferred owners."),
        ({"preferred_owners": (N3,)}, f"Failback: {AFTER_DELAY}."),
        (
            {"preferred_owners": (N3,), "failback_delay_s": 0},
            "Failback: as soon as a more preferred owner comes up.",
        ),
        (
            {"preferred_owners": (N3,), "failback_window_start_h": 22, "failback_window_end_h": 6},
            f"Failback: between 22:00 and 06:00, {AFTER_DELAY}.",
        ),
        (
            {"preferred_owners": (N1, N3), "moved_by_hand": True},
            f"Failback: {AFTER_DELAY}.",
        ),
        (
            {"preferred_owners": (N3,), "moved_by_hand": True},
            f"Failback: {AFTER_DELAY}; suspended, because an administrator moved the group.",
        ),
    ],
    ids=["no list", "delay", "at once", "window", "by hand to the first owner", "by hand"],
)
def test_failback_policy_is_described(fields: dict[str, object], words: str) -> None:
    assert words in explained(cluster(group("SQL", 1, auto_failback=True, **fields))).policies


def test_failback_delay_shows_uptime_failures_and_remaining_time() -> None:
    config = cluster(group("SQL", 1, 3, auto_failback=True, homecoming=True))

    assert explain_group(config, SQL, now_ms=NOW_MS, uptimes={N3: NodeUptime(up_ms=9_900, losses=2)}).policies[-1] == (
        "NODE3 can take it again and is preferred to NODE1, but NODE3 has been up for only 9 s and has failed "
        "2 times recently; failback waits another 31 s."
    )


def test_closed_failback_window_shows_its_opening_hour() -> None:
    sql = group("SQL", 1, 3, auto_failback=True, homecoming=True, failback_window_start_h=22, failback_window_end_h=6)

    assert explained(cluster(sql)).policies[-1] == (
        "NODE3 can take it again and is preferred to NODE1, but failback waits until 22:00."
    )


def parallel(*owners: int | None, anti_affinity: tuple[str, ...] = ()) -> Config:
    """Return four nodes, of which NODE4 is paused, and the parallel group WEB with one instance per given owner."""
    config = cluster(
        *(node(number) for number in (1, 2, 3)),
        node(4, paused=True),
        group("WEB", group_type="parallel", max_instances=len(owners), anti_affinity=anti_affinity),
        resource("SITE", "WEB", state=ResourceState.OFFLINE),
    )
    config, _ = with_instances(config)
    placed = [
        replace(each, owner=NodeId(owner), epoch=1, released=False) if owner else each
        for each, owner in zip(config.instances_of(WEB), owners, strict=True)
    ]
    return with_groups(config, placed)


def test_parallel_group_shows_instances_spare_nodes_and_failover_counts() -> None:
    answer = explain_group(parallel(1, 3), WEB, now_ms=NOW_MS)

    assert answer.owner == "WEB has an instance on NODE1, NODE3."
    assert answer.because == "One instance per node: 4 possible owners, at most 2 (MaxInstances)."
    assert [(each.able, each.words) for each in answer.candidates] == [
        (True, "NODE1 has WEB#1"),
        (True, "NODE2 can take an instance"),
        (True, "NODE3 has WEB#2"),
        (False, "NODE4 is paused"),
    ]
    assert answer.next == "An instance that exhausts its restarts, or whose node fails, moves to a spare node: NODE2."
    assert answer.policies == (
        "On NODE1: none of 10 failovers used in the last 6 h.",
        "On NODE3: none of 10 failovers used in the last 6 h.",
        "Failback: off (AutoFailbackType is 0).",
    )


def test_instance_is_explained_like_a_group() -> None:
    """A node with another instance cannot take it. That instance is not listed under anti-affinity."""
    config = parallel(1, 3, anti_affinity=("web",))
    answer = explain_group(config, config.instances_of(WEB)[0].id, now_ms=NOW_MS)

    assert (False, "NODE3 already has an instance of WEB") in [(each.able, each.words) for each in answer.candidates]
    assert answer.next == (
        "If a resource exhausts its restarts, the group fails over to NODE2: NODE2 is the only other node that "
        "can take it; NODE3 already has an instance of WEB; NODE4 is paused."
    )
    assert not any("Anti-affinity" in each for each in answer.policies)


def test_parallel_group_without_a_spare_node_shows_the_waiting_instance() -> None:
    answer = explain_group(parallel(1, 2, 3, None), WEB, now_ms=NOW_MS)

    assert answer.owner == "WEB has 3 of its 4 instances placed, on NODE1, NODE2, NODE3."
    assert answer.next == (
        "There is no spare node: an instance that exhausts its restarts stays, and one whose node fails has to wait."
    )


def test_group_changing_to_or_from_parallel_is_explained() -> None:
    owned = cluster(group("WEB", 2, group_type="parallel"), resource("SITE", "WEB"))
    assert explain_group(owned, WEB, now_ms=NOW_MS).owner == (
        "NODE2 still owns WEB; its instances are created after it has stopped."
    )
    empty = cluster(group("WEB", group_type="parallel"))
    assert "has no resources" in explain_group(empty, WEB, now_ms=NOW_MS).owner
    running = parallel(1, 2)
    former = with_groups(running, [replace(running.groups[WEB], group_type="failover")])
    assert explain_group(former, WEB, now_ms=NOW_MS).because == (
        "WEB is changing to a failover group; its instances are stopped first."
    )
