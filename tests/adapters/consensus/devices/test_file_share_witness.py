"""Tests of the file share witness: write-once decisions, unsuitable shares and the worker thread."""

from __future__ import annotations

import os
import queue
import threading
from pathlib import Path

import pytest

from clussvc.consensus.devices import file_share_witness as module
from clussvc.consensus.devices.discovery import file_system_of, mount_source_of
from clussvc.consensus.devices.file_share_witness import (
    FileShareWitness,
    WitnessWriter,
    not_independent_reason,
    server_of,
)
from clussvc.consensus.devices.file_share_witness import prepare as prepare_witness
from clussvc.core.events import Event, WitnessChecked
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.voting.witness import Witness
from clussvc.quorum.virtual_voter import WitnessDecision
from clussvc.quorum.witness import QueryWitness, WitnessAnswered
from clussvc.service.workers.witness import WitnessManager

TOKEN = "0123456789abcdef"
CLUSTER = "cluster-1"
N1, N2, N3, N4 = (NodeId(number) for number in (1, 2, 3, 4))


def writer(node: int, boot: int = 1) -> WitnessWriter:
    return WitnessWriter(node=NodeId(node), boot=boot)


def wanted(dropped: NodeId, version: int = 7) -> WitnessDecision:
    return WitnessDecision(version=version, voters=frozenset({N1, N2}), dropped=dropped)


@pytest.fixture
def witness(tmp_path: Path) -> Witness:
    return prepare_witness(
        str(tmp_path), TOKEN, cluster=CLUSTER, name="PAYROLL", nodes=("NODE1",), writer=writer(1), force=True
    )


def seen_by(witness: Witness, node: int, boot: int = 1) -> FileShareWitness:
    return FileShareWitness(witness, CLUSTER, writer(node, boot))


def refused(tmp_path: Path, *, cluster: str = CLUSTER, force: bool = True, path: str = "") -> ClusterError:
    with pytest.raises(ClusterError) as caught:
        prepare_witness(
            path or str(tmp_path), "f" * 16, cluster=cluster, name="OTHER", nodes=(), writer=writer(9), force=force
        )
    assert caught.value.code == ("witness-refused" if force else "witness-doubtful")
    return caught.value


def test_the_first_decision_is_permanent_for_all_nodes(witness: Witness) -> None:
    one, other = seen_by(witness, 1), seen_by(witness, 2)
    assert other.read(7) is None

    assert one.decide(wanted(N2)) == wanted(N2)
    assert other.decide(wanted(N1)) == wanted(N2)
    assert other.read(7) == wanted(N2)
    assert seen_by(witness, 1, boot=2).decide(wanted(N1)) == wanted(N2)
    assert one.decide(wanted(N1, version=8)) == wanted(N1, version=8)
    assert one.read(7) == wanted(N2)


def test_one_of_many_concurrent_writers_decides(witness: Witness) -> None:
    """Eight threads compete for each of forty versions, and all get the same result."""
    for version in range(40):
        told: list[WitnessDecision] = []
        gate = threading.Barrier(8)

        def ask(
            node: int, version: int = version, told: list[WitnessDecision] = told, gate: threading.Barrier = gate
        ) -> None:
            gate.wait()
            told.append(seen_by(witness, node).decide(wanted(N1 if node % 2 else N2, version)))

        threads = [threading.Thread(target=ask, args=(node,)) for node in range(8)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert len(told) == 8
        assert len(set(told)) == 1


def test_a_link_that_takes_effect_late_finds_the_name_taken(witness: Witness, monkeypatch: pytest.MonkeyPatch) -> None:
    """Another node decides between this node's read and its link, and that decision is returned."""
    link = os.link

    def late(*args: object, **kwargs: object) -> None:
        patched.undo()
        seen_by(witness, 2).decide(wanted(N1))
        link(*args, **kwargs)  # type: ignore[arg-type]

    with monkeypatch.context() as patched:
        patched.setattr(os, "link", late)
        assert seen_by(witness, 1).decide(wanted(N2)) == wanted(N1)


def test_a_decision_stands_even_if_its_reply_was_lost(witness: Witness, monkeypatch: pytest.MonkeyPatch) -> None:
    """The link succeeded but the node got an error. The next query finds the decision."""
    link = os.link

    def loses(*args: object, **kwargs: object) -> None:
        link(*args, **kwargs)  # type: ignore[arg-type]
        raise OSError(5, "Input/output error")

    with monkeypatch.context() as patched:
        patched.setattr(os, "link", loses)
        with pytest.raises(ClusterError, match="is not accessible"):
            seen_by(witness, 1).decide(wanted(N2))
    assert seen_by(witness, 2).decide(wanted(N1)) == wanted(N2)


def test_an_empty_mount_point_is_not_taken_for_the_share(witness: Witness, tmp_path: Path) -> None:
    elsewhere = tmp_path / "mount point"
    elsewhere.mkdir()
    unmounted = FileShareWitness(Witness(path=str(elsewhere), token=TOKEN), CLUSTER, writer(1))

    with pytest.raises(ClusterError, match="is the share mounted there"):
        unmounted.decide(wanted(N2))
    with pytest.raises(ClusterError, match="is the share mounted there"):
        unmounted.check()
    assert list(elsewhere.iterdir()) == []


def test_another_cluster_or_a_foreign_directory_is_refused(witness: Witness, tmp_path: Path) -> None:
    assert "witness of cluster PAYROLL" in refused(tmp_path, cluster="cluster-2").message
    with pytest.raises(ClusterError, match="belongs to another cluster"):
        FileShareWitness(witness, "cluster-2", writer(1)).read(7)


def test_a_missing_or_unwritable_directory_is_refused(tmp_path: Path) -> None:
    assert "mount the share first" in refused(tmp_path, path=str(tmp_path / "nothing")).message
    assert "absolute" in refused(tmp_path, path="share").message
    assert "does not support the writes" in refused(tmp_path, path="/proc/self").message


def test_a_share_without_exclusive_links_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "link", lambda *_, **__: None)

    assert "can replace an existing name" in refused(tmp_path).message


@pytest.mark.parametrize("content", [b"", b"{}", b'{"version": 7}\n00000000', b"\xff" * 5_000])
def test_a_damaged_decision_is_an_error(witness: Witness, content: bytes) -> None:
    """It is not replaced either, because some node may be relying on its content."""
    path = Path(witness.path) / "clussvc-witness" / TOKEN / "decision-7"
    path.write_bytes(content)

    with pytest.raises(ClusterError) as caught:
        seen_by(witness, 1).read(7)
    assert caught.value.code == "witness-damaged"
    with pytest.raises(ClusterError) as caught:
        seen_by(witness, 1).decide(wanted(N2))
    assert caught.value.code == "witness-damaged"
    assert path.read_bytes() == content


def test_temporary_files_of_an_earlier_boot_are_removed(witness: Witness) -> None:
    folder = Path(witness.path) / "clussvc-witness" / TOKEN
    (folder / ".decision-1-1-3").write_bytes(b"half")
    (folder / ".decision-2-1-3").write_bytes(b"of another node")
    seen_by(witness, 1, boot=2).check()

    assert {path.name for path in folder.iterdir()} == {"identity", ".decision-2-1-3"}


MOUNTS = """\
22 1 8:1 / / rw,relatime - ext4 /dev/sda1 rw
40 22 0:50 / /mnt/nfs rw - nfs4 192.0.2.90:/export rw,vers=4.2
41 22 0:51 / /mnt/smb rw - cifs //filer/witness rw
42 22 0:52 / /mnt/own rw - nfs4 node2.example:/export rw
"""


@pytest.mark.parametrize(
    ("source", "server"),
    [
        ("192.0.2.90:/export", "192.0.2.90"),
        ("//filer/witness/sub", "filer"),
        ("[2001:db8::9]:/export", "2001:db8::9"),
        ("10.0.0.1:6789,10.0.0.2:6789:/", "10.0.0.1"),
        ("10.0.0.1@tcp:/lustre", "10.0.0.1"),
        ("host0", ""),
        ("/dev/sda1", ""),
    ],
)
def test_the_server_of_a_mount(source: str, server: str) -> None:
    assert server_of(source) == server


def test_the_server_of_the_share_is_checked(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "file_system_of", lambda path: file_system_of(path, MOUNTS))
    monkeypatch.setattr(module, "mount_source_of", lambda path: mount_source_of(path, MOUNTS))
    monkeypatch.setattr(module, "_addresses_of", lambda name: {"192.0.2.2"} if name == "node2.example" else set())

    assert not_independent_reason("/mnt/nfs/folder", ("NODE1", "192.0.2.1")) == ""
    assert not_independent_reason("/mnt/smb", ("NODE1", "192.0.2.1")) == ""
    assert "on a local file system (ext4)" in not_independent_reason("/srv", ())
    assert "served by a node of this cluster (192.0.2.90)" in not_independent_reason(
        "/mnt/nfs", ("NODE1", "192.0.2.90")
    )
    assert "served by a node of this cluster (192.0.2.2)" in not_independent_reason("/mnt/own", ("NODE2", "192.0.2.2"))
    assert "served by a node of this cluster (filer)" in not_independent_reason("/mnt/smb", ("FILER",))


def test_a_share_served_by_this_machine_is_refused_at_any_address(monkeypatch: pytest.MonkeyPatch) -> None:
    """That includes addresses that the cluster does not use. Other machines' addresses are accepted."""
    monkeypatch.setattr(module, "file_system_of", lambda path: file_system_of(path, MOUNTS))
    for server, own in (("127.0.0.1", True), ("::1", True), ("192.0.2.77", False), ("2001:db8::7", False)):
        monkeypatch.setattr(module, "mount_source_of", lambda path, server=server: f"[{server}]:/share")
        assert ("served by this node itself" in not_independent_reason("/mnt/nfs", ("NODE1",))) is own


def test_a_local_directory_requires_force(tmp_path: Path) -> None:
    assert "choose another share" in refused(tmp_path, force=False).message


def test_the_worker_answers_queries_and_checks_the_share(witness: Witness) -> None:
    inbox: queue.Queue[Event] = queue.Queue()
    keeper = WitnessManager(CLUSTER, writer(1), inbox.put)
    keeper.watch(witness)
    assert inbox.get(timeout=30).problem == ""
    keeper.submit(QueryWitness(witness=witness, version=7, voters=frozenset({N1, N2}), drop=None))
    assert inbox.get(timeout=30) == WitnessAnswered(version=7, decision=None)
    keeper.submit(QueryWitness(witness=witness, version=7, voters=frozenset({N1, N2}), drop=N2))
    assert inbox.get(timeout=30) == WitnessAnswered(version=7, decision=wanted(N2))
    lost = Witness(path=witness.path, token="f" * 16)
    keeper.watch(lost)
    seen = inbox.get(timeout=30)
    assert isinstance(seen, WitnessChecked)
    assert "no witness of this cluster" in seen.problem
    keeper.submit(QueryWitness(witness=lost, version=7, voters=frozenset({N1, N2}), drop=N2))
    answer = inbox.get(timeout=30)
    assert isinstance(answer, WitnessAnswered)
    assert answer.decision is None
    assert answer.problem
    keeper.stop()
