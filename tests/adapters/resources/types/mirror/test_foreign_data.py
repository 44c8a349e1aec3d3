"""A mirror never formats or overwrites foreign data. The disks are image files, and DRBD is left out."""

import struct
import subprocess
import threading
import uuid
from unittest.mock import Mock

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.resources.replicas import MirrorView, WalHistory
from clussvc.plugin.types.base import Copies
from clussvc.resources.types.mirror import backing_disk, local_mirror, mirrored_disk, owner
from clussvc.resources.types.mirror.rules import Disk, DrbdState, Link
from clussvc.resources.types.mirror.settings import Settings
from clussvc.system.storage import drbd

MIRROR_ID = "0123abcd"
SIZE_BYTES = 8 << 20
OURS, OTHER = str(uuid.UUID(int=1)), str(uuid.UUID(int=2))


def make_disk(tmp_path, *command):
    """Return an image with the mirror's label, on which the command has run."""
    path = tmp_path / "disk"
    with path.open("wb") as file:
        file.truncate(SIZE_BYTES)
    if command:
        subprocess.run([*command, path], check=True, capture_output=True)
    with path.open("r+b") as file:
        file.seek(SIZE_BYTES - 4096)
        file.write(struct.pack(">40xQQ4xI", backing_disk.new_label(MIRROR_ID), 0, 0x8374026B))
    return str(path)


def device(disk):
    return drbd.Device(port=7788, version=8, disk=disk, address="10.0.1.1", peer_address="10.0.1.2")


@pytest.mark.parametrize(("command", "refused"), [((), False), (("mkfs.ext4",), False), (("mkswap",), True)])
def test_a_former_disk_of_the_mirror_is_refused_if_it_was_put_to_another_use(tmp_path, command, refused):
    problem = backing_disk._foreign_content(make_disk(tmp_path, *command), MIRROR_ID)

    assert ("holds data (swap)" in problem) if refused else not problem


@pytest.mark.parametrize(("found", "erased"), [(OURS, True), (OTHER, False)])
def test_an_unrelated_disk_is_overwritten_only_if_it_has_the_same_file_system(tmp_path, monkeypatch, found, erased):
    disk, create = make_disk(tmp_path, "mkfs.ext4", "-U", found), Mock()
    monkeypatch.setattr(local_mirror, "take_down", Mock())
    monkeypatch.setattr(backing_disk, "problem_with", Mock(return_value=""))
    monkeypatch.setattr(drbd.Metadata, "create", create)
    for name in ("write_config", "attach"):
        monkeypatch.setattr(drbd.Device, name, Mock())
    resource = Mock(mirror=MirrorView(in_sync=("B",), owner="B", available=(), size_bytes=0, signature=OURS))
    settings = Settings(device=device(disk), peer="b", mirror_id=MIRROR_ID, secret="s", timeout_s=3, rate_mb=1)

    local_mirror.LocalMirror(resource, settings)._attach_again(as_blank=True)

    assert erased == create.called
    assert erased or f"holds the file system {OTHER}" in resource.failed.call_args.args[0]


def test_a_file_system_with_a_damaged_superblock_is_not_formatted(tmp_path, monkeypatch):
    disk, mkfs = make_disk(tmp_path, "mkfs.ext4"), Mock(return_value=Mock(status=0))
    with open(disk, "r+b") as file:
        file.write(bytes(2048))
    monkeypatch.setattr(mirrored_disk, "run_with_progress", mkfs)
    monkeypatch.setattr(mirrored_disk, "size_of", Mock())
    run = Mock(resource=Mock(properties={"Signature": "", "FileSystem": "ext4"}), _mirror=Mock(device=device(disk)))
    run._run.return_value = (2, "")

    with pytest.raises(ClusterError, match="is not blank"):
        mirrored_disk.MirroredDisk._acquire(run, disk, Mock())

    assert not mkfs.called


def test_blank_disks_under_an_exported_signature_name_the_remedy(monkeypatch):
    blank = DrbdState(disk=Disk.INCONSISTENT, peer_disk=Disk.INCONSISTENT, link=Link.CONNECTED)
    monkeypatch.setattr(owner, "read_state", Mock(return_value=blank))
    resource = Mock(properties={"Signature": OURS}, node_name="A")
    resource.name = "FILES Disk"
    resource.tell_copies.return_value = Mock(nodes=frozenset(), history=WalHistory())
    mirror = Mock(lock=threading.Lock())

    with pytest.raises(ClusterError, match="cluster resource unset 'FILES Disk' Signature"):
        owner.MirrorOwner(resource, mirror).promote()


@pytest.mark.parametrize("was_mirrored_again", [False, True])
def test_a_disk_with_the_only_copy_of_writes_is_not_resynchronised(tmp_path, monkeypatch, was_mirrored_again):
    """Node A loses its peer and writes alone. Then B is the only node in the set, and has the disk mounted."""
    actions = {name: Mock() for name in ("resume", "outdate", "connect")}
    for name, action in actions.items():
        monkeypatch.setattr(drbd.Device, name, action)
    resource = Mock(node_name="A", lease_overdue_ms=0)
    resource.mirror = MirrorView(in_sync=("B",), owner="B", available=("A", "B"), size_bytes=0)
    settings = Settings(device=device("/dev/x"), peer="b", mirror_id=MIRROR_ID, secret="s", timeout_s=3, rate_mb=1)
    mirror = local_mirror.LocalMirror(resource, settings)
    mirror._record = backing_disk.DiskRecord(MIRROR_ID, tmp_path)
    former = owner.MirrorOwner(resource, mirror)
    former._copies = Copies(nodes=frozenset("A"), term=1)
    former.step(DrbdState(disk=Disk.UP_TO_DATE, primary=True, held=True))
    if was_mirrored_again:
        former.step(DrbdState(disk=Disk.UP_TO_DATE, peer_disk=Disk.UP_TO_DATE, link=Link.CONNECTED, primary=True))

    mirror._standby_step(DrbdState(disk=Disk.UP_TO_DATE))

    assert (was_mirrored_again, not was_mirrored_again) == (actions["connect"].called, resource.failed.called)
