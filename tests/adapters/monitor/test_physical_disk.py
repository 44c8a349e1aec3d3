"""Physical Disk on plain files with real file systems: coming, going, and what can happen meanwhile."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.monitoring import (
    DeadmanFired,
    EverythingTerminated,
    MonitorDied,
    PropertyChanged,
    ProviderSpec,
    ResourceLogged,
    TerminateEverything,
)
from clussvc.model.states import ResourceState
from tests.adapters.monitor.conftest import wait_until
from tests.adapters.monitor.disks import MAKERS, Machine, machine, needs_loops

__all__ = ["machine"]
pytestmark = needs_loops


@pytest.mark.parametrize("kind", list(MAKERS))
def test_what_is_written_follows(machine: Machine, kind: str) -> None:
    """Mounted, written to, unmounted, mounted again: and nothing is left between."""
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


def test_who_still_uses_it_is_named_and_ended(machine: Machine) -> None:
    """A process of somebody else has a file open, and would not end by itself."""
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
        each.text for each in machine.driver.seen if isinstance(each, ResourceLogged) and "still used" in each.text
    )
    assert f"(process {user.pid})" in said
    assert -signal.SIGKILL == user.wait(10)
    user.stdout.close()
    assert not machine.mounted()


def test_copies_of_the_mount_go_as_well(machine: Machine) -> None:
    """A mount namespace that was made meanwhile would keep the disk in use for ever."""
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
    """The next monitor unmounts what the dead one had mounted, with what others have mounted below."""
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
    """Two monitors with one file: the second one waits, and gives up."""
    disk = machine.disk()
    assert ResourceState.ONLINE is machine.driver.online(machine.spec(disk)).state
    other = machine.spec(disk, "other", MountPoint=str(machine.folder / "elsewhere"), pending_timeout_ms=2_500)

    failed = machine.driver.online(other)

    assert ResourceState.FAILED is failed.state
    assert f"{disk} is locked: another node still has it" in failed.detail
    assert not machine.mounted(machine.folder / "elsewhere")
    assert machine.mounted()


def test_a_mount_that_vanishes_is_a_failure(machine: Machine) -> None:
    """Somebody unmounts it."""
    resource = machine.spec(machine.disk())
    machine.driver.online(resource)
    machine.run("umount", str(machine.point))

    assert ResourceState.FAILED is machine.driver.wait_state(resource, ResourceState.FAILED).state
    assert any("was unmounted by somebody else" in str(each) for each in machine.driver.seen)


def test_a_file_system_that_turns_read_only_is_a_failure(machine: Machine) -> None:
    """As the kernel makes it when it meets damage."""
    resource = machine.spec(machine.disk())
    machine.driver.online(resource)
    machine.run("mount", "-o", "remount,ro", str(machine.point))

    assert ResourceState.FAILED is machine.driver.wait_state(resource, ResourceState.FAILED).state
    assert any("the kernel writes no more" in str(each) for each in machine.driver.seen)


def test_the_disk_is_known_again(machine: Machine) -> None:
    """The first online notes the file system; another one in its place is refused until it is taken for the old one."""
    disk = machine.disk()
    resource = machine.spec(disk)
    machine.driver.online(resource)
    noted = next(each.value for each in machine.driver.seen if isinstance(each, PropertyChanged))
    machine.offline(resource)
    machine.disk()  # Replaced by a new one.

    failed = machine.driver.online(machine.spec(disk, Signature=noted), epoch=2)

    assert ResourceState.FAILED is failed.state
    assert f"and not {noted}" in failed.detail
    uuid = failed.detail.split("Signature=")[1].strip()
    assert ResourceState.ONLINE is machine.driver.online(machine.spec(disk, Signature=uuid), epoch=3).state
    machine.terminate(resource, epoch=3)
    assert not machine.mounted()


@pytest.mark.parametrize("kind", list(MAKERS))
def test_a_disk_that_grows_is_followed(machine: Machine, kind: str) -> None:
    """While it is used."""
    if kind == "ext4" and not may_resize():
        pytest.skip("to resize ext4 while it is mounted takes CAP_SYS_RESOURCE, which this machine's root lacks")
    disk = machine.disk(kind)
    machine.driver.online(machine.spec(disk))
    point = f"/proc/{machine.holder.pid}/root{machine.point}"
    before = os.statvfs(point).f_blocks

    os.truncate(disk, 2 * os.path.getsize(disk))

    wait_until(lambda: os.statvfs(point).f_blocks > before * 3 // 2, "the file system has grown")


def test_a_disk_below_another_one_needs_it(machine: Machine) -> None:
    """Without a dependency it is refused; with one both come, and go in order."""
    outer = machine.spec(machine.disk(name="outer"), "outer")
    inner = machine.spec(machine.disk(name="inner"), "inner", MountPoint=f"{machine.point}/inner")
    machine.driver.online(outer)

    refused = machine.driver.online(inner)
    assert f"lies on the disk that is mounted at {machine.point}" in refused.detail

    provider = ProviderSpec(name="outer", type="Physical Disk", private=outer.private)
    assert ResourceState.ONLINE is machine.driver.online(replace(inner, providers=(provider,)), epoch=2).state
    machine.offline(inner, epoch=2)
    machine.offline(outer, epoch=2)
    assert not machine.mounted()


def test_a_lost_lease_leaves_no_time_to_write(machine: Machine) -> None:
    """What is in memory is given up, as by a loss of power; what was synced is there."""
    disk = machine.disk(size_mb=512)
    resource = machine.spec(disk)
    machine.driver.online(resource)
    machine.run("sh", "-c", f"echo kept > {machine.point}/kept; sync {machine.point}/kept")
    machine.run("dd", "if=/dev/zero", f"of={machine.point}/big", "bs=1M", "count=300")
    begin_s = time.monotonic()

    machine.driver.starve()
    assert () == machine.driver.wait(DeadmanFired).left
    took_s = time.monotonic() - begin_s

    assert not machine.mounted()
    assert took_s < 4
    machine.driver.feed()
    machine.driver.send(TerminateEverything(ticket=2, why="heard"))
    machine.driver.wait(EverythingTerminated)
    assert ResourceState.ONLINE is machine.driver.online(resource, epoch=2).state
    assert "kept\n" == machine.run("cat", f"{machine.point}/kept")


def may_resize() -> bool:
    """Whether this process has CAP_SYS_RESOURCE."""
    line = next(line for line in Path("/proc/self/status").read_text().splitlines() if line.startswith("CapEff"))
    return bool(int(line.split()[1], 16) >> 24 & 1)
