"""Online quorum changes: a three-node cluster switches its quorum several times while a client uses its web server."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.quorum.disk.layout import DISK_BYTES_MIN
from cluster_cli.lab.cluster import WORKER
from cluster_cli.lab.lab import Node, eventually
from tests.cluster.conftest import three_nodes
from tests.cluster.timing import change_quorum
from tests.lab.cluster import Cluster
from tests.lab.iscsi_target import IscsiTarget, iscsi_available


@pytest.fixture(scope="module")
def formed(directory: Path) -> Iterator[Cluster]:
    """A separate cluster with its initial quorum."""
    with three_nodes(directory) as made:
        yield made


@pytest.fixture(scope="module")
def storage(formed: Cluster) -> Iterator[IscsiTarget | None]:
    """An iSCSI target, or None if tgt is not available."""
    if not iscsi_available():
        yield None
        return
    made = IscsiTarget(formed.lab, size_bytes=2 * DISK_BYTES_MIN)
    yield made
    made.close()


def wait_generation(cluster: Cluster, generation: int, *nodes: Node) -> None:
    """Wait until these nodes (default: all) use this quorum generation and have a coordinator."""
    for node in nodes or cluster.lab.nodes:

        def there(node: Node = node) -> bool:
            quorum = cluster.query("/quorum", on=node)
            return bool(quorum) and quorum["generation"] == generation and quorum["coordinator"] is not None

        eventually(there, f"{node.name} uses quorum generation {generation}")


def change(cluster: Cluster, *words: str, on: Node) -> None:
    """Change the quorum, retrying until the previous change has finished."""

    def done() -> bool:
        return on.cluster(*words).returncode == 0

    eventually(done, f"cluster {' '.join(words)} on {on.name}")


def is_erased(disk: Path) -> bool:
    with disk.open("rb") as file:
        return all(chunk == bytes(len(chunk)) for chunk in iter(lambda: file.read(1 << 20), b""))


def membership_losses(cluster: Cluster) -> list[str]:
    """Return the lines of NODE1's service log that record a lost lease or a node going down."""
    lines = cluster.lab[1].data.joinpath("service.log").read_text().splitlines()
    return [line for line in lines if "node.releasing" in line or "node.down" in line]


def test_the_quorum_changes_while_a_client_is_served(cluster: Cluster, storage: IscsiTarget | None) -> None:
    """The quorum alternates between majority and disks, by commands on each node, without disturbing the group. A node
    that crashes during a change finds the current quorum when it returns.
    """
    lab = cluster.lab
    first, second, third = lab.nodes
    worker = cluster.process(first, WORKER)
    assert worker is not None
    losses = membership_losses(cluster)
    # Use a long timeout: a response delayed by a busy host counts as served, but a refused or lost request does not.
    probe = lab.probe(limit_ms=5_000)
    other_disk = storage.url if storage else str(lab.directory / "b.disk")
    file = str(lab.directory / "a.disk")
    changes = (
        ("/quorum:disk", f"/path:{file}"),
        ("/quorum:majority",),
        (f"/quorum:{other_disk}",),
        ("/quorum", f"/path:{file}"),
    )
    for generation, (args, node) in enumerate(zip(changes, itertools.cycle(lab.nodes)), 1):
        change(cluster, *args, on=node)
        wait_generation(cluster, generation)
        cluster.command("group", f"QUORUM{generation}", "/create", on=lab.nodes[generation % 3])
    quorum = cluster.query("/quorum", on=second)
    assert (quorum["type"], quorum["device"]) == ("Physical Disk", file)
    attempts = probe.stop()
    assert membership_losses(cluster) == losses
    assert cluster.process(first, WORKER) == worker
    assert all(attempt.answer for attempt in attempts), [each for each in attempts if not each.answer][:5]

    # A node loses power right after the last change is accepted.
    change(cluster, "/quorum:majority", on=second)
    third.crash()
    wait_generation(cluster, 5, first, second)
    cluster.wait_nodes({"NODE1": "Up", "NODE2": "Up", "NODE3": "Down"}, on=first)
    change(cluster, "/quorum:disk", f"/path:{file}", on=first)
    wait_generation(cluster, 6, first, second)
    cluster.command("group", "MEANWHILE", "/create", on=first)
    third.boot()
    third.start_service()
    wait_generation(cluster, 6)
    cluster.wait_all_up()
    assert "MEANWHILE" in {group["name"] for group in cluster.query("group", on=third)}
    cluster.check_worker()
    eventually(lambda: {path.name for path in first.data.glob("log*")} == {"log-6"}, "the old logs are removed")


def test_a_lone_node_finds_the_new_quorum_through_the_old_disk(cluster: Cluster) -> None:
    """Two of three nodes switch to another disk and lose power. The third knows only the old disk."""
    lab = cluster.lab
    first, second, third = lab.nodes
    generation = cluster.query("/quorum", on=first)["generation"]
    third.crash()
    cluster.wait_nodes({"NODE1": "Up", "NODE2": "Up", "NODE3": "Down"}, on=first)
    disk = lab.directory / "c.disk"
    change(cluster, "/quorum:disk", f"/path:{disk}", on=first)
    wait_generation(cluster, generation + 1, first, second)
    cluster.command("group", "LAST", "/create", on=second)
    first.crash()
    second.crash()
    third.boot()
    third.start_service()
    wait_generation(cluster, generation + 1, third)
    cluster.wait_group("NODE3", on=third)
    assert "LAST" in {group["name"] for group in cluster.query("group", on=third)}
    assert not is_erased(lab.directory / "a.disk")
    for node in (first, second):
        node.boot()
        node.start_service()
    cluster.wait_all_up()
    eventually(lambda: is_erased(lab.directory / "a.disk"), "the former disk is erased")


def test_the_disk_never_shows_a_secret(cluster: Cluster) -> None:
    """It stays readable for a successor after the keys were rotated."""
    first, second, third = cluster.lab.nodes
    disk = Path(cluster.query("/quorum", on=first)["device"])
    cluster.command("/priv", "Password=visible-on-disk", on=first)
    assert b"visible-on-disk" not in disk.read_bytes()
    change(cluster, "certificate", "rotate-keys", "--force", on=first)
    third.crash()
    cluster.wait_nodes({"NODE1": "Up", "NODE2": "Up", "NODE3": "Down"}, on=first)
    cluster.command("group", "ROTATED", "/create", on=first)
    first.crash()
    second.crash()
    third.boot()
    third.start_service()
    cluster.wait_group("NODE3", on=third)
    assert "ROTATED" in {group["name"] for group in cluster.query("group", on=third)}
    for node in (first, second):
        node.boot()
        node.start_service()
    cluster.wait_all_up()


def test_refused_quorum_changes_name_the_remedy(cluster: Cluster, tmp_path: Path) -> None:
    """A refused change writes nothing to the disk, and a quorum disk in use is never overwritten."""
    first = cluster.lab[1]
    present = cluster.query("/quorum", on=first)
    assert present["type"] == "Physical Disk"
    refused = change_quorum(first, "/quorum:local")
    assert "evict NODE2, NODE3 first" in refused.stdout + refused.stderr
    occupied = tmp_path / "data"
    occupied.write_bytes(b"mail" * 4096 + bytes(DISK_BYTES_MIN))
    refused = first.cluster("/quorum:disk", f"/path:{occupied}")
    assert "use --erase to overwrite it" in refused.stdout + refused.stderr
    same = first.cluster("/quorum:disk", f"/path:{present['device']}", "/erase")
    assert same.returncode == 0
    assert cluster.query("/quorum", on=first)["generation"] == present["generation"]
