"""Scripted scenarios of late releases: which are recorded as possible overlaps, and which need self-fencing."""

from clussvc.global_update.updates import ReportOverlaps
from clussvc.groups.owner.overlaps import DECLARED_DOWN, LATE, OverlapTracker
from tests.simulation.test_suspension import cut_off_n1, heal, running_on_n1
from tests.simulation.world import World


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
    with World(nodes=3, log="raft", newest=True) as world:
        group = running_on_n1(world)
        pause(world, "n1", "n2", "n3")
        assert (heal(world, group), overlaps(world)) == ("n1", [])

        pause(world, "n1")
        assert heal(world, group) != "n1"
        (overlap,) = overlaps(world)
        assert (group, LATE) == (overlap.group, overlap.cause)
        assert 2_000 < overlap.duration_ms < 3_000


def test_a_timely_release_is_no_overlap_even_if_the_service_learns_of_it_late():
    with World(nodes=3, log="raft", newest=True) as world:
        group = running_on_n1(world)
        world.freeze("n1")
        world.run_for(3_000)
        world.thaw("n1")
        world.run_for(1_000)

        assert heal(world, group) != "n1"
        assert overlaps(world) == []


def test_a_node_that_was_declared_down_under_a_lease_reports_an_overlap_however_fast_it_releases():
    with World(nodes=3, log="raft", newest=True) as world:
        group = running_on_n1(world)
        tracker = OverlapTracker(world.node("n1").id)
        tracker.expect(world.config.groups[group], [""], 100, DECLARED_DOWN)
        tracker.expect(world.config.groups[group], [""], 900, LATE)
        tracker.released("", 100)
        cut_off_n1(world)

        assert [(group, False)] == [(each.group, each.at_most) for each in tracker.take(world.config)]


def test_a_dead_monitor_whose_resources_are_harmless_causes_no_self_fencing(monkeypatch):
    with World(nodes=3, log="raft", newest=True) as world:
        running_on_n1(world)
        power = world.node("n1").power
        monkeypatch.setattr(world, "_start_monitor", lambda machine, name: None)
        world.kill_monitor("n1", leaving=False)
        cut_off_n1(world)

        assert (True, power) == (world.node("n1").alive, world.node("n1").power)
