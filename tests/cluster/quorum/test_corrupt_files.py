"""Corrupt files on one node: the node reports the remedy, the remedy works, and the other nodes keep serving."""

from __future__ import annotations

import json
import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager

import pysyncobj.pickle as library_pickle

from clussvc.consensus.raft.persistence.initial_snapshot import JOURNAL_NAME, SNAPSHOT_NAME
from clussvc.consensus.raft.persistence.journal import Journal, JournalIdentity
from clussvc.consensus.raft.persistence.snapshot_file import Snapshot, decode_snapshot, encode_snapshot
from clussvc.consensus.raft.persistence.storage import DiskStorage
from clussvc.consensus.state_machine import ReplicatedState
from clussvc.setup.node_config import read_node_config
from cluster_cli.lab.cluster import TOKEN
from cluster_cli.lab.lab import Node
from cluster_cli.lab.probe import longest_gap
from tests.lab.cluster import Cluster

GAP_S_MAX = 5.0
"""A longer gap counts as an interruption of service, however busy the host is."""


@contextmanager
def others_keep_serving(cluster: Cluster) -> Iterator[None]:
    """Assert that NODE1 serves a client throughout the block, and that updates succeed before and after it."""
    first, second, _ = cluster.lab.nodes
    probe = cluster.lab.probe()
    start_s = time.monotonic()
    probe.wait_answered(since_s=start_s)
    start_s = time.monotonic()
    update(cluster, "BEFORE", on=second)
    yield
    update(cluster, "AFTER", on=second)
    ended_s = time.monotonic()
    probe.wait_answered(since_s=ended_s)
    attempts = probe.stop()
    assert {first.name} == {attempt.node for attempt in attempts if attempt.answer and attempt.begun_s > start_s}
    gap = longest_gap(attempts, since_s=start_s, until_s=ended_s)
    assert gap is not None
    assert gap.length_s < GAP_S_MAX
    cluster.wait_group(first.name, on=second)


def update(cluster: Cluster, name: str, *, on: Node) -> None:
    """Create and delete a group."""
    cluster.command("group", name, "/create", on=on)
    cluster.command("group", name, "/delete", on=on)


def stopped(cluster: Cluster) -> Node:
    """Stop the third node's service cleanly, and return the node."""
    node = cluster.lab[3]
    node.stop_service()
    node.wait_service_exit()
    cluster.wait_nodes({each.name: "Down" if each is node else "Up" for each in cluster.lab.nodes}, on=cluster.lab[1])
    return node


def refusal(node: Node) -> str:
    """Start a service that is expected to refuse to start, and return its output."""
    before = node.log.read_text() if node.log.exists() else ""
    node.start_service()
    node.wait_service_exit()
    return node.log.read_text().removeprefix(before)


def flip(path: str, node: Node, *, share: float) -> None:
    """Flip one byte of a file in the node's data directory."""
    file = node.data / path
    data = bytearray(file.read_bytes())
    data[int(len(data) * share)] ^= 0xFF
    file.write_bytes(data)


def evict_and_rejoin(cluster: Cluster, node: Node) -> None:
    """Follow the steps of the error message exactly."""
    cluster.command("node", node.name, "/evict", on=cluster.lab[1])
    cluster.wait_nodes({each.name: "Up" for each in cluster.lab.nodes if each is not node}, on=cluster.lab[1])
    cleaned = node.cluster("node", node.name, "/forcecleanup")
    assert cleaned.returncode == 0, cleaned.stderr
    assert not node.config.exists() and not (node.data / "log").exists()
    rejoin(cluster, node)


def rejoin(cluster: Cluster, node: Node) -> None:
    """Add an evicted node again, also to the preferred owners of the web group."""
    (token,) = TOKEN.findall(cluster.command(f"/addnodes:{node.name}"))
    cluster.join(node, token)
    cluster.wait_all_up()
    cluster.command("group", "WEB", "/setowners:NODE1,NODE2,NODE3")


def names_rejoin_steps(output: str, node: Node) -> bool:
    """Return whether the output names every step of the remedy."""
    steps = ("evict the node from the cluster", "node evict", "cluster node force-cleanup", "add it again")
    return str(node.data) in output and all(step in output for step in steps)


def test_a_node_with_a_damaged_journal_must_rejoin(cluster: Cluster) -> None:
    """One changed byte makes the node refuse to start, because it may have forgotten a vote. It rejoins as a
    new node.
    """
    with others_keep_serving(cluster):
        node = stopped(cluster)
        flip(f"log/{JOURNAL_NAME}", node, share=0.5)
        output = refusal(node)
        assert "journal" in output and "damaged" in output
        assert names_rejoin_steps(output, node)
        update(cluster, "MEANWHILE", on=cluster.lab[1])
        evict_and_rejoin(cluster, node)

    events = node.cluster("events", "list", "--kind", "cluster.formed", "--output", "json")
    assert ["cluster.formed"] == [event["name"] for event in json.loads(events.stdout)["events"]]
    assert "missing" not in json.loads(events.stdout)


def test_a_node_with_a_missing_journal_refuses_to_start(cluster: Cluster) -> None:
    """The node must not start as if it had never voted."""
    with others_keep_serving(cluster):
        node = stopped(cluster)
        journal = node.data / "log" / JOURNAL_NAME
        kept = journal.rename(node.data / "kept")
        output = refusal(node)
        assert "missing" in output
        assert names_rejoin_steps(output, node)
        kept.rename(journal)
        node.start_service()
        cluster.wait_all_up()


def test_an_evicted_node_cleans_itself_up(cluster: Cluster) -> None:
    """A node evicted while it was down learns of it from the first peer that it contacts, and can join again."""
    with others_keep_serving(cluster):
        node = stopped(cluster)
        cluster.command("node", node.name, "/evict", on=cluster.lab[1])
        cluster.wait_nodes({each.name: "Up" for each in cluster.lab.nodes[:2]}, on=cluster.lab[1])
        output = refusal(node)
        assert "was evicted from the cluster" in output and f"{node.name} is no longer a node" in output
        assert not node.config.exists() and not (node.data / "keys").exists()
        assert "node.was-evicted" in (node.data / "service.log").read_text()
        rejoin(cluster, node)


def make_snapshot(node: Node) -> None:
    """Build from the journal the snapshot that the node would write after a few thousand updates."""
    file = read_node_config(node.config)
    directory = node.data / "log"
    identity = JournalIdentity(cluster_id=file.cluster_id, node_id=file.node_id, members=(file.node_id,), joining=True)
    journal = Journal(directory / JOURNAL_NAME, identity, DiskStorage(), create=False)
    entries = journal[:]
    members = set(journal.identity.members)
    state = ReplicatedState(lambda event: None)
    applied = replayed_index = 0
    path = directory / SNAPSHOT_NAME
    if path.exists():  # Tests share the cluster, so the journal may have been compacted.
        earlier = decode_snapshot(path.read_bytes(), cluster_id=file.cluster_id, source=path)
        state.restore(earlier.applied, earlier.image)
        members, applied, replayed_index = set(earlier.members), earlier.applied, earlier.index
    for change in journal.changes:
        (members.add if change.adding else members.discard)(change.node_id)
    journal.close()
    for command, index, _ in entries:
        if index > replayed_index and command[:1] == b"\x00":
            applied += 1
            state.apply(applied, library_pickle.loads(command[1:])[1][0].encode("latin-1"))
    assert not state.malformed
    snapshot = Snapshot(
        cluster_id=file.cluster_id,
        previous=entries[-2],
        last=entries[-1],
        members=tuple(sorted(members)),
        applied=applied,
        image=state.snapshot(),
    )
    path.write_bytes(encode_snapshot(snapshot))


def test_a_node_with_a_damaged_snapshot_refuses_to_start(cluster: Cluster) -> None:
    """The node starts with an intact snapshot, and refuses when one byte is changed."""
    with others_keep_serving(cluster):
        node = stopped(cluster)
        make_snapshot(node)
        node.start_service()
        cluster.wait_all_up()
        stopped(cluster)
        flip(f"log/{SNAPSHOT_NAME}", node, share=0.5)
        output = refusal(node)
        assert "snapshot" in output and "damaged" in output
        assert names_rejoin_steps(output, node)
        flip(f"log/{SNAPSHOT_NAME}", node, share=0.5)
        node.start_service()
        cluster.wait_all_up()


def test_a_damaged_database_is_rebuilt_from_the_log(cluster: Cluster) -> None:
    """The database is only a copy. After it is moved away, as the message advises, the node rebuilds it."""
    with others_keep_serving(cluster):
        node = stopped(cluster)
        database = node.data / "cluster.db"
        before = cluster.query("group", on=cluster.lab[1])
        # Overwrite a whole page in the middle, because a single byte may hit unused space.
        data = bytearray(database.read_bytes())
        page = len(data) // 4096 // 2 * 4096
        data[page : page + 4096] = b"\xa5" * 4096
        database.write_bytes(data)
        output = refusal(node)
        assert f"the configuration database {database} is damaged" in output
        assert f"move {database} away" in output
        for suffix in ("", "-wal", "-shm"):
            file = database.with_name(database.name + suffix)
            if file.exists():
                file.rename(file.with_name(f"damaged-{file.name}"))
        node.start_service()
        cluster.wait_all_up()
        assert before == cluster.query("group", on=node)


def test_a_copy_of_another_nodes_log_is_refused(cluster: Cluster) -> None:
    """A node restored from another node's backup would vote twice. The message names the log's owner."""
    with others_keep_serving(cluster):
        node = stopped(cluster)
        own = node.data / "log" / JOURNAL_NAME
        kept = own.read_bytes()
        shutil.copyfile(cluster.lab[2].data / "log" / JOURNAL_NAME, own)
        output = refusal(node)
        assert "belongs to node" in output
        assert "own data directory" in output and "cluster node force-cleanup" in output
        own.write_bytes(kept)
        node.start_service()
        cluster.wait_all_up()
