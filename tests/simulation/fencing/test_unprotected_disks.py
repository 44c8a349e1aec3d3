"""A group with an unprotected disk waits for the fence, other groups do not, and an overlap lasts until cleared."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from clussvc.diagnostics.rules.sources import find_problems
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.model.ids import FenceDeviceId, GroupId, NodeId, ResourceId
from clussvc.model.problems import Health
from clussvc.model.resources.data.disk_protection import PROTECTED, PROTECTION_KEY
from clussvc.model.states import MoveCause
from clussvc.state import updates
from tests.simulation.components.administrator import create_disk_group, create_fence_device
from tests.simulation.test_invariants import sql
from tests.simulation.world import FenceAgent, World

N1, N2 = NodeId(1), NodeId(2)
DATA, DISK, SQL = GroupId("g-data"), ResourceId("data-disk"), GroupId("g-sql")


@pytest.fixture
def world() -> Iterator[World]:
    """Three nodes without fence devices. n1 has a group with a disk, and one without."""
    with World(nodes=3, seed=1) as world:
        world.form()
        for update in create_disk_group("data", N1):
            assert world.do(update) is None
        sql(world)
        world.run_until(lambda: world.online_on(DATA) == "n1")
        yield world


def add_device(world: World, *, works: bool = True) -> None:
    world.agents["pdu"] = FenceAgent(works=works)
    assert world.do(next(create_fence_device("pdu", N1)), on="n2") is None


def has_moved(world: World, group: GroupId) -> bool:
    return bool(world.running_on(group) - {"n1"})


def pause_owner(world: World) -> None:
    world.suspend("n1")
    world.run_until(lambda: has_moved(world, SQL), limit_ms=2_500)
    world.run_for(500)


def problems(world: World, name: str) -> dict[str, Health]:
    machine = world.node("n2")
    snapshot = Snapshot(config=machine.config, view=machine.core.view(machine.clock.now_ms), now_ms=0)
    return {problem.code: problem.health for problem in find_problems(snapshot) if problem.group == name}


def test_only_the_disk_waits_for_the_fence(world: World) -> None:
    add_device(world)
    assert {} == problems(world, "data")
    pause_owner(world)
    assert {"group-awaits-fence": Health.UNKNOWN} == problems(world, "data")

    world.run_until(lambda: has_moved(world, DATA), limit_ms=6_000)
    assert 1 == world.node("n1").power


@pytest.mark.parametrize("device", ["none", "broken", "deleted", "disabled"])
def test_without_a_fence_the_disk_waits_for_an_administrator(world: World, device: str) -> None:
    if device != "none":
        add_device(world, works=device != "broken")
    pause_owner(world)
    if device == "deleted":
        assert world.do(updates.DeleteFenceDevice(device=FenceDeviceId("pdu")), on="n2") is None
    if device == "disabled":
        disable = updates.SetFenceDeviceProperties(device=FenceDeviceId("pdu"), common={"Enabled": 0})
        assert world.do(disable, on="n2") is None
    world.run_for(8_000)
    assert {"group-awaits-fence": Health.FAILED} == problems(world, "data")

    world.crash("n1")
    assert world.do(updates.ConfirmNodeDown(node=N1), on="n2") is None
    world.run_until(lambda: has_moved(world, DATA), limit_ms=1_000)


def test_no_other_command_ends_the_wait(world: World) -> None:
    assert {"disk-unprotected": Health.DEGRADED} == problems(world, "data")
    pause_owner(world)
    for update in (
        updates.MoveGroup(group=DATA, to=N2, cause=MoveCause.ADMIN, because="a test"),
        updates.AssignGroup(group=DATA, epoch=world.config.groups[DATA].epoch, to=N2, because="a test"),
        updates.MoveResource(resource=DISK, group=SQL),
        updates.DeleteResource(resource=DISK),
        updates.EvictNode(node=N1),
    ):
        assert "awaits-fence" == world.do(update, on="n2").code
    world.do(updates.MoveGroup(group=DATA, to=None, cause=MoveCause.ADMIN, because="a test"), on="n2")
    world.run_for(2_000)

    assert not has_moved(world, DATA)


def test_a_device_that_is_created_later_ends_the_wait(world: World) -> None:
    pause_owner(world)
    add_device(world)

    world.run_until(lambda: has_moved(world, DATA), limit_ms=6_000)


def test_a_node_that_reports_its_release_needs_no_fence(world: World) -> None:
    quarantine = updates.SetClusterProperties(common={"QuarantineThreshold": 1})
    assert world.do(quarantine) is None
    pause_owner(world)
    world.resume("n1")

    world.run_until(lambda: has_moved(world, DATA), limit_ms=3_000)
    assert not world.config.nodes[N1].up


@pytest.mark.parametrize(
    "update",
    [
        updates.SetResourceProperties(resource=DISK, common={"FencingRequired": "0"}),
        updates.SetResourceWarning(resource=DISK, node=N1, key=PROTECTION_KEY, text=PROTECTED),
    ],
    ids=["consent", "reservation"],
)
def test_a_disk_that_is_protected_or_accepted_does_not_wait(world: World, update: updates.Update) -> None:
    assert world.do(update) is None
    assert {} == problems(world, "data")
    pause_owner(world)

    assert has_moved(world, DATA)


def test_the_protection_of_one_disk_says_nothing_about_another(world: World) -> None:
    assert world.do(updates.SetResourceWarning(resource=DISK, node=N1, key=PROTECTION_KEY, text=PROTECTED)) is None
    assert world.do(updates.SetResourceProperties(resource=DISK, private={"Disk": "/dev/other"})) is None
    pause_owner(world)

    assert not has_moved(world, DATA)


def test_an_overlap_degrades_its_group_until_it_is_cleared(world: World) -> None:
    pause_owner(world)
    world.resume("n1")
    world.run_until(lambda: "possible-overlap" in problems(world, "sql"), limit_ms=5_000)
    world.run_until(lambda: world.online_on(DATA) == "n1", limit_ms=2_000)
    assert "possible-overlap" not in problems(world, "data")

    assert world.do(updates.ClearFailures(group=SQL)) is None
    world.run_for(100)
    assert Health.DEGRADED == problems(world, "sql")["possible-overlap"], "a rollout must not clear it"
    assert world.do(updates.ClearFailures(group=SQL, overlaps=True), on="n2") is None
    assert "possible-overlap" not in problems(world, "sql")
