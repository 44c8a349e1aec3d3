"""Process failures: crashes and hangs of a server, a resource monitor, the service, and all machines."""

from __future__ import annotations

import os
import signal
import sys
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from clussvc.plugin.monitor_link.connection import LOG_NAME
from cluster_cli.lab.cluster import GROUP, WEB_SERVER, WORKER
from cluster_cli.lab.lab import VIP, Node, eventually
from tests.cluster.timing import LONG_LEASE, restore_timing
from tests.lab.cluster import Cluster

pytestmark = pytest.mark.suite("services")


@pytest.mark.parametrize("program", [WEB_SERVER, WORKER])
def test_a_process_that_dies_is_restarted_in_place(cluster: Cluster, program: Path) -> None:
    """The group does not move."""
    first = cluster.lab[1]
    before = cluster.process(first, program)
    assert before is not None
    os.kill(before, signal.SIGKILL)

    eventually(lambda: cluster.process(first, program) not in (None, before), "the process runs again")
    cluster.wait_group(first.name, on=cluster.lab[2])
    assert "Online" in cluster.command("res", on=cluster.lab[2])


def test_an_address_that_fails_restarts_what_depends_on_it(cluster: Cluster) -> None:
    """All direct and indirect dependents are stopped first, and restarted after the address."""
    first = cluster.lab[1]
    server, worker = cluster.process(first, WEB_SERVER), cluster.process(first, WORKER)
    cluster.command("res", "WEB IP", "/fail")

    eventually(lambda: cluster.process(first, WORKER) not in (None, worker), "the application runs again")
    assert cluster.process(first, WEB_SERVER) != server
    assert VIP in first.addresses()
    cluster.wait_group(first.name, on=cluster.lab[2])


def test_a_monitor_that_dies_is_replaced(cluster: Cluster) -> None:
    """Its resources are terminated and brought online again on the same node."""
    first = cluster.lab[1]
    monitor, worker = first.monitors(), cluster.process(first, WORKER)
    first.kill_monitor()

    eventually(lambda: first.monitors() and first.monitors() != monitor, "there is another monitor")
    eventually(lambda: cluster.process(first, WORKER) not in (None, worker), "the application runs again")
    cluster.wait_group(first.name, on=cluster.lab[2])


def test_a_monitor_that_hangs_is_replaced(cluster: Cluster) -> None:
    """An unresponsive monitor is treated as dead."""
    first = cluster.lab[1]
    (monitor,) = first.monitors()
    os.kill(monitor, signal.SIGSTOP)

    eventually(lambda: first.monitors() not in ([], [monitor]), "there is another monitor")
    cluster.owner(on=cluster.lab[2])
    cluster.wait_all_up()


def test_a_group_leaves_a_monitor_that_cannot_start(cluster: Cluster) -> None:
    """No monitor starts while its log cannot be opened. The node rejoins after the repair."""
    first, second, _ = cluster.lab.nodes
    (monitor,) = first.monitors()
    arguments = Path(f"/proc/{monitor}/cmdline").read_text().split("\0")
    log = Path(arguments[arguments.index("--run-folder") + 1], LOG_NAME)
    assert log.samefile(f"/proc/{monitor}/root{log}")
    log.unlink()
    log.mkdir()
    try:
        first.kill_monitor()
        eventually(lambda: any(VIP in node.addresses() for node in cluster.lab.nodes[1:]), "another node takes over")
        assert (False, None) == (VIP in first.addresses(), cluster.process(first, WORKER))
        assert cluster.owner(on=second) is not first
    finally:
        log.rmdir()
    cluster.wait_all_up()


def test_a_service_that_dies_takes_its_resources_with_it(cluster: Cluster) -> None:
    """The monitor terminates everything and exits, another node takes over, and a restarted service rejoins."""
    first, second, _ = cluster.lab.nodes
    first.kill_service()
    cluster.wait_group(second.name, on=second)
    assert [] == cluster.group_footprint(first)
    # The monitor sends a last will, but on a busy host the heartbeat timeout may come first.
    events = cluster.command("events", "/limit:40", on=second)
    output = f"the service on {first.name} exited, and its resource monitors have terminated all resources"
    assert output in events or f"no heartbeat from {first.name}" in events
    eventually(lambda: not first.monitors(), "the monitor ends")

    first.wait_service_exit()
    first.start_service()
    cluster.wait_all_up()
    cluster.wait_group(first.name, on=second)


def test_the_state_outlives_the_crash_of_all_machines(cluster: Cluster) -> None:
    """After a power failure right after an acknowledged change, the change is kept and the group starts by itself."""
    cluster.command("group", GROUP, "/prop", "FailoverThreshold=7", "Description=survives", on=cluster.lab[2])
    before = configuration(cluster, on=cluster.lab[2])
    for node in cluster.lab.nodes:
        node.crash()
    for node in cluster.lab.nodes:
        node.boot()
        node.start_service()
    cluster.wait_all_up()
    cluster.owner(on=cluster.lab[1])

    assert before == configuration(cluster, on=cluster.lab[1])
    assert "survives" in cluster.command("group", GROUP, "/prop")
    cluster.command("group", GROUP, "/prop:FailoverThreshold,Description", "/usedefault")


def test_a_second_service_on_the_same_data_is_refused(cluster: Cluster) -> None:
    """The second service reports the reason, and the first keeps running."""
    first = cluster.lab[1]
    running = first.service()
    completed = first.run(sys.executable, "-m", "clussvc.service.main", "run", "--config", str(first.config))

    assert completed.returncode == 1
    assert "is already running" in completed.stderr
    assert running == first.service()
    cluster.wait_group(first.name, on=first)


def configuration(cluster: Cluster, *, on: Node) -> list[Any]:
    """Return all properties of all objects."""
    return [cluster.query(kind, what, on=on) for kind in ("node", "group", "res") for what in ("/prop", "/priv")]


def shows(cluster: Cluster, node: Node, profile: str) -> bool:
    """Return whether a node reports this timing profile."""
    return profile in cluster.command("/prop", on=node)


def test_the_timing_profile_is_changed_while_everything_runs(cluster: Cluster) -> None:
    """Switching to a slower profile and back restarts no process, declares no node down, and causes no election."""
    first, second, _ = cluster.lab.nodes
    server, leader = cluster.process(first, WEB_SERVER), cluster.coordinator(first)
    for profile in ("wan", LONG_LEASE):
        cluster.command("/prop", f"TimingProfile={profile}")
        for node in cluster.lab.nodes:
            eventually(partial(shows, cluster, node, profile), f"{node.name} has {profile}")
    # The last profile counts as active once the leases of the previous one expire. Voters cannot change until then.
    cluster.wait_all_up()
    cluster.wait_group(first.name, on=second)
    assert cluster.process(first, WEB_SERVER) == server, cluster.command("events", "/limit:40")
    assert cluster.coordinator(first) == leader
    assert "went down" not in cluster.command("events", "/limit:8")
    restore_timing(cluster)
