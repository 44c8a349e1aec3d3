"""Scripted scenarios of suspension, FailoverDelay and overlaps. The invariant checker runs throughout."""

import re

import pytest

from clussvc.diagnostics.explain.placement import explain_group
from clussvc.groups.owner.overlaps import OverlapTracker
from clussvc.model.facts.groups.resuming import DeclaredDownInLease, ReleasedLate
from clussvc.model.monitor_messages import ResourceReported
from clussvc.model.states import ResourceState
from clussvc.state.apply import suspension
from clussvc.state.apply.entry import apply
from clussvc.state.result import Accepted
from clussvc.state.updates import (
    MoveResource,
    OfflineGroup,
    OnlineGroup,
    ReportOverlaps,
    ReportSuspensions,
    SetClusterProperties,
    SetGroupProperties,
    SetResourceProperties,
)
from tests.simulation.components import administrator as admin
from tests.simulation.components.monitors import SimMonitor
from tests.simulation.mutations.base import broken_by
from tests.simulation.test_node_health import move, online
from tests.simulation.world import World

pytestmark = pytest.mark.suite("unit")


def running_on_n1(world, **common):
    world.form()
    group = online(world, "n1")
    if common:
        assert world.do(SetGroupProperties(group=group, common=common)) is None
    world.run_for(1_000)
    return group


def starts(world):
    return world.checker.counts["starts"] - world.behaviour.data.resumes


def suspended(world, name="n1"):
    return sorted(each for monitor in world.node(name).monitors.values() for each in monitor.suspended)


def history(world):
    """Return the events that the reports of suspensions have added."""
    return [
        record
        for (_, before, _), (proposal, _, _) in zip(world.entries, world.entries[1:], strict=False)
        if isinstance(proposal.update, ReportSuspensions)
        for record in apply(before, proposal).records
    ]


def cut_off_n1(world, for_ms=2_000):
    world.partition({"n1"}, {"n2", "n3"})
    world.run_for(for_ms)


def heal(world, group):
    world.heal()
    world.settle()
    world.run_for(1_000)
    world.run_until(lambda: world.online_on(group) is not None)
    return world.online_on(group)


@pytest.mark.parametrize("for_ms", [600, 5_000])
def test_network_stall_restarts_nothing(for_ms):
    with World(nodes=3, log="raft") as world:
        group = running_on_n1(world)
        before = starts(world)

        world.partition({"n1"}, {"n2"}, {"n3"})
        world.run_for(for_ms)
        assert group in world.node("n1").core.view(world.node("n1").clock.now_ms).suspended
        # The owner returns last, when the others already have a majority again.
        cut_off_n1(world, 150 if for_ms > 1_000 else 0)

        assert (heal(world, group), starts(world)) == ("n1", before)
        (event,) = history(world)
        assert event.name == "group.resumed"
        assert "quorum was lost (n2 and n3 had been unreachable for" in event.message
        assert "stall" not in event.message


@pytest.mark.parametrize("log", ["raft", "disk-leases", "disk-reservations"])
def test_pause_of_all_machines_restarts_nothing(log):
    with World(nodes=3, log=log) as world:
        group = running_on_n1(world)
        before = starts(world)

        for name in ("n1", "n2", "n3"):
            world.suspend(name)
        world.run_for(5_000)
        for name in ("n3", "n2", "n1"):
            world.resume(name)
            world.run_for(1)
        world.run_for(3_000)

        assert (heal(world, group), starts(world), world.behaviour.data.resumes) == ("n1", before, 2)
        (event,) = history(world)
        assert re.search(r"for \d\.\d\d s, after a stall of (4\.9|5\.0)\d s, and has resumed", event.message)


def test_group_that_failed_over_is_terminated_on_its_former_owner():
    with World(nodes=3) as world:
        group = running_on_n1(world)
        cut_off_n1(world)
        assert suspended(world) == ["sql-app", "sql-disk"]

        assert heal(world, group) != "n1"
        assert (suspended(world), world.behaviour.data.resumes) == ([], 0)
        assert "then terminated, because it was assigned to n" in history(world)[0].message


def test_nothing_is_suspended_without_a_timeout():
    with World(nodes=3) as world:
        running_on_n1(world, SuspendTimeout=0)
        cut_off_n1(world)
        assert suspended(world) == []


def test_suspension_ends_after_its_timeout():
    with World(nodes=3) as world:
        running_on_n1(world, SuspendTimeout=3)
        cut_off_n1(world, 3_000)
        assert suspended(world)
        world.run_for(1_000)
        assert not suspended(world)


def test_only_the_group_with_a_delay_waits_for_its_owner():
    with World(nodes=3) as world:
        group = running_on_n1(world, FailoverDelay=5)
        other = world.make_group("web", {"app": []}, on="n1")
        world.run_until(lambda: world.online_on(other) == "n1")

        cut_off_n1(world, 5_000)
        assert world.online_on(other) in ("n2", "n3")
        assert "waits up to 5 s for n1" in explain_group(world.config, group, now_ms=0).next

        assert (heal(world, group), world.behaviour.data.resumes) == ("n1", 2)


def test_delay_ends_when_it_has_passed_or_by_a_move_and_does_not_follow_a_last_will():
    for ending, limit_ms in (("time", 7_000), ("move", 2_500), ("last will", 700)):
        with World(nodes=3) as world:
            group = running_on_n1(world, FailoverDelay=5)
            began_ms = world.now_ms
            if ending == "last will":
                world.crash_service("n1", noticed=True)
            else:
                world.crash("n1")
                world.run_for(2_000)
                assert world.running_on(group) == set()
            if ending == "move":
                assert world.do(move(world, group, "n3"), on="n2") is None
            world.run_until(lambda world=world, group=group: world.online_on(group) in ("n2", "n3"))
            assert world.now_ms - began_ms < limit_ms, ending


def test_no_group_waits_for_a_quarantined_owner():
    with World(nodes=3) as world:
        group = running_on_n1(world, FailoverDelay=20)
        assert world.do(SetClusterProperties(common={"QuarantineThreshold": 1})) is None

        cut_off_n1(world, 3_000)

        assert world.online_on(group) in ("n2", "n3")


@pytest.mark.parametrize(("failing", "resumes", "restarts"), [("sql-app", 1, 1), ("sql-disk", 0, 2)])
def test_a_resource_without_dependents_that_cannot_resume_restarts_alone(monkeypatch, failing, resumes, restarts):
    resume = SimMonitor._resume

    def refuse(monitor, command):
        if command.resource != failing:
            return resume(monitor, command)
        monitor._discard(failing)
        state = ResourceState.FAILED
        return monitor.send_report(
            ResourceReported(resource=failing, epoch=command.epoch, state=state, terminated=True)
        )

    monkeypatch.setattr(SimMonitor, "_resume", refuse)
    with World(nodes=3) as world:
        group = running_on_n1(world, FailoverDelay=20)
        before = starts(world)
        cut_off_n1(world)

        assert (heal(world, group), world.behaviour.data.resumes, starts(world) - before) == ("n1", resumes, restarts)
        assert [each.name for each in history(world)] == ["group.resumed" if resumes else "group.terminated"]


def test_automatic_delay_is_the_duration_of_the_last_start():
    with World(nodes=3) as world:
        world.behaviour.start_ms = (1_500, 1_500)
        group = running_on_n1(world, FailoverDelay="auto")
        assert world.config.groups[group].start_ms == pytest.approx(3_000, abs=50)

        cut_off_n1(world, 3_000)
        assert (heal(world, group), world.behaviour.data.resumes) == ("n1", 2)


def test_node_is_not_fenced_while_all_its_groups_wait():
    with World(nodes=3) as world:
        group = running_on_n1(world, FailoverDelay=5)
        for update in admin.create_fence_device("pdu", world.node("n1").id, 100):
            assert world.do(update) is None

        cut_off_n1(world, 4_000)
        assert (heal(world, group), world.node("n1").power) == ("n1", 0)

        cut_off_n1(world, 7_000)
        assert (world.node("n1").power, world.online_on(group) in ("n2", "n3")) == (1, True)


@pytest.mark.parametrize("change", ["offline and online", "property", "moved out and back"])
def test_change_during_a_suspension_restarts_the_group(change):
    with World(nodes=3) as world:
        group = running_on_n1(world, FailoverDelay=20)
        other = world.make_group("web", {"app": []}, on="n1")
        assert world.do(SetGroupProperties(group=other, common={"FailoverDelay": 20})) is None
        app = world.resource("sql app")
        cut_off_n1(world)

        for update in {
            "offline and online": (OfflineGroup(group=group), OnlineGroup(group=group)),
            "property": (SetResourceProperties(resource=app, private={"CommandLine": "false"}),),
            "moved out and back": (MoveResource(resource=app, group=other), MoveResource(resource=app, group=group)),
        }[change]:
            assert world.do(update, on="n2") is None

        assert heal(world, group) == "n1"
        assert [each.name for each in history(world) if each.object == "sql"] == ["group.terminated"]


def test_group_restarts_if_its_monitor_dies_during_the_suspension():
    with World(nodes=3) as world:
        group = running_on_n1(world, FailoverDelay=20)
        cut_off_n1(world)
        world.kill_monitor("n1")

        assert (heal(world, group), world.behaviour.data.resumes) == ("n1", 0)
        assert "the default monitor exited" in history(world)[0].message


def overlaps(world):
    updates = {proposal.request: proposal.update for proposal, _, _ in world.entries}
    return [each for update in updates.values() if isinstance(update, ReportOverlaps) for each in update.overlaps]


def pause(world, *names):
    for name in names:
        world.suspend(name)
    world.run_for(3_000)
    for name in names:
        world.resume(name)
    world.run_for(1_000)


def test_a_paused_owner_reports_an_overlap_only_if_the_group_was_reassigned():
    with World(nodes=3, log="raft") as world:
        group = running_on_n1(world)
        pause(world, "n1", "n2", "n3")
        assert (heal(world, group), overlaps(world)) == ("n1", [])

        pause(world, "n1")
        assert heal(world, group) != "n1"
        assert [each.record.node for each in world.status.events if each.record.name == "group.overlap"] == ["n1"]
        (overlap,) = overlaps(world)
        assert (group, ReleasedLate()) == (overlap.group, overlap.cause)
        assert 2_000 < overlap.duration_ms < 3_000


OVERLAP_MUTATIONS = {
    "no release is late": (OverlapTracker, "released", lambda *_: None),
    "every late release is an overlap": (OverlapTracker, "_was_reassigned", lambda *_: True),
    "overlaps are not reported": (OverlapTracker, "take", lambda tracker, config: []),
    "a report adds no event": (suspension, "report_overlaps", lambda config, _: Accepted(config=config, records=())),
}


@pytest.mark.parametrize("name", OVERLAP_MUTATIONS)
def test_the_overlap_mutation_is_caught(name):
    with broken_by(OVERLAP_MUTATIONS[name])(), pytest.raises(AssertionError):
        test_a_paused_owner_reports_an_overlap_only_if_the_group_was_reassigned()


def test_a_timely_release_is_no_overlap_even_if_the_service_learns_of_it_late():
    with World(nodes=3, log="raft") as world:
        group = running_on_n1(world)
        world.freeze("n1")
        world.run_for(3_000)
        world.thaw("n1")
        world.run_for(1_000)

        assert heal(world, group) != "n1"
        assert overlaps(world) == []


def test_a_node_that_was_declared_down_under_a_lease_reports_an_overlap_however_fast_it_releases():
    with World(nodes=3, log="raft") as world:
        group = running_on_n1(world)
        tracker = OverlapTracker(world.node("n1").id)
        tracker.expect(world.config.groups[group], [""], 100, DeclaredDownInLease())
        tracker.expect(world.config.groups[group], [""], 900, ReleasedLate())
        tracker.released("", 100)
        cut_off_n1(world)

        assert [(group, False)] == [(each.group, each.at_most) for each in tracker.take(world.config)]


def test_a_dead_monitor_whose_resources_are_harmless_causes_no_self_fencing(monkeypatch):
    with World(nodes=3, log="raft") as world:
        running_on_n1(world)
        power = world.node("n1").power
        monkeypatch.setattr(world, "_start_monitor", lambda machine, name: None)
        world.kill_monitor("n1", leaving=False)
        cut_off_n1(world)

        assert (True, power) == (world.node("n1").alive, world.node("n1").power)
