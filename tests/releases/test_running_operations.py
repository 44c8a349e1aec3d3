"""This release finishes the operations that the previous one has begun."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from clussvc import __version__, api
from clussvc.admin.client import connect
from clussvc.api.results.operations import OperationRow
from cluster_cli.lab.lab import Lab, Node, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.lab.cluster import Cluster
from tests.releases.released import LONG_PROFILE, PREVIOUS, released
from tests.releases.test_rolling_upgrade import configurations_match, replace_release

APPLICATION = """#!/bin/sh
echo "$(hostname) $1" >>{directory}/starts
exec sleep 1000
"""
READINESS = """#!/bin/sh
test "$(grep ' v2$' {directory}/starts | sed -n 2p)" != "$(hostname) v2" || test -e {directory}/continue
"""
"""The second instance of v2 is not ready until the test creates the file ``continue``."""
UPDATE = """#!/bin/sh
hostname >>{directory}/updates
until test "$(wc -l <{directory}/updates)" -lt 2 || test -e {directory}/continue; do sleep 0.1; done
"""
"""The update of the second node waits for that file too."""


@pytest.fixture
def cluster(directory: Path) -> Iterator[Cluster]:
    """Three nodes of the older release."""
    with Lab(directory=directory / str(len(list(directory.iterdir())))) as lab:
        for node in lab.nodes:
            node.release = released(PREVIOUS.commit)
        made = ConsistentCluster(lab)
        made.form(LONG_PROFILE)
        yield made


def write_program(cluster: Cluster, name: str, template: str) -> Path:
    program = cluster.lab.directory / name
    program.write_text(template.format(directory=cluster.lab.directory))
    program.chmod(0o755)
    return program


def lines_of(cluster: Cluster, name: str) -> list[str]:
    path = cluster.lab.directory / name
    return path.read_text().splitlines() if path.exists() else []


def start_application(cluster: Cluster, owners: list[str]) -> Path:
    """Run v1 on these nodes, and return the program."""
    program = write_program(cluster, "application", APPLICATION)
    readiness = write_program(cluster, "readiness", READINESS)
    cluster.command("group", "WEB", "/create", "/prop", "GroupType=parallel")
    settings = (f"CommandLine={program} v1", f"ReadinessCheck={readiness}", "CheckInterval=200", "StartTimeout=600")
    cluster.command("res", "App", "/create", "/group:WEB", "/type:Generic Application", "/priv", *settings)
    for node in cluster.lab.nodes:
        if node.name not in owners:
            cluster.command("res", "App", f"/removeowner:{node.name}")
    cluster.command("group", "WEB", "/online", "/wait:60")
    return program


def operation_on(node: Node) -> OperationRow:
    with connect(socket_path=str(node.socket)) as client:
        return client.send(api.operation.show(1))


def finish(cluster: Cluster) -> OperationRow:
    """Check that the operation still runs when no node has the older release any more, and let it succeed."""
    node = cluster.lab[1]
    assert {cluster.query("/version", on=each)["version"] for each in cluster.lab.nodes} == {__version__}
    assert operation_on(node)["status"] == "running", operation_on(node)["error"]

    (cluster.lab.directory / "continue").touch()

    eventually(lambda: operation_on(node)["ended"], "the operation has ended", timeout_s=120)
    operation = operation_on(node)
    assert (operation["status"], operation["left_behind"]) == ("succeeded", ""), operation
    assert set(cluster.resource_states(on=node).values()) == {"Online"}
    eventually(lambda: configurations_match(cluster), "all nodes have one configuration")
    return operation


def test_a_deployment_is_finished_after_its_coordinator_has_crashed(cluster: Cluster) -> None:
    """The coordinator is the last node to be upgraded, so that no other upgrade restarts an instance."""
    coordinator = cluster.lab.named(cluster.coordinator(cluster.lab[1]))
    others = [node for node in cluster.lab.nodes if node is not coordinator]
    owners = [node.name for node in others]
    program = start_application(cluster, owners)
    for node in others:
        replace_release(cluster, node, None)
    cluster.command("group", "WEB", "/online", "/wait:60")
    earlier_starts = len(lines_of(cluster, "starts"))

    deploy = ("deploy", "set", "App", f"CommandLine={program} v2", "--min-healthy", "1s", "--no-wait")
    coordinator.cluster(*deploy).check_returncode()
    eventually(lambda: len(lines_of(cluster, "starts")) == earlier_starts + 2, "v2 starts twice", timeout_s=60)
    assert cluster.coordinator(coordinator) == coordinator.name
    coordinator.crash()
    coordinator.release = None
    cluster.repair()
    operation = finish(cluster)

    assert sorted(lines_of(cluster, "starts")[earlier_starts:]) == [f"{owner} v2" for owner in owners]
    assert operation["result"] == {"revisions": {"WEB": 2}, "untested": []}


def test_a_patch_run_is_finished_after_all_nodes_have_been_upgraded(cluster: Cluster) -> None:
    """One node is done, one is drained and runs an update that the older release has started, and one is untouched."""
    lab = cluster.lab
    names = [node.name for node in lab.nodes]
    start_application(cluster, names)
    update = write_program(cluster, "update", UPDATE)

    lab[1].cluster("patch", "--command", str(update), "--reboot", "never", "--no-wait").check_returncode()
    eventually(lambda: len(lines_of(cluster, "updates")) == 2, "the second update has begun", timeout_s=120)
    drained = lab.named(lines_of(cluster, "updates")[1])
    for node in lab.nodes:
        node.stop_service()
        node.wait_service_exit()
        node.release = None
        node.start_service()
        eventually(partial(cluster.is_active_member, node), f"{node.name} has rejoined", timeout_s=60)
        cluster.wait_nodes(dict.fromkeys(names, "Up") | {drained.name: "Paused"}, on=node)
    operation = finish(cluster)

    assert sorted(lines_of(cluster, "updates")) == names
    assert {row["node"]: row["outcome"] for row in operation["result"]["nodes"]} == dict.fromkeys(names, "patched")
    cluster.wait_all_up()
