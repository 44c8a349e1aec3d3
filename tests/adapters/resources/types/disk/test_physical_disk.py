"""Physical Disk on image files with real file systems: mounting, unmounting and failures."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
import sys
import time
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import (
    DeadmanFired,
    EverythingTerminated,
    MonitorDied,
    PropertyChanged,
    ProviderSpec,
    ResourceLogged,
    TerminateEverything,
    WarningChanged,
)
from clussvc.model.resources.data.disk_protection import FENCE_WAIT_LEVEL, PROTECTED, PROTECTION_KEY, UNPROTECTED
from clussvc.model.states import ResourceState
from clussvc.resources.types.disk.growth import file_system_bytes
from tests.adapters.resources.conftest import wait_until
from tests.adapters.resources.types.disk.machine import MAKERS, Machine, machine, needs_loops
from tests.loop_devices import ATTACH_LOOP

__all__ = ["machine"]
pytestmark = needs_loops


@pytest.mark.parametrize("kind", list(MAKERS))
def test_written_data_survive_a_remount(machine: Machine, kind: str) -> None:
    """No mount or loop device is left while the resource is offline."""
    disk = machine.disk(kind)
    resource = machine.spec(disk)

    assert ResourceState.ONLINE is (report := machine.driver.online(resource)).state, report
    machine.run("sh", "-c", f"echo kept > {machine.point}/file")
    assert "" == machine.offline(resource).detail
    assert not machine.mounted()
    machine.wait_gone(disk)
    assert not list(machine.point.iterdir())

    assert ResourceState.ONLINE is machine.driver.online(resource, epoch=2).state
    assert "kept\n" == machine.run("cat", f"{machine.point}/file")


@pytest.mark.parametrize("protection", [PROTECTED, UNPROTECTED])
def test_a_locked_image_is_protected_and_a_plain_device_is_not(machine: Machine, protection: str) -> None:
    disk = str(machine.disk())
    with contextlib.ExitStack() as stack:
        if protection == UNPROTECTED:
            disk = machine.run(*ATTACH_LOOP, disk).strip()
            stack.callback(machine.run, "losetup", "--detach", disk)
        signature = machine.run("blkid", "-p", "-o", "value", "-s", "UUID", disk).strip()
        resource = replace(machine.spec(disk, Signature=signature), level=FENCE_WAIT_LEVEL)

        assert ResourceState.ONLINE is machine.driver.online(resource).state
        stack.callback(machine.offline, resource)
        reports = machine.driver.received(WarningChanged)
        assert [protection] == [report.text for report in reports if report.key == PROTECTION_KEY]


def test_a_full_disk_warns_until_space_is_freed(machine: Machine) -> None:
    assert ResourceState.ONLINE is machine.driver.online(machine.spec(machine.disk())).state

    assert "No space left" in machine.run("cp", "--sparse=never", "/dev/zero", f"{machine.point}/file", check=False)
    raised = machine.driver.wait(WarningChanged, lambda each: each.key == "disk-space")
    assert "full; free space" in raised.text

    machine.run("rm", f"{machine.point}/file")
    machine.driver.wait(WarningChanged, lambda each: each.key == "disk-space" and not each.text)
    assert machine.mounted()


def test_a_remaining_user_is_logged_and_killed(machine: Machine) -> None:
    """A foreign process has a file open, and ignores SIGTERM."""
    disk = machine.disk()
    resource = machine.spec(disk)
    machine.driver.online(resource)
    user = subprocess.Popen(
        machine.enter(
            sys.executable,
            "-c",
            f"import signal, time; signal.signal(15, signal.SIG_IGN); f = open('{machine.point}/f', 'w');"
            "print('ready', flush=True); time.sleep(600)",
        ),
        stdout=subprocess.PIPE,
    )
    assert user.stdout is not None and user.stdout.readline() == b"ready\n"

    assert "" == machine.offline(resource).detail

    said = next(
        each.text for each in machine.driver.reports if isinstance(each, ResourceLogged) and "still used" in each.text
    )
    assert f"(process {user.pid})" in said
    assert -signal.SIGKILL == user.wait(10)
    user.stdout.close()
    assert not machine.mounted()


def test_the_mount_is_removed_from_other_namespaces(machine: Machine) -> None:
    """A mount namespace that was created meanwhile would keep the disk in use forever."""
    disk = machine.disk()
    resource = machine.spec(disk)
    machine.driver.online(resource)
    copy = subprocess.Popen(
        machine.enter("unshare", "--mount", "--propagation", "private", "sh", "-c", "echo ready; exec sleep 600"),
        stdout=subprocess.PIPE,
    )
    assert copy.stdout is not None and copy.stdout.readline() == b"ready\n"
    try:
        assert "" == machine.offline(resource).detail
        machine.wait_gone(disk)
        assert copy.poll() is None, "who only has a copy is left alone"
    finally:
        copy.kill()
        copy.wait(10)
        copy.stdout.close()


def test_a_killed_monitor_leaves_nothing(machine: Machine) -> None:
    """The next monitor unmounts the dead one's mount, including foreign mounts below it."""
    disk = machine.disk()
    resource = machine.spec(disk)
    machine.driver.online(resource)
    machine.run("mkdir", f"{machine.point}/below")
    machine.run("mount", "-t", "tmpfs", "tmpfs", f"{machine.point}/below")

    os.kill(machine.driver.host.pid, signal.SIGKILL)
    machine.driver.wait(MonitorDied)
    assert machine.mounted()
    machine.driver.start()

    assert not machine.mounted()
    machine.wait_gone(disk)


def test_a_disk_that_another_node_has_is_not_mounted(machine: Machine) -> None:
    """Two resources use one file. The second waits for the lock and gives up."""
    disk = machine.disk()
    assert ResourceState.ONLINE is machine.driver.online(machine.spec(disk)).state
    other = machine.spec(disk, "other", MountPoint=str(machine.folder / "elsewhere"), pending_timeout_ms=2_500)

    failed = machine.driver.online(other)

    assert ResourceState.FAILED is failed.state
    assert f"{disk} is locked by another node" in failed.detail
    assert not machine.mounted(machine.folder / "elsewhere")
    assert machine.mounted()


def test_a_mount_that_vanishes_is_a_failure(machine: Machine) -> None:
    resource = machine.spec(machine.disk())
    machine.driver.online(resource)
    machine.run("umount", str(machine.point))

    assert ResourceState.FAILED is machine.driver.wait_state(resource, ResourceState.FAILED).state
    assert any("was unmounted outside the cluster" in str(each) for each in machine.driver.reports)


def test_a_file_system_that_turns_read_only_is_a_failure(machine: Machine) -> None:
    """The kernel remounts a file system read-only when it finds damage."""
    resource = machine.spec(machine.disk())
    machine.driver.online(resource)
    machine.run("mount", "-o", "remount,ro", str(machine.point))

    assert ResourceState.FAILED is machine.driver.wait_state(resource, ResourceState.FAILED).state
    assert any("read-only, because" in str(each) for each in machine.driver.reports)


def test_the_disk_is_identified_by_its_signature(machine: Machine) -> None:
    """The first online records the file system. A replacement is refused until its signature is set."""
    disk = machine.disk()
    resource = machine.spec(disk)
    machine.driver.online(resource)
    noted = next(each.value for each in machine.driver.reports if isinstance(each, PropertyChanged))
    machine.offline(resource)
    machine.disk()  # Replaced by a new one.

    failed = machine.driver.online(machine.spec(disk, Signature=noted), epoch=2)

    assert ResourceState.FAILED is failed.state
    assert f"instead of {noted}" in failed.detail
    uuid = failed.detail.split("Signature=")[1].strip()
    assert ResourceState.ONLINE is machine.driver.online(machine.spec(disk, Signature=uuid), epoch=3).state
    machine.terminate(resource, epoch=3)
    assert not machine.mounted()


@pytest.mark.parametrize("kind", list(MAKERS))
def test_the_file_system_grows_online_with_its_disk(machine: Machine, kind: str) -> None:
    if kind == "ext4" and not may_resize():
        pytest.skip("to resize ext4 while it is mounted takes CAP_SYS_RESOURCE, which this machine's root lacks")
    disk = machine.disk(kind)
    machine.driver.online(machine.spec(disk))
    point = f"/proc/{machine.holder.pid}/root{machine.point}"
    before = os.statvfs(point).f_blocks

    os.truncate(disk, 2 * os.path.getsize(disk))

    wait_until(lambda: os.statvfs(point).f_blocks > before * 3 // 2, "the file system has grown")


@pytest.mark.parametrize("kind", list(MAKERS))
def test_a_disk_that_was_enlarged_before_the_start_grows_or_reports_why_not(machine: Machine, kind: str) -> None:
    disk = machine.disk(kind)
    size = os.path.getsize(disk)
    assert size == file_system_bytes(str(disk), kind)
    os.truncate(disk, 2 * size)

    machine.driver.online(machine.spec(disk))

    if kind == "ext4" and not may_resize():
        machine.driver.wait(WarningChanged, lambda each: "could not be grown" in each.text)
    else:
        point = f"/proc/{machine.holder.pid}/root{machine.point}"
        wait_until(lambda: shutil.disk_usage(point).total > size, "the file system has grown")


def test_a_nested_mount_needs_a_dependency(machine: Machine) -> None:
    """Without a dependency the inner disk is refused. With one, both go online and offline."""
    outer = machine.spec(machine.disk(name="outer"), "outer")
    inner = machine.spec(machine.disk(name="inner"), "inner", MountPoint=f"{machine.point}/inner")
    machine.driver.online(outer)

    refused = machine.driver.online(inner)
    assert f"is on the disk that is mounted at {machine.point}" in refused.detail

    provider = ProviderSpec(name="outer", type="Physical Disk", private=outer.private)
    assert ResourceState.ONLINE is machine.driver.online(replace(inner, providers=(provider,)), epoch=2).state
    machine.offline(inner, epoch=2)
    machine.offline(outer, epoch=2)
    assert not machine.mounted()


def test_a_lost_lease_unmounts_without_a_full_flush(machine: Machine) -> None:
    """Cached writes are lost as in a power failure, and synced data survive."""
    disk = machine.disk(size_mb=512)
    resource = machine.spec(disk)
    machine.driver.online(resource)
    machine.run("sh", "-c", f"echo kept > {machine.point}/kept; sync {machine.point}/kept")
    machine.run("dd", "if=/dev/zero", f"of={machine.point}/big", "bs=1M", "count=300")
    begin_s = time.monotonic()

    machine.driver.expire_lease()
    assert () == machine.driver.wait(DeadmanFired).left
    took_s = time.monotonic() - begin_s

    assert not machine.mounted()
    assert took_s < 4
    machine.driver.renew_lease()
    machine.driver.send(TerminateEverything(ticket=2, why="heard"))
    machine.driver.wait(EverythingTerminated)
    assert ResourceState.ONLINE is machine.driver.online(resource, epoch=2).state
    assert "kept\n" == machine.run("cat", f"{machine.point}/kept")


def may_resize() -> bool:
    """Return whether this process has CAP_SYS_RESOURCE."""
    line = next(line for line in Path("/proc/self/status").read_text().splitlines() if line.startswith("CapEff"))
    return bool(int(line.split()[1], 16) >> 24 & 1)


def test_a_users_links_redirect_neither_the_mount_nor_the_image(machine: Machine) -> None:
    """The mount point and the image are in a directory of that user, where both work without links."""
    home, roots, disk = machine.folder / "home", machine.folder / "roots", machine.disk()
    home.mkdir()
    roots.mkdir()
    shutil.chown(home, "games")
    for name, target in (("link", roots), ("image", disk)):
        (home / name).symlink_to(target)
        os.lchown(home / name, home.stat().st_uid, -1)

    for number, point in enumerate((home / "link", home / "link/new/deeper")):
        report = machine.driver.online(machine.spec(disk, f"point{number}", MountPoint=str(point)))
        assert f"{home}/link is a symbolic link" in report.detail
    assert f"{home}/image is a symbolic link" in machine.driver.online(machine.spec(f"{home}/image", "image")).detail
    assert not list(roots.iterdir())

    Path(disk).replace(home / "image")
    resource = machine.spec(f"{home}/image", MountPoint=f"{home}/data")
    assert ResourceState.ONLINE is (report := machine.driver.online(resource)).state, report
    assert machine.mounted(home / "data")
    assert "" == machine.offline(resource).detail
    assert not machine.mounted(home / "data")


@pytest.mark.parametrize(
    ("is_image", "options", "expected"),
    [
        (True, "", os.ST_NOSUID | os.ST_NODEV),
        (True, "defaults,noatime", os.ST_NOSUID | os.ST_NODEV),
        (True, "suid", os.ST_NODEV),
        (True, "dev,suid", 0),
        (False, "", 0),
    ],
)
def test_an_image_file_gives_no_privileges(machine: Machine, is_image: bool, options: str, expected: int) -> None:
    with contextlib.ExitStack() as cleanup:
        disk = machine.disk()
        if not is_image:
            disk = subprocess.run([*ATTACH_LOOP, disk], check=True, capture_output=True, text=True).stdout.strip()
            cleanup.callback(subprocess.run, ["losetup", "--detach", disk], check=True)
        signature = machine.run("blkid", "-p", "-o", "value", "-s", "UUID", disk).strip()
        resource = machine.spec(disk, MountOptions=options, Signature=signature)
        assert ResourceState.ONLINE is machine.driver.online(resource).state
        flags = os.statvfs(f"/proc/{machine.holder.pid}/root{machine.point}").f_flag
        machine.offline(resource)

    assert expected == flags & (os.ST_NOSUID | os.ST_NODEV)
