"""Forced starts: what happens to a node's files beforehand, and what is refused."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.consensus.database.store import SqliteConfigStore
from clussvc.consensus.raft.persistence.initial_snapshot import initial_snapshot
from clussvc.consensus.raft.persistence.stored_log import initialize_offline, read_stored_log
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.quorum.disk.owner import RESET_INDEX_JUMP
from clussvc.setup import forced_start
from clussvc.setup.bootstrap import Bootstrap, read_bootstrap, write_bootstrap
from clussvc.setup.forced_start import discard_overruled_log, force_quorum, reset_log
from clussvc.setup.node_config import NodeConfig
from clussvc.setup.rollback_detection import RollbackDetector
from clussvc.system import codec
from tests.unit.groups.samples import cluster, node

CLUSTER = "c" * 32
DISK = Quorum(kind=QuorumKind.DISK, device="/dev/sdb", disk="0" * 15 + "1", sectors=25_600)


def made(tmp_path: Path, config: Config, *, index: int = 40) -> tuple[NodeConfig, Bootstrap]:
    """Create a stopped node with its log, if it has one, and its configuration database."""
    file = NodeConfig(
        cluster="C",
        cluster_id=CLUSTER,
        node="NODE1",
        node_id=1,
        addresses=("127.0.0.1",),
        port=7_343,
        admin_port=0,
        data=tmp_path,
        socket=tmp_path / "admin.sock",
    )
    if config.quorum.replicated:
        snapshot = initial_snapshot(
            cluster_id=CLUSTER,
            members=frozenset(map(int, config.voters)),
            index=index,
            image=codec.encode_config(config),
        )
        initialize_offline(file.log_directory(config.quorum.generation), snapshot, node_id=1)
    store = SqliteConfigStore(file.database)
    store.save(index, config, [])
    store.close()
    birth = Bootstrap(profile="lan", members={}, joining=False, found=None, quorum=config.quorum, log_made=True)
    write_bootstrap(file, birth)
    return file, birth


def taken_over(file: NodeConfig) -> tuple[int, Config]:
    """Return the index and configuration with which the node's log starts."""
    quorum = read_bootstrap(file).quorum
    stored = read_stored_log(file.log_directory(quorum.generation), cluster_id=CLUSTER, node_id=1)
    return stored.applied, codec.decode_config(stored.image)


def damage(file: NodeConfig) -> None:
    journal = file.log_directory(0) / "raft.journal"
    content = bytearray(journal.read_bytes())
    content[20] ^= 0xFF
    journal.write_bytes(content)


THREE = cluster(node(1), node(2), node(3))


@pytest.mark.parametrize("config", [THREE, replace(THREE, quorum=DISK)], ids=["majority", "disk"])
def test_a_single_listed_node_continues_alone(tmp_path: Path, config: Config) -> None:
    file, birth = made(tmp_path, config)
    fresh = force_quorum(file, birth, ("node1",))
    assert fresh == read_bootstrap(file)
    assert (fresh.quorum.kind, fresh.log_made) == (QuorumKind.MAJORITY, True)
    index, begun = taken_over(file)
    assert index == 40 + RESET_INDEX_JUMP
    assert begun.voters == {1}
    assert begun.quorum == fresh.quorum
    assert begun.quorum.generation > 1_700_000_000
    # Repeating the command does not force anything again.
    assert force_quorum(file, fresh, ("NODE1",)) is fresh
    # A later forced start gets a later generation, even within the same second.
    wider = replace(begun, nodes={each.id: replace(each, voter=True) for each in begun.nodes.values()})
    snapshot = initial_snapshot(
        cluster_id=CLUSTER, members=frozenset({1, 2, 3}), index=index, image=codec.encode_config(wider)
    )
    initialize_offline(file.log_directory(fresh.quorum.generation), snapshot, node_id=1)
    assert force_quorum(file, fresh, ("NODE1",)).quorum.generation > fresh.quorum.generation


@pytest.mark.parametrize(
    ("names", "words"),
    [
        (("NODE9",), "there is no node NODE9"),
        (("NODE2", "NODE3"), "NODE1 is not on the list"),
        ((), "there is no node"),
    ],
)
def test_an_invalid_node_list_changes_nothing(tmp_path: Path, names: tuple[str, ...], words: str) -> None:
    file, birth = made(tmp_path, THREE)
    with pytest.raises(ClusterError, match=words) as caught:
        force_quorum(file, birth, names)
    assert caught.value.code == "force-refused"
    assert read_bootstrap(file) == birth


def test_listing_all_voters_forces_nothing(tmp_path: Path) -> None:
    file, birth = made(tmp_path, THREE)
    assert force_quorum(file, birth, ("NODE1", "NODE2", "NODE3")) is birth


def test_a_crash_in_between_leaves_the_node_unchanged(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file, birth = made(tmp_path, THREE)

    def crash(*_: object) -> None:
        raise OSError("the power failed")

    monkeypatch.setattr(forced_start, "write_bootstrap", crash)
    with pytest.raises(OSError, match="power"):
        force_quorum(file, birth, ("NODE1",))
    monkeypatch.undo()
    assert read_bootstrap(file) == birth
    assert force_quorum(file, birth, ("NODE1",)).quorum.generation > 0


def test_a_log_that_cannot_be_read_forces_nothing(tmp_path: Path) -> None:
    file, birth = made(tmp_path, THREE)
    damage(file)
    with pytest.raises(ClusterError, match="is damaged") as caught:
        force_quorum(file, birth, ("NODE1",))
    assert caught.value.code == "journal-damaged"
    assert read_bootstrap(file) == birth


def test_the_damaged_log_of_a_single_node_is_rebuilt_from_the_database(tmp_path: Path) -> None:
    file, birth = made(tmp_path, cluster(node(1)))
    assert reset_log(file, birth) == (birth, "")
    damage(file)
    fresh, lost = reset_log(file, birth)
    assert (fresh, lost) == (read_bootstrap(file), "")
    index, begun = taken_over(file)
    assert (index, begun.quorum.kind) == (40 + RESET_INDEX_JUMP, QuorumKind.MAJORITY)
    assert begun.voters == {1}


def test_the_damaged_log_of_one_of_several_nodes_is_not_rebuilt(tmp_path: Path) -> None:
    """The other nodes may rely on its votes and acknowledgements, so it has to wait for a new log."""
    file, birth = made(tmp_path, THREE)
    damage(file)
    assert reset_log(file, birth) == (birth, "journal-damaged")
    assert read_bootstrap(file) == birth


def test_a_damaged_log_cannot_be_reset_without_a_database(tmp_path: Path) -> None:
    file, birth = made(tmp_path, cluster(node(1)))
    damage(file)
    file.database.unlink()
    with pytest.raises(ClusterError, match="is damaged"):
        reset_log(file, birth)


def test_a_forced_start_clears_the_reverted_mark(tmp_path: Path) -> None:
    """The new log has no votes or acknowledgements that could have been lost."""
    file, birth = made(tmp_path / "data", THREE)
    RollbackDetector(file).mark_reverted("somebody has put it back")
    force_quorum(file, birth, ("node1",))
    assert not RollbackDetector(file).reverted_reason


def test_an_overruled_node_starts_without_its_log(tmp_path: Path) -> None:
    """Its files are set aside. An interrupted run is finished at the next start, and nothing happens without the
    marker.
    """
    file, birth = made(tmp_path / "data", THREE)
    assert discard_overruled_log(file, birth) == birth
    journal = (file.log_directory(0) / "raft.journal").read_bytes()
    RollbackDetector(file).mark_overruled("entry 7 differs")
    (tmp_path / "data" / "lost").mkdir()
    file.log_directory(0).rename(tmp_path / "data" / "lost" / "log")

    fresh = discard_overruled_log(file, birth)
    assert (fresh.log_made, fresh.joining, fresh.found) == (False, True, None)
    assert read_bootstrap(file) == fresh
    assert not file.database.exists()
    assert not file.log_directory(0).exists()
    assert "entry 7 differs" in RollbackDetector(file).reverted_reason
    assert (file.data / "lost" / "log" / "raft.journal").read_bytes() == journal
    assert (file.data / "lost" / file.database.name).exists()
    assert discard_overruled_log(file, fresh) == fresh
