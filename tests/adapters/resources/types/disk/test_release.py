"""Physical Disk is offline only when the device is free, and it kills only the processes that use the device."""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import EventReported, TerminateResource
from clussvc.model.states import ResourceState
from clussvc.resources.types.disk.physical_disk import PhysicalDisk
from clussvc.system.storage.file_systems import is_free
from clussvc.system.storage.mounts import mounts
from tests.adapters.resources.conftest import spec
from tests.adapters.resources.types.disk.machine import Machine, machine, needs_loops
from tests.adapters.resources.types.ocf.test_clones import modprobe
from tests.loop_devices import ATTACH_LOOP

__all__ = ["machine", "modprobe"]
pytestmark = needs_loops

PRIVATE = ("unshare", "--mount", "--propagation", "private")


def output(*words: str) -> str:
    return subprocess.run(words, check=True, capture_output=True, text=True).stdout.strip()


@contextlib.contextmanager
def lun(machine: Machine, kind: str = "ext4", **values: object) -> Iterator[tuple[str, object]]:
    """Provide a block device without reservations, and a resource that has it online."""
    disk = machine.disk(kind)
    signature = output("blkid", "-p", "-o", "value", "-s", "UUID", disk)
    device = output(*ATTACH_LOOP, disk)
    try:
        resource = machine.spec(device, Signature=signature, **values)
        assert ResourceState.ONLINE is (report := machine.driver.online(resource)).state, report
        yield device, resource
    finally:
        output("losetup", "--detach", device)


@contextlib.contextmanager
def running(machine: Machine, script: str, *prefix: str) -> Iterator[subprocess.Popen[bytes]]:
    """Provide a process that has run a shell script and then waits."""
    words = machine.enter(*prefix, "sh", "-ec", f"{script}; echo ready; exec sleep 600")
    with subprocess.Popen(words, stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout.readline() == b"ready\n"
            yield process
        finally:
            process.kill()


def directory(machine: Machine, name: str) -> Path:
    (machine.folder / name).mkdir()
    return machine.folder / name


@pytest.mark.parametrize("kind", ["ext4", "btrfs"])
def test_bind_mounts_are_removed_and_only_their_users_are_killed(machine: Machine, kind: str) -> None:
    point, export, backup = machine.point, directory(machine, "export"), directory(machine, "backup")
    elsewhere = f"umount -R {point}; mount --bind {directory(machine, 'other')} {point}; cd {point}"
    with lun(machine, kind) as (device, resource), contextlib.ExitStack() as stack:
        machine.run("sh", "-ec", f"mkdir {point}/data {point}/tmp; mount --bind {point}/data {export}")
        machine.run("mount", "-t", "tmpfs", "tmpfs", f"{point}/tmp")
        users = [
            stack.enter_context(running(machine, f"cd {export}")),
            stack.enter_context(running(machine, f"mount --bind {point} {backup}; exec 3>{backup}/file", *PRIVATE)),
        ]
        bystanders = [
            # A container that has the disk mounted without using it, and has no umount program.
            stack.enter_context(
                running(machine, f"mount --bind {point} {backup}; mount --bind /dev/null /bin/umount", *PRIVATE)
            ),
            # A container that has another directory at the path of the mount point.
            stack.enter_context(running(machine, elsewhere, *PRIVATE)),
            # A user of another file system below the mount point, and a reader of the device.
            stack.enter_context(running(machine, f"cd {point}/tmp")),
            stack.enter_context(running(machine, f"exec 3<{device}")),
        ]

        report = machine.offline(resource)

        assert (ResourceState.OFFLINE, "") == (report.state, report.detail)
        assert is_free(device)
        assert all(each.wait(10) < 0 for each in users)
        assert [None] * len(bystanders) == [each.poll() for each in bystanders]


@pytest.mark.parametrize(("kind", "then"), [("ext4", ":"), ("btrfs", ":"), ("xfs", "xfs_io -x -c shutdown .")])
def test_users_of_a_lazily_unmounted_disk_are_killed(machine: Machine, kind: str, then: str) -> None:
    script = f"cd {machine.point}; exec 3>file; umount -l {machine.point}; {then}; cd /"
    with lun(machine, kind) as (device, resource), running(machine, script) as user:
        machine.driver.wait_state(resource, ResourceState.FAILED)
        machine.terminate(resource)

        assert is_free(device)
        assert user.wait(10) < 0


def test_hidden_holders_are_found(machine: Machine) -> None:
    """Covers a namespace without processes, a locked mount in a user namespace, a raw writer and a frozen
    file system.
    """
    pin = machine.folder / "pin"
    pin.touch()
    with lun(machine) as (device, resource):
        # The kernel pins only a namespace with a higher id than the current one, and ids are allocated per processor.
        pinning = ("unshare", f"--mount={pin}", "--propagation", "private", "true")
        for cpu in os.sched_getaffinity(0):
            if not machine.mounted(pin):
                machine.run("taskset", "-c", str(cpu), *pinning, check=False)
        assert machine.mounted(pin)
        with (
            running(machine, ":", "unshare", "--user", "--map-root-user", "--mount") as sandbox,
            running(machine, f"exec 3<>{device}") as writer,
        ):
            machine.run("fsfreeze", "--freeze", str(machine.point))

            report = machine.offline(resource)

            assert (ResourceState.OFFLINE, "") == (report.state, report.detail)
            assert is_free(device)
            assert writer.wait(10) < 0
            assert sandbox.poll() is None
        machine.run("umount", str(pin))


@pytest.mark.parametrize("kind", ["ext4", "btrfs"])
def test_a_process_with_a_bound_unix_socket_is_killed(machine: Machine, kind: str) -> None:
    def bind(path: Path) -> str:
        code = "import os, socket, time; s = socket.socket(socket.AF_UNIX); s.bind('s'); os.chdir('/')"
        return f"cd {path}; exec {sys.executable} -c \"{code}; print('ready', flush=True); time.sleep(600)\""

    with (
        lun(machine, kind) as (device, resource),
        running(machine, bind(machine.point)) as holder,
        running(machine, f"mkdir {machine.point}/d; {bind(machine.point / 'd')}", "unshare", "--net") as contained,
        running(machine, bind(directory(machine, "other"))) as bystander,
    ):
        report = machine.offline(resource)

        assert (ResourceState.OFFLINE, "", True) == (report.state, report.detail, is_free(device))
        assert (holder.wait(10) < 0, contained.wait(10) < 0, bystander.poll()) == (True, True, None)


def test_a_bind_mount_that_a_user_namespace_has_inherited_is_removed(machine: Machine) -> None:
    export = directory(machine, "export")
    export.chmod(0o751)
    os.chown(export, 12, 34)
    with lun(machine) as (device, resource):
        machine.run("sh", "-ec", f"mkdir {machine.point}/data; mount --bind {machine.point}/data {export}")
        with running(machine, ":", "unshare", "--user", "--map-root-user", "--mount") as sandbox:
            report = machine.offline(resource)

            assert (ResourceState.OFFLINE, "", True) == (report.state, report.detail, is_free(device))
            assert sandbox.poll() is None
    assert (0o751, 12, 34) == (export.stat().st_mode & 0o777, export.stat().st_uid, export.stat().st_gid)


def test_a_disk_that_the_kernel_holds_is_not_reported_offline(machine: Machine) -> None:
    """The mount point is empty, and no process has a file open."""
    with lun(machine) as (device, resource):
        machine.run("truncate", "--size=1M", f"{machine.point}/image")
        inner = machine.run(*ATTACH_LOOP, f"{machine.point}/image").strip()
        try:
            machine.run("umount", "--lazy", str(machine.point))
            machine.driver.wait_state(resource, ResourceState.FAILED)
            machine.driver.send(TerminateResource(resource=resource.resource, epoch=1))
            report = machine.driver.wait_state(resource, ResourceState.FAILED, ResourceState.OFFLINE)
            assert ResourceState.FAILED is report.state
            assert "cannot be detached: it is still used by" in report.detail
        finally:
            output("losetup", "--detach", inner)
        machine.terminate(resource)
        assert is_free(device)


def test_an_idle_disk_that_has_died_fails(machine: Machine) -> None:
    with lun(machine, is_alive_interval_ms=200) as (device, resource):
        machine.run("sync", "-f", str(machine.point))
        os.truncate(machine.folder / "disk", 0)
        output("losetup", "--set-capacity", device)

        # If the file system has written since the sync above, the check's own sync fails, or the kernel is first.
        detail = machine.driver.wait_state(resource, ResourceState.FAILED).detail
        symptoms = "its first block cannot be read", "the disk does not respond", "or the disk has failed"
        assert any(symptom in detail for symptom in symptoms), detail
        machine.terminate(resource)


def test_emergency_read_only_counts_as_read_only() -> None:
    line = "40 30 7:0 / /srv/a\u00a0b rw,relatime - ext4 /dev/loop0 rw,errors=remount-ro{}\n"
    assert [False, True] == [mounts(line.format(more))[0].read_only for more in ("", ",emergency_ro")]
    assert mounts(line)[0].point == "/srv/a\u00a0b"


@pytest.mark.parametrize(("kind", "rule"), [("xfs", 1), ("ext4", 5)])
def test_a_full_check_after_a_crash_replays_the_journal_first(machine: Machine, kind: str, rule: int) -> None:
    resource = machine.spec(machine.disk(kind), DiskRunChkDsk=rule)
    # Without the mount, the ioctl below would shut down the file system that holds the mount point.
    assert ResourceState.ONLINE is (report := machine.driver.online(resource)).state, report
    assert machine.mounted()
    # FS_IOC_SHUTDOWN after a flush of the log leaves the changes in the journal only.
    crash = (
        "import fcntl, os, struct, sys; os.chdir(sys.argv[1]); [os.makedirs(f'{n}/below') for n in range(50)];"
        "fcntl.ioctl(os.open('.', os.O_RDONLY), 0x8004587D, struct.pack('I', 1))"
    )
    machine.run(sys.executable, "-c", crash, str(machine.point))
    machine.terminate(resource)
    machine.wait_gone(resource.private["Disk"])

    report = machine.driver.online(resource, epoch=2)

    assert ResourceState.ONLINE is report.state, report.detail
    assert "below\n" == machine.run("ls", f"{machine.point}/49")


def test_a_node_with_files_in_the_mount_point_is_not_ready(tmp_path: Path) -> None:
    (tmp_path / "disk").touch()
    values = {"Disk": str(tmp_path / "disk"), "MountPoint": str(tmp_path / "point"), "FileSystem": ""}
    assert not PhysicalDisk.ready(values)
    (tmp_path / "point").mkdir()
    assert not PhysicalDisk.ready(values)

    (tmp_path / "point" / ".keep").touch()

    assert "is not empty; the mount would hide its contents (.keep)" in PhysicalDisk.ready(values)[0]


@pytest.mark.skipif(not os.path.exists("/usr/lib/ocf/resource.d/heartbeat/Filesystem"), reason="needs resource-agents")
def test_the_agent_filesystem_is_offline_only_when_its_disk_is_free(modprobe: None, machine: Machine) -> None:
    device, backup = output(*ATTACH_LOOP, machine.disk()), directory(machine, "backup")
    try:
        values = {"Agent": "Filesystem", "device": device, "directory": str(machine.point), "fstype": "ext4"}
        resource = spec("agent", "OCF Agent", pending_timeout_ms=60_000, **values)
        assert ResourceState.ONLINE is (report := machine.driver.online(resource)).state, report
        with running(machine, f"mount --bind {machine.point} {backup}; umount {machine.point}", *PRIVATE) as container:
            assert "" == machine.offline(resource).detail
            assert (is_free(device), container.poll()) == (True, None)
    finally:
        output("losetup", "--detach", device)


@pytest.mark.skipif(not os.path.exists("/usr/lib/ocf/resource.d/heartbeat/Filesystem"), reason="needs resource-agents")
def test_a_repair_by_the_agent_filesystem_is_an_event(modprobe: None, machine: Machine) -> None:
    device = output(*ATTACH_LOOP, machine.disk())
    try:
        for request in (f"write {__file__} ledger", "clri /ledger", "ssv state 2"):
            output("debugfs", "-w", "-R", request, device)
        values = {"Agent": "Filesystem", "device": device, "directory": str(machine.point), "fstype": "ext4"}
        resource = spec("agent", "OCF Agent", pending_timeout_ms=60_000, run_fsck="force", **values)
        machine.driver.online(resource)
        machine.offline(resource)
        (event,) = (report for report in machine.driver.reports if isinstance(report, EventReported))
        assert "has repaired" in event.text
    finally:
        output("losetup", "--detach", device)


RELEASE_WITH_AN_OPEN_FILE = """
import sys
from clussvc.system.storage import unmounting
unmounting.RELEASE_TIMEOUT_S = 0
with open(f"{sys.argv[2]}/file", "w"):
    unmounting.release(unmounting.MountedDisk(device=sys.argv[1], point=sys.argv[2]), grace_s=0, warn=print)
"""


def test_a_file_that_the_monitor_itself_has_open_is_named(machine: Machine) -> None:
    """No resource has the disk online, because its health check would be a second user now and then."""
    device, point = output(*ATTACH_LOOP, machine.disk()), directory(machine, "point")
    try:
        machine.run("mount", device, str(point))
        printed = machine.run(sys.executable, "-c", RELEASE_WITH_AN_OPEN_FILE, device, str(point), check=False)
        machine.run("umount", str(point))
    finally:
        output("losetup", "--detach", device)

    assert f"still used by the resource monitor itself, which has {point}/file open" in printed
