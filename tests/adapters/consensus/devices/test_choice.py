"""Tests of choosing a quorum disk: what is refused, and that nothing is overwritten without --erase."""

from __future__ import annotations

import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.consensus.devices.discovery import DeviceFacts
from clussvc.consensus.devices.factory import open_device
from clussvc.consensus.devices.shared_file import create_file
from clussvc.consensus.disk.device_worker import check_identity
from clussvc.model.errors import ClusterError
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.quorum.disk.layout import DISK_BYTES_MIN
from clussvc.setup import quorum_choice
from clussvc.setup.node_config import NodeConfig
from clussvc.setup.quorum_choice import QuorumRequest, choose, initiator_name
from tests.adapters.consensus.devices.device_fixtures import detach, initiator, loop_over, needs_target
from tests.adapters.consensus.devices.fake_disks import MemoryDevice, MemoryDisk
from tests.adapters.consensus.devices.tgt_target import TgtTarget

CLUSTER_ID = "d9a6711baebd41b591887906406e16f2"


@pytest.fixture
def file(tmp_path: Path) -> NodeConfig:
    return NodeConfig(
        cluster="PAYROLL",
        cluster_id=CLUSTER_ID,
        node="NODE1",
        node_id=1,
        addresses=("10.77.0.11",),
        port=3343,
        admin_port=0,
        data=tmp_path,
        socket=tmp_path / "socket",
    )


def no_pause(seconds: float) -> None:
    """Skip the wait for other users of the disk, since there are none."""


def refused(wanted: QuorumRequest, file: NodeConfig) -> ClusterError:
    with pytest.raises(ClusterError) as caught:
        choose(wanted, file)
    return caught.value


def test_keywords_choose_quorums_without_a_disk(file: NodeConfig) -> None:
    assert choose(QuorumRequest(place="Majority"), file) == Quorum()
    assert choose(QuorumRequest(place="local"), file) == Quorum(kind=QuorumKind.LOCAL)


def test_the_smallest_shared_disk_is_chosen_by_default(
    file: NodeConfig, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Without a shared disk the quorum is local."""
    place = str(tmp_path / "disk")
    create_file(place, 2 * DISK_BYTES_MIN)
    monkeypatch.setattr(quorum_choice, "candidates", lambda: (DeviceFacts(path=place), DeviceFacts(path="/larger")))
    assert choose(QuorumRequest(), file).device == place
    monkeypatch.setattr(quorum_choice, "candidates", lambda: ())
    assert choose(QuorumRequest(), file).kind is QuorumKind.LOCAL


def test_a_new_file_is_created_and_belongs_to_the_cluster(file: NodeConfig, tmp_path: Path) -> None:
    place = str(tmp_path / "new")
    quorum = choose(QuorumRequest(place=place), file)
    assert (quorum.kind, quorum.device, quorum.reservations) == (QuorumKind.DISK, place, False)
    assert quorum.max_log_kb == 4096
    device = open_device(place, initiator=initiator_name(file), timeout_ms=15_000)
    check_identity(device, quorum, CLUSTER_ID)
    for other, cluster, words in (
        (quorum, "another", "of cluster 'PAYROLL'"),
        (replace(quorum, disk="0" * 16), CLUSTER_ID, "prepared for it and is not in use"),
        (replace(quorum, reservations=True), CLUSTER_ID, "Connect it in the same way"),
    ):
        with pytest.raises(ClusterError) as caught:
            check_identity(device, other, cluster)
        assert caught.value.code == "device-unsuitable"
        assert words in caught.value.message
    device.close()


def test_a_disk_that_refuses_registrations_is_used_without_reservations(
    file: NodeConfig, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Some disks report their registrants but refuse a registration that must survive a power loss."""
    disk = MemoryDisk(2 * DISK_BYTES_MIN)
    monkeypatch.setattr(quorum_choice, "open_device", lambda place, **_: disk.open(1))
    assert choose(QuorumRequest(place=str(tmp_path)), file).reservations
    assert not disk.state.keys, "nothing of the trial is left"

    def refuse(self: MemoryDevice, key: int) -> None:
        raise ClusterError("device-lost", "invalid field")

    monkeypatch.setattr(MemoryDevice, "register", refuse)
    assert not choose(QuorumRequest(place=str(tmp_path), erase=True), file).reservations


def test_the_disk_of_another_cluster_is_left_alone(file: NodeConfig, tmp_path: Path) -> None:
    """--erase overrides that, and every initialization draws a new disk id."""
    place = str(tmp_path / "disk")
    first = choose(QuorumRequest(place=place), file)
    before = Path(place).read_bytes()
    other = replace(file, cluster="OTHER", cluster_id="0" * 32)
    error = refused(QuorumRequest(place=place), other)
    assert (error.code, "PAYROLL" in error.message, "--erase" in error.message) == ("device-unsuitable", True, True)
    assert Path(place).read_bytes() == before
    assert choose(QuorumRequest(place=place, erase=True), other, pause=no_pause).disk != first.disk


def test_damage_and_foreign_data_are_left_alone(file: NodeConfig, tmp_path: Path) -> None:
    place = tmp_path / "disk"
    choose(QuorumRequest(place=str(place)), file)
    content = bytearray(place.read_bytes())
    content[60] ^= 1
    place.write_bytes(content)
    assert "damaged" in refused(QuorumRequest(place=str(place)), file).message
    assert place.read_bytes() == content
    if shutil.which("mkswap") and shutil.which("blkid"):
        place.write_bytes(bytes(2 * DISK_BYTES_MIN))
        subprocess.run(["mkswap", str(place)], check=True, capture_output=True)
        swap = place.read_bytes()
        assert "swap" in refused(QuorumRequest(place=str(place)), file).message
        assert place.read_bytes() == swap


def test_unrecognized_data_is_left_alone(file: NodeConfig, tmp_path: Path) -> None:
    place = tmp_path / "disk"
    create_file(str(place), 2 * DISK_BYTES_MIN)
    with place.open("r+b") as disk:
        disk.seek(100_000)
        disk.write(b"somebody's data")
    assert "holds data" in refused(QuorumRequest(place=str(place)), file).message
    assert choose(QuorumRequest(place=str(place), erase=True), file, pause=no_pause).on_disk


def test_a_disk_in_use_is_never_taken(file: NodeConfig, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    place = str(tmp_path / "disk")
    create_file(place, 2 * DISK_BYTES_MIN)
    monkeypatch.setattr(
        quorum_choice, "examine", lambda place: DeviceFacts(path=place, used_by="sdb1 is mounted at /srv")
    )
    assert "mounted at /srv" in refused(QuorumRequest(place=place, erase=True), file).message
    assert not Path(place).read_bytes().strip(b"\0")


def test_a_disk_that_is_too_small_is_refused(file: NodeConfig, tmp_path: Path) -> None:
    place = str(tmp_path / "disk")
    create_file(place, DISK_BYTES_MIN - 4096)
    assert "50 MB" in refused(QuorumRequest(place=place), file).message
    least = str(tmp_path / "least")
    create_file(least, DISK_BYTES_MIN)
    assert "room for a log of 3072 KB" in refused(QuorumRequest(place=least, max_log_kb=4_096), file).message
    assert choose(QuorumRequest(place=least), file).max_log_kb == 3_072


@pytest.mark.parametrize("place", ["relative", "/dev/null", "/nowhere/there/is", "iscsi://nobody"])
def test_a_path_that_is_not_a_disk_is_refused(file: NodeConfig, place: str) -> None:
    assert place in refused(QuorumRequest(place=place), file).message


# --- with real devices -----------------------------------------------------------------------------------------------


@needs_target
def test_a_foreign_reservation_on_a_real_target_is_refused_and_cleared_by_force(
    file: NodeConfig, tmp_path: Path
) -> None:
    """The disk is empty, but the target would reject our writes."""
    (tmp_path / "target").mkdir()
    with TgtTarget(tmp_path / "target", size_bytes=DISK_BYTES_MIN) as target:

        def reserve() -> None:
            other = open_device(target.url, initiator=initiator(9), timeout_ms=15_000)
            other.register(0xABC)
            other.reserve(0xABC)
            other.close()

        target.namespace.call(reserve)
        error = target.namespace.call(refused, QuorumRequest(place=target.url), file)
        assert "reserved by another machine or cluster (key 0xabc)" in error.message
        assert not target.file.read_bytes().strip(b"\0")
        wanted = QuorumRequest(place=target.url, erase=True)
        quorum = target.namespace.call(choose, wanted, file, pause=no_pause)
        assert (quorum.on_disk, quorum.reservations) == (True, True)

        def known() -> frozenset[int]:
            device = open_device(target.url, initiator=initiator(1), timeout_ms=15_000)
            found = device.registrants()
            device.close()
            assert found is not None
            return found.all

        assert target.namespace.call(known) == frozenset()


@pytest.mark.parametrize("force", [False, True])
def test_a_mounted_device_and_its_backing_file_are_refused(file: NodeConfig, tmp_path: Path, force: bool) -> None:
    """The refusal names the use before any other objection, and the file system is unchanged."""
    if not shutil.which("mkfs.ext4"):
        pytest.skip("there is no mkfs.ext4")
    image, point = tmp_path / "image", tmp_path / "point"
    create_file(str(image), DISK_BYTES_MIN)
    point.mkdir()
    subprocess.run(["mkfs.ext4", "-q", str(image)], check=True, capture_output=True)
    place = loop_over(image)
    try:
        if subprocess.run(["mount", "-o", "ro", place, str(point)], capture_output=True, check=False).returncode:
            pytest.skip("nothing can be mounted here")
        try:
            before = image.read_bytes()
            assert f"mounted at {point}" in refused(QuorumRequest(place=place, erase=force), file).message
            said = refused(QuorumRequest(place=str(image), erase=force), file).message
            assert f"it backs the loop device {place}" in said
            assert image.read_bytes() == before
        finally:
            subprocess.run(["umount", str(point)], check=True)
    finally:
        detach(place)
