"""Physical Disk on real multipath devices. Two monitors act as two nodes, each with its own paths to the disk."""

from __future__ import annotations

import contextlib
import os
import struct
import subprocess
import threading
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import MonitorDied, ResourceReported, ResourceSpec, TakeOffline
from clussvc.model.states import ResourceState
from clussvc.resources.types.disk.physical_disk import PhysicalDisk
from clussvc.system.storage.multipath import maps
from clussvc.system.storage.multipath.gate import PathGate, path_problem
from clussvc.system.storage.multipath.paths import ScsiPath
from clussvc.system.storage.protocols import scsi
from clussvc.system.storage.reserved_disks import key_of, reports_reservations
from tests.adapters.resources.conftest import Driver, wait_until
from tests.adapters.resources.suspending import BUDGET_MS, suspendable
from tests.adapters.resources.types.disk.machine import Machine, machine
from tests.adapters.resources.types.disk.test_layers import QUICK_KEY, another_node, volumes_of
from tests.adapters.resources.types.disk.test_suspension import checksum, uuid_of
from tests.kernels.san import WAIT_S, San, needs_multipath, run

__all__ = ["machine"]
pytestmark = needs_multipath
ONE, TWO = key_of("disk", "NODE1"), key_of("disk", "NODE2")


def disk_of(machine: Machine, device: str, node: int = 1, name: str = "disk", **values: object) -> ResourceSpec:
    point = str(machine.folder / f"{name}{node}")
    values = {"MountPoint": point, "looks_alive_interval_ms": 1_000, "is_alive_interval_ms": 3_000, **values}
    return replace(machine.spec(device, name, **values), node_name=f"NODE{node}")


def start(driver: Driver, resource: ResourceSpec, epoch: int = 1) -> None:
    assert ResourceState.ONLINE is (report := driver.online(resource, epoch)).state, report


def stop(driver: Driver, resource: ResourceSpec, epoch: int = 1) -> None:
    driver.send(TakeOffline(resource=resource.resource, epoch=epoch))
    assert "" == driver.wait_state(resource, ResourceState.OFFLINE, ResourceState.FAILED).detail


def file_on(machine: Machine, resource: ResourceSpec) -> Path:
    return Path(f"/proc/{machine.holder.pid}/root{resource.private['MountPoint']}/data")


def formatted(san: San, *nodes: int) -> None:
    run("mkfs.ext4", "-q", "-F", "-E", "lazy_itable_init=0", str(san.file), "48M")
    for node in nodes:
        san.connect(node, 1, 2)


def eventually(question, what: str) -> None:
    wait_until(question, what, limit_s=WAIT_S)


def warnings(driver: Driver) -> str:
    driver.received(ResourceReported)
    return " ".join(str(each) for each in driver.reports if "Warning" in type(each).__name__)


def has_failed(driver: Driver) -> bool:
    return any(each.state is ResourceState.FAILED for each in driver.received(ResourceReported))


@contextlib.contextmanager
def write_load(file: Path) -> Iterator[None]:
    """Append and sync numbered lines during the block. No write may fail, and all must be there."""
    done, errors, written = threading.Event(), [], []

    def write() -> None:
        try:
            with file.open("wb", buffering=0) as out:
                while not done.wait(0.02):
                    out.write(line := b"%d\n" % len(written))
                    os.fsync(out.fileno())
                    written.append(line)
        except OSError as error:
            errors.append(error)

    writer = threading.Thread(target=write, daemon=True)
    writer.start()
    try:
        eventually(lambda: errors or written, "the load has begun")
        yield
        before = len(written)
        eventually(lambda: errors or len(written) > before + 20, "the load continues")
    finally:
        done.set()
        writer.join(WAIT_S)
    assert ([], b"".join(written)) == (errors, file.read_bytes())


def writes_on(name: str) -> int:
    return int(Path(f"/sys/block/{name}/stat").read_text().split()[4])


def test_a_takeover_fences_all_paths_even_one_that_returns_later(san: San, machine: Machine) -> None:
    """The first node stays mounted, as if it were paused. Its health check is off, so only the disk stops it."""
    formatted(san, 1, 2)
    one, two = disk_of(machine, san.map(1), is_alive_interval_ms=3_600_000), disk_of(machine, san.map(2), 2)
    start(machine.driver, one)
    assert [ONE, ONE] == san.keys() and reports_reservations(san.map(2))
    assert [True, True, False, False] == [san.may_write(node, path) for node in (1, 2) for path in (1, 2)]
    machine.run("sh", "-c", f"echo kept > {file_on(machine, one)}; sync -f {file_on(machine, one)}")
    san.cut(1, 2)
    san.wait(1, 2, "F")

    with another_node(machine, "two") as second:
        start(second, two, epoch=2)
        assert [TWO, TWO] == san.keys() and "kept\n" == file_on(machine, two).read_text()
        san.repair(1, 2)
        san.wait(1, 2, "A")
        assert [False, False, True, True] == [san.may_write(node, path) for node in (1, 2) for path in (1, 2)]
        late = f"(echo late > {file_on(machine, one)} && sync {file_on(machine, one)}) || echo fails"
        assert "fails" in machine.run("sh", "-c", late)
        machine.terminate(one)
        assert [TWO, TWO] == san.keys()
        stop(second, two, epoch=2)
    assert ([], False) == (san.keys(), san.is_reserved())


def test_a_preempted_node_does_not_register_a_path_that_was_down(san: San, machine: Machine) -> None:
    formatted(san, 1, 2)
    san.cut(1, 2)
    one, two = disk_of(machine, san.map(1), is_alive_interval_ms=3_600_000), disk_of(machine, san.map(2), 2)
    start(machine.driver, one)
    with another_node(machine, "two") as second:
        start(second, two, epoch=2)
        generation = ScsiPath(san.name(2, 1)).registrants().generation
        requests = Path(f"/sys/block/{san.name(1, 2)}/device/iodone_cnt")
        san.repair(1, 2)
        eventually(lambda: (requests.parent / "state").read_text() == "running\n", "the path has returned")
        before = int(requests.read_text(), 16)
        eventually(lambda: int(requests.read_text(), 16) > before + 20, "the first node has tried the path repeatedly")

        assert ("", False, [TWO, TWO]) == (san.state(1, 2), san.may_write(1, 2), san.keys())
        assert generation == ScsiPath(san.name(2, 1)).registrants().generation
        machine.terminate(one)
        san.wait(1, 2, "A")  # It is given back to multipathd.
        assert [TWO, TWO] == san.keys()


def test_paths_fail_return_and_appear_under_load(san: San, machine: Machine) -> None:
    """One path is down at the start. Later the holder's path fails, a new one appears, and one is removed."""
    formatted(san, 1)
    san.cut(1, 2)
    one = disk_of(machine, san.map(1))
    start(machine.driver, one)
    disk = maps.map_at(san.map(1))
    assert ([ONE], "") == (san.keys(), san.state(1, 2))
    eventually(lambda: f"has lost 1 of 2 paths ({san.name(1, 2)})" in warnings(machine.driver), "there is a warning")

    with write_load(file_on(machine, one)):
        san.repair(1, 2)
        san.wait(1, 2, "A")
        assert [ONE, ONE] == san.keys()
        eventually(lambda: not path_problem(disk), "the warning has no cause")

        san.cut(1, 1)
        san.wait(1, 1, "F")
        assert "has lost 1 of 2 paths" in path_problem(disk)
        san.repair(1, 1)
        san.wait(1, 1, "A")
        before = writes_on(san.name(1, 1))
        eventually(lambda: writes_on(san.name(1, 1)) > before + 5, "the path is used again")

        san.connect(1, 3)
        eventually(lambda: writes_on(san.name(1, 3)) > 5, "the new path is used")
        assert [ONE] * 3 == san.keys()
        run("multipathd", "del", "path", san.name(1, 2))
        san.log_out(1, 2)

    san.cut(1, san.holding_path())
    stop(machine.driver, one)
    assert ([], False, False) == (san.keys(), san.is_reserved(), has_failed(machine.driver))
    assert not list(Path("/run/udev").glob("**/*clussvc-*"))


def test_the_kernel_keeps_a_claimed_path_out_of_the_map(san: San) -> None:
    """The safety of a late registration rests on this."""
    san.connect(1, 1, 2)
    gate, name = PathGate(maps.map_at(san.map(1))), san.name(1, 2)
    with pytest.raises(OSError, match="busy"), gate.claimed(name):
        pass
    run("multipathd", "del", "path", name)
    with gate.claimed(name):
        run("multipathd", "add", "path", name, check=False)
        assert ("", "A") == (san.state(1, 2), san.state(1, 1))

    values = {"Disk": f"/dev/{san.name(1, 1)}", "MountPoint": "/none", "FileSystem": ""}
    (problem,) = PhysicalDisk.ready(values)
    assert os.path.samefile(san.map(1), problem.split()[-2]), problem


@pytest.mark.parametrize("ending", ["lease expires", "monitor dies"])
def test_queued_writes_are_dropped_when_all_paths_are_down(san: San, machine: Machine, ending: str) -> None:
    """They do not even reach a disk that the next owner has released again."""
    formatted(san, 1, 2)
    one = suspendable(disk_of(machine, san.map(1), is_alive_interval_ms=3_600_000))
    two = disk_of(machine, san.map(2), 2)
    start(machine.driver, one)
    # Overwriting an existing block needs no read, so the request that waits is the write itself.
    write = f"dd of={file_on(machine, one)} bs=4k count=1 iflag=fullblock oflag=direct conv=notrunc,fsync status=none"
    run("sh", "-c", f"yes first | {write}; sync -f {file_on(machine, one)}")
    san.cut(1, 1, 2)
    script = f"yes queued | {write}"
    with subprocess.Popen(("sh", "-c", script)) as writer:
        san.wait(1, 1, "F")
        san.wait(1, 2, "F")
        assert writer.poll() is None
        if ending == "lease expires":
            machine.driver.suspend(one, budget_ms=BUDGET_MS)
        else:
            os.kill(machine.driver.host.pid, 9)
            machine.driver.wait(MonitorDied)
            machine.driver.start()
        assert writer.wait(WAIT_S)
    eventually(lambda: not list((machine.driver.directory / "state").iterdir()), "the disk is released")
    assert "queue_if_no_path" in run("dmsetup", "table", san.map(1))

    with another_node(machine, "two") as second:
        start(second, two, epoch=2)
        assert [TWO, TWO] == san.keys()
        stop(second, two, epoch=2)
    before = checksum(str(san.file))
    san.repair(1, 1, 2)
    san.wait(1, 1, "A")
    san.wait(1, 2, "A")
    run("blockdev", "--flushbufs", san.map(1))
    assert before == checksum(str(san.file)) and b"queued" not in san.file.read_bytes()


def test_an_encrypted_partition_with_a_standby_path(san: San, machine: Machine) -> None:
    """The map is also renamed while it is online."""
    with san.file.open("r+b") as file:
        # A DOS partition table with one Linux partition.
        file.write(bytes(446) + struct.pack("<4xB3xII", 0x83, 2048, 100_000) + bytes(48) + b"\x55\xaa")
    san.connect(1, 1)
    san.connect(1, 2, standby=True)
    partition = f"/dev/disk/by-id/dm-uuid-part1-{maps.map_at(san.map(1)).uuid}"
    eventually(lambda: os.path.exists(partition), "kpartx has run")
    run("cryptsetup", "luksFormat", "-q", *QUICK_KEY, partition, "-", said="sesame")
    run("cryptsetup", "open", "--key-file", "-", partition, "making", said="sesame")
    run("mkfs.ext4", "-q", "-F", "/dev/mapper/making")
    run("cryptsetup", "close", "making")
    one = disk_of(machine, partition, Passphrase="sesame")

    start(machine.driver, one)
    assert [ONE, ONE] == san.keys()
    with write_load(file_on(machine, one)):
        run("dmsetup", "rename", san.map(1), "renamed")
        san.cut(1, 1)
        san.wait(1, 1, "F")
    stop(machine.driver, one)
    assert ([], False) == (san.keys(), has_failed(machine.driver))


def test_two_volumes_share_the_reservation(san: San, machine: Machine) -> None:
    """It is taken from a failed node before LVM writes its metadata, and is released with the last volume."""
    san.connect(1, 1, 2)
    san.connect(2, 1, 2)
    lvm, group = volumes_of(machine.folder, "NODE1"), f"san{os.getpid()}"
    settings = machine.folder / "lvm-NODE1" / "lvm.conf"
    settings.write_text(settings.read_text().replace("devices {", f'devices {{ filter = ["a|{san.map(1)}|", "r|.*|"]'))
    run("env", lvm, "vgcreate", group, san.map(1))
    for volume in "ab":
        run("env", lvm, "lvcreate", "-y", "-Zn", "-Wn", "-L", "16M", "-n", volume, group)
        run("mkfs.ext4", "-q", "-F", f"/dev/mapper/{group}-{volume}")
    run("udevadm", "settle")
    run("env", lvm, "vgchange", "-an", group)
    mine, theirs = (key_of(f"volume group {group}", node) for node in ("NODE1", "NODE2"))
    failed = ScsiPath(san.name(2, 1))
    assert failed.send(scsi.REGISTER_AND_IGNORE, 0, theirs) and failed.send(scsi.RESERVE, theirs)
    first, second = (disk_of(machine, f"{group}/{volume}", name=volume) for volume in "ab")

    with another_node(machine, "one", lvm) as node:
        start(node, first)
        start(node, second)
        assert [mine, mine] == san.keys()
        stop(node, first)
        assert ([mine, mine], False) == (san.keys(), san.may_write(2, 1))
        with write_load(file_on(machine, second)):
            san.connect(1, 3)
        stop(node, second)
    assert ([], False) == (san.keys(), san.is_reserved())


def test_no_reservation_beside_foreign_keys(san: San, machine: Machine) -> None:
    formatted(san, 1)
    one = disk_of(machine, san.map(1), Signature=uuid_of(san.map(1)))
    assert ScsiPath(san.name(1, 1)).send(scsi.REGISTER_AND_IGNORE, 0, 0x1234)
    assert "is reserved by another cluster or program (key 0x1234)" in machine.driver.online(one, 2).detail
    machine.terminate(one, 2)
    assert [0x1234] == san.keys()
