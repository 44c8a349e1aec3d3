"""Releases on three real nodes with a stopped monitor, without any monitor or service, and with a slewed clock."""

from __future__ import annotations

import os
import signal
from pathlib import Path

import pytest

from clussvc.system.process.cgroups import is_frozen_process
from cluster_cli.lab.cluster import WORKER
from cluster_cli.lab.lab import VIP, eventually
from tests.adapters.resources.suspending import Counter, needs_freezer
from tests.cluster.test_suspension_faults import GROUP, WRITER, Scene
from tests.cluster.test_suspension_faults import scene as scene
from tests.lab.cluster import Cluster

pytestmark = [needs_freezer, pytest.mark.safety]


def test_the_service_releases_for_a_stopped_monitor(cluster: Cluster) -> None:
    owner = cluster.lab[1]
    for monitor in owner.monitors():
        os.kill(monitor, signal.SIGSTOP)
    owner.mute()
    eventually(lambda: any(VIP in cluster.lab[number].addresses() for number in (2, 3)), "another node takes over")

    assert (False, None) == (VIP in owner.addresses(), cluster.process(owner, WORKER))


def test_a_process_that_outlives_service_and_monitor_is_recorded_as_an_overlap(scene: Scene) -> None:
    cluster, owner, counter = scene.cluster, scene.owner, Counter(scene.directory)
    cluster.command("res", WRITER, "/priv", f"CommandLine={' '.join(counter.argv)}")
    cluster.command("group", GROUP, "/prop", "FailoverDelay=0")
    cluster.command("group", GROUP, f"/online:{owner.name}", "/wait:60")
    counter.wait_counting()
    cluster.query("events", on=owner)  # This waits until its database is up to date.
    owner.freeze_service()
    owner.kill_monitor()
    owner.kill_service()
    eventually(lambda: cluster.group(GROUP, on=cluster.lab[1]).node in ("NODE1", "NODE2"), "the group is reassigned")
    owner.start_service()

    scene.wait_history("group.overlap", f"{GROUP} may have run on {owner.name} and on another node for up to")


@pytest.mark.parametrize("slew_ppm", [-83_333, 83_333])
def test_a_node_whose_clocks_are_far_apart_restarts_in_place_suspends_and_resumes(scene: Scene, slew_ppm: int) -> None:
    """Every time that passes between the steady clock and CLOCK_BOOTTIME must be converted."""
    owner = scene.owner
    scene.restart_with(Path(__file__).with_name("slewed_clock.c"), SLEW_PPM=str(slew_ppm))
    try:
        scene.start()
        program = min(scene.programs(owner))
        assert "kept running" in scene.cluster.command("node", owner.name, "/restart")
        owner.freeze_service()
        eventually(lambda: is_frozen_process(program), "the deadman suspends the program")
        os.kill(owner.service(), signal.SIGCONT)

        scene.wait_history("group.resumed", GROUP)
        assert program in scene.programs(owner)
    finally:
        owner.thaw()
        scene.stop_service()
