"""The campaign's administrative steps. They use documented commands, and never give consent to a loss."""

from __future__ import annotations

import os
import time
from typing import Final

from benchmarks.campaign.scene import Scene
from benchmarks.campaign.subject import REPLICA_GROUP, must
from cluster_cli.lab.cluster import TOKEN
from cluster_cli.lab.lab import Node, eventually
from tests.lab.replicated_database import GROUP, MOUNT_POINT

COMMAND_LIMIT_S: Final = 120.0
INTERVALS_S: Final = (0.0, 0.1, 1.0, 4.0)
"""The pauses between the shutdowns of two machines, and between their boots."""


def recreate(scene: Scene) -> None:
    """Delete the groups while a replica is stale, and create them again from their template."""
    _delete_beside_stale_replica(scene, GROUP, REPLICA_GROUP)
    _create_again(scene)


def recreate_without_primary(scene: Scene) -> None:
    """The same, but the machine of the former primary is off when the database starts."""
    _delete_beside_stale_replica(scene, GROUP, REPLICA_GROUP)
    scene.database.cut_power(scene.nodes[0])
    _create_again(scene)


def restore(scene: Scene) -> None:
    """Delete the groups while a replica is stale, and restore a backup of the configuration from before that."""
    _prefer_target(scene)
    backup = scene.database.lab.directory / f"backup-{time.monotonic_ns()}.zip"
    _run(scene.target, "config", "backup", str(backup), "--unencrypted")
    _delete_beside_stale_replica(scene, GROUP, REPLICA_GROUP)
    _run(scene.target, "config", "restore", str(backup), "--no-wait")


def undo(scene: Scene) -> None:
    """Delete the primary's group while a replica is stale, and undo that."""
    _prefer_target(scene)
    _delete_beside_stale_replica(scene, GROUP)
    _run(scene.nodes[0], "config", "undo", "last", "--no-wait")
    _run(scene.target, "group", "start", GROUP, "--no-wait")


def evict(scene: Scene) -> None:
    """Remove a node, and add it again with the data that it had."""
    node, other = scene.target, scene.others[0]
    _run(other, "node", "stop", node.name, "--wait")
    node.wait_service_exit(COMMAND_LIMIT_S)
    _run(other, "node", "evict", node.name, "--wait", "--force")
    node.clussvc("forcecleanup", *node.paths[:4])
    _join(scene, _run(other, "node", "add", node.name))


def replace(scene: Scene) -> None:
    """Lose a machine with its disks, and replace it."""
    node, other = scene.target, scene.others[0]
    scene.database.cut_power(node)
    assert scene.await_service(), "the clients are not served without the machine"
    eventually(lambda: scene.database.cluster.node_states(other).get(node.name) == "Down", "the node is down")
    instructions = _run(other, "node", "replace", node.name)
    node.boot()
    scene.database.mount(node)
    must(node, "find", MOUNT_POINT, str(node.data), "-mindepth", "1", "-delete")
    node.config.unlink()
    _join(scene, instructions)


def shut_all_down(scene: Scene) -> None:
    """Shut the machines down in any order and at any intervals, and boot them likewise."""
    stopped = scene.rng.sample(scene.nodes, len(scene.nodes))
    for node in stopped:
        node.stop_service()
        _pause(scene, f"stopped {node.name}")
    for node in stopped:
        node.wait_service_exit(COMMAND_LIMIT_S)
    survivors = [process.argv for node in stopped for process in scene.database.servers(node)]
    assert not survivors, f"servers still run after the services have stopped: {survivors}"
    os.sync()
    scene.database.cut_power(*stopped)
    for node in scene.rng.sample(scene.nodes, len(scene.nodes)):
        scene.database.boot(node)
        _pause(scene, f"booted {node.name}")


def _pause(scene: Scene, step: str) -> None:
    interval_s = scene.rng.choice(INTERVALS_S)
    scene.notes.append(f"{step} and waited {interval_s} s")
    time.sleep(interval_s)  # Unlike scene.wait, this does not restart the services.


def _delete_beside_stale_replica(scene: Scene, *groups: str) -> None:
    """Commit while the target is off, stop the database and delete these groups, and boot the target."""
    primary = scene.nodes[0]
    scene.database.cut_power(scene.target)
    assert scene.await_service(), "the clients are not served without one replica"
    for group in groups:
        _run(primary, "group", "stop", group, "--wait")
    for group in groups:
        _run(primary, "group", "delete", group, "--wait")
    scene.database.boot(scene.target)
    scene.database.cluster.wait_all_up()


def _prefer_target(scene: Scene) -> None:
    """Tempt the cluster to promote the stale replica."""
    scene.database.command("group", GROUP, f"/setowners:{scene.target.name}")


def _create_again(scene: Scene) -> None:
    scene.database.declare(owner=scene.target)
    _prefer_target(scene)
    _run(scene.target, "group", "start", GROUP, "--no-wait")


def _join(scene: Scene, instructions: str) -> None:
    (token,) = TOKEN.findall(instructions)
    cluster = scene.database.cluster
    cluster.join(scene.target, token)
    cluster.wait_all_up()
    eventually(lambda: len(cluster.query("/quorum", on=scene.target)["voters"]) == len(scene.nodes), "all nodes vote")


def _run(node: Node, *words: str) -> str:
    completed = node.cluster(*words, timeout_s=COMMAND_LIMIT_S)
    assert not completed.returncode, f"cluster {' '.join(words)}: {completed.stdout}{completed.stderr}"
    return completed.stdout
