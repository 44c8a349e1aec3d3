"""Two nodes with a file share witness: either node can run alone, but never both separately.

The share is a directory that both nodes see. On one host it is a local directory, which needs /force.
"""

from __future__ import annotations

import fcntl
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from cluster_cli.lab.cluster import WORKER
from cluster_cli.lab.lab import Lab, Node, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE
from tests.lab.cluster import Cluster

pytestmark = pytest.mark.suite("services")


@pytest.fixture(scope="module")
def lab(directory: Path) -> Iterator[Lab]:
    with Lab(directory=directory, nodes=2) as made:
        yield made


@pytest.fixture(scope="module")
def share(lab: Lab) -> Path:
    made = lab.directory / "share"
    made.mkdir()
    return made


@pytest.fixture(scope="module")
def formed(lab: Lab, share: Path) -> Cluster:
    """Two nodes with the web group on NODE1, and a witness that is ready to break a tie."""
    cluster = ConsistentCluster(lab)
    cluster.form(LONG_LEASE)
    refused = lab[1].cluster("/quorum", f"/witness:{share}")
    assert refused.returncode != 0
    assert "on a local file system" in refused.stdout + refused.stderr
    cluster.command("/quorum", f"/witness:{share}", "/force")
    wait_open(cluster)
    cluster.create_web_group(failback=False)
    return cluster


def wait_open(cluster: Cluster) -> None:
    """Wait until the witness is ready to decide and both nodes reach the share."""

    def is_open(node: Node) -> bool:
        quorum = cluster.query("/quorum", on=node)
        return bool(quorum["witness_open"] and quorum["witness_trouble"] == "" and len(quorum["voters"]) == 2)

    for node in cluster.lab.nodes:
        eventually(lambda node=node: is_open(node), f"{node.name} sees an open witness")  # type: ignore[misc]


def test_the_surviving_node_continues(cluster: Cluster) -> None:
    """The survivor takes over all groups with every acknowledged change."""
    first, second = cluster.lab.nodes
    cluster.command("group", "BEFORE", "/create", on=first)
    first.crash()
    cluster.wait_group(second.name, on=second)
    assert "BEFORE" in {group["name"] for group in cluster.query("group", on=second)}
    cluster.command("group", "ALONE", "/create", on=second)
    assert [second.name] == cluster.query("/quorum", on=second)["voters"]

    first.boot()
    first.start_service()
    cluster.wait_all_up()
    assert "ALONE" in {group["name"] for group in cluster.query("group", on=first)}
    wait_open(cluster)


def test_exactly_one_node_continues_after_a_partition(cluster: Cluster) -> None:
    """Both nodes still reach the share. The loser stops its resources before the winner takes them over."""
    leader = cluster.lab.named(cluster.query("/quorum", on=cluster.lab[1])["coordinator"])
    other = next(node for node in cluster.lab.nodes if node is not leader)
    cluster.command("group", "WEB", f"/moveto:{other.name}", "/wait:60", on=leader)
    assert cluster.process(other, WORKER) is not None
    # The link stays up, so that either winner can serve. A busy node may notice a lost link only after it has won.
    other.mute()
    eventually(
        lambda: (
            sum(cluster.is_active_member(node) for node in (leader, other)) == 1
            and any(len(cluster.query("/quorum", on=node)["voters"]) == 1 for node in (leader, other))
        ),
        "exactly one node continues",
    )
    left = leader if cluster.is_active_member(leader) else other
    lost = other if left is leader else leader
    cluster.wait_group(left.name, on=left)
    assert [] == cluster.group_footprint(lost)

    other.heal()
    cluster.wait_all_up()
    wait_open(cluster)


@contextmanager
def hanging(share: Path) -> Iterator[None]:
    """Make every use of the witness block, as on a slow file server. Opening a file waits for a write lease on it."""
    (identity,) = share.glob("*/*/identity")
    with identity.open("rb") as file:
        # The holder of a lease is sent a signal when others wait. This one is ignored by default.
        fcntl.fcntl(file, fcntl.F_SETSIG, signal.SIGURG)

        def leased() -> bool:
            try:
                fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
            except BlockingIOError:
                return False
            return True

        eventually(leased, "no node has the witness open")
        yield


def test_a_slow_witness_suspends_the_survivor_and_restarts_nothing(cluster: Cluster, share: Path) -> None:
    """The witness answers only after the survivor's lease has expired."""
    first, second = cluster.lab.nodes
    sleeper = Path("86313")
    cluster.command("group", "SLOW", "/create")
    cluster.command(
        *(
            "res",
            "SLEEP",
            "/create",
            "/group:SLOW",
            "/type:Generic Application",
            "/priv",
            f"CommandLine=sleep {sleeper}",
        )
    )
    cluster.command("group", "SLOW", f"/online:{first.name}", "/wait:60")
    wait_open(cluster)
    before = cluster.process(first, sleeper)
    assert before is not None

    def resumptions() -> int:
        events = cluster.query("events", "/kind:group.resumed", on=first)["events"]
        return sum("Group SLOW " in each["message"] for each in events)

    earlier = resumptions()
    with hanging(share):
        second.crash()
        eventually(lambda: not cluster.is_active_member(first), "the surviving node loses its lease")
    eventually(lambda: resumptions() > earlier, "the group resumes")

    assert before == cluster.process(first, sleeper)
    cluster.command("group", "SLOW", "/offline", "/wait:60", on=first)
    second.boot()
    second.start_service()
    cluster.wait_all_up()
    wait_open(cluster)


def test_a_lost_witness_matters_only_when_a_node_fails_too(cluster: Cluster, share: Path) -> None:
    """An unreachable witness is reported, and has no other effect until a node is lost."""
    away = share.with_name("away")
    share.rename(away)
    eventually(
        lambda: "is the share mounted there" in str(cluster.query("/quorum", on=cluster.lab[1])["witness_trouble"]),
        "the loss of the share is reported",
    )
    cluster.wait_all_up()
    cluster.lab[2].crash()
    eventually(lambda: not cluster.is_active_member(cluster.lab[1]), "the surviving node loses quorum")
    eventually(lambda: not cluster.group_footprint(cluster.lab[1]), "the surviving node stops the group")
    away.rename(share)
    cluster.wait_group("NODE1", on=cluster.lab[1])
    cluster.lab[2].boot()
    cluster.lab[2].start_service()
    cluster.wait_all_up()
    wait_open(cluster)
