"""Fixtures for disk tests: a mount namespace with a resource monitor, and image files with real file systems."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import TakeOffline, TerminateResource
from clussvc.model.states import ResourceState
from clussvc.system.storage.loop_devices import devices_of
from tests.adapters.resources.conftest import COMMAND, SLOWNESS, WAIT_S, Driver, spec, wait_until

MAKERS = {
    "ext4": (("mkfs.ext4", "-q", "-F"), 16),
    "xfs": (("mkfs.xfs", "-q", "-f"), 320),
    "btrfs": (("mkfs.btrfs", "-q", "-f"), 128),
}
"""The mkfs command and the minimum size in MB for each file system."""

needs_loops = pytest.mark.skipif(
    os.geteuid() != 0 or not os.path.exists("/dev/loop-control"), reason="mounting files needs root and loop devices"
)


def needs(kind: str) -> None:
    """Skip the test if this machine does not support the file system."""
    if shutil.which(MAKERS[kind][0][0]) is None:
        pytest.skip(f"{MAKERS[kind][0][0]} is missing (packages e2fsprogs, xfsprogs, btrfs-progs)")
    subprocess.run(["modprobe", "-q", kind], check=False) if shutil.which("modprobe") else None
    if f"\t{kind}\n" not in Path("/proc/filesystems").read_text():
        pytest.skip(f"this kernel has no {kind}")


@dataclass
class Machine:
    """A mount namespace with a monitor in it."""

    folder: Path
    holder: subprocess.Popen[bytes]
    driver: Driver

    @property
    def point(self) -> Path:
        """The mount point of the disk."""
        return self.folder / "point"

    def run(self, *words: str, check: bool = True) -> str:
        """Run a command in the namespace."""
        return subprocess.run(
            self.enter(*words), check=check, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=60
        ).stdout

    def enter(self, *words: str) -> tuple[str, ...]:
        """Return the command line that runs a command in the namespace."""
        return ("nsenter", "-t", str(self.holder.pid), "-m", "--", *words)

    def disk(self, kind: str = "ext4", name: str = "disk", size_mb: int = 0) -> str:
        """Create an image file with a file system of that kind."""
        needs(kind)
        maker, least_mb = MAKERS[kind]
        path = self.folder / name
        with path.open("wb") as file:
            file.truncate((size_mb or least_mb) << 20)
        subprocess.run([*maker, str(path)], check=True, capture_output=True, timeout=60)
        return str(path)

    def mounted(self, point: Path | None = None) -> bool:
        """Return whether anything is mounted there."""
        table = Path(f"/proc/{self.holder.pid}/mountinfo").read_text()
        return f" {point or self.point} " in table

    def spec(self, disk: str, name: str = "disk", **changes: object) -> object:
        """Return a Physical Disk resource for that disk."""
        values = {"Disk": disk, "MountPoint": str(self.point), "pending_timeout_ms": 10_000 * SLOWNESS, **changes}
        return spec(name, "Physical Disk", **values)

    def wait_gone(self, disk: str) -> None:
        """Wait until no loop device uses the file. Any program that scans all disks may delay that."""
        wait_until(lambda: not devices_of(disk), f"{disk} is free")

    def offline(self, resource: object, epoch: int = 1) -> object:
        """Take the resource offline and return the report."""
        self.driver.send(TakeOffline(resource=resource.resource, epoch=epoch))
        return self.driver.wait_state(resource, ResourceState.OFFLINE, ResourceState.FAILED)

    def terminate(self, resource: object, epoch: int = 1) -> None:
        """Terminate the resource, as the service does after every failure."""
        self.driver.send(TerminateResource(resource=resource.resource, epoch=epoch))
        self.driver.wait_state(resource, ResourceState.OFFLINE)


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    """Provide a machine whose namespace ends with the test, whatever is mounted in it."""
    holder = subprocess.Popen(
        ["unshare", "--mount", "--propagation", "private", "sh", "-c", "echo ready; exec sleep 3600"],
        stdout=subprocess.PIPE,
    )
    assert holder.stdout is not None and holder.stdout.readline() == b"ready\n"
    made = Machine(tmp_path, holder, None)
    # Releasing a busy disk searches all processes and namespaces, which takes seconds while other tests run labs.
    made.driver = Driver(tmp_path / "run", command=made.enter(*COMMAND), hang_ms=15_000 * SLOWNESS, wait_s=2 * WAIT_S)
    try:
        made.driver.start()
        yield made
        made.driver.finish()
        left = Path(f"/proc/{holder.pid}/mountinfo").read_text()
        assert str(tmp_path) + "/" not in left, left
    finally:
        made.driver.host.stop(15_000)
        holder.kill()
        holder.wait(10)
        holder.stdout.close()
