"""Physical Disk: a file system on a disk that several nodes reach, mounted on the one that owns the group.

Online finds the disk, makes sure that nobody else has it, recognises and checks what lies on it, and mounts it. Offline
ends whoever still uses it and unmounts. It counts as offline only when the kernel confirms that the device is free; see
:mod:`clussvc.linux.unmounting`.

What keeps other nodes from it is told at :mod:`clussvc.resources.types.disk_layers`.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Mapping, Sequence
from typing import Any, ClassVar, Final

from clussvc.linux import file_systems, mounts, unmounting, volumes
from clussvc.linux.file_systems import FileSystem
from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue
from clussvc.model.probes import Activity
from clussvc.model.states import StateChangeReason
from clussvc.resources.type_info import Claim, PropertyInfo, ResourceTypeInfo
from clussvc.resources.types import disk_layers, disk_properties, mount_point
from clussvc.resources.types.base import Resource, ResourceType, text_property
from clussvc.resources.types.disk_check import RULES, check_before_mount, check_identity, look_after_failure, run_long
from clussvc.resources.types.needs import missing
from clussvc.resources.types.trial import Trial

GRACE_S: Final = 1.0
"""How long who still uses the disk has to end by himself, where nothing hurries."""
SYNC_S: Final = 2.0
"""How long what was written has to reach the disk when it is terminated."""
RUNDOWN_SYNC_S: Final = 0.05
"""The same when the node has lost its lease: others take over when its release budget is over."""


class PhysicalDisk(ResourceType):
    """See the module."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Physical Disk",
        description="A file system on a disk that all possible owners reach, mounted where its group is.",
        private=(
            PropertyInfo(
                name="Disk",
                kind="S",
                required=True,
                doc="/dev/disk/by-id/... (a disk or a partition), VG/LV, or a plain file on shared storage.",
            ),
            PropertyInfo(
                name="MountPoint",
                kind="S",
                required=True,
                doc="The folder where it is mounted, the same on all nodes; made if it is missing, else empty.",
            ),
            PropertyInfo(
                name="FileSystem", kind="S", default="", doc="ext4, xfs, btrfs, ...; empty: whatever is recognised."
            ),
            PropertyInfo(name="MountOptions", kind="S", default="", doc="As of mount(8), such as noatime,nodev."),
            PropertyInfo(
                name="SkipChkdsk", kind="D", default=0, maximum=1, doc="1: mount without any check. 0: check first."
            ),
            PropertyInfo(
                name="ConditionalMount",
                kind="D",
                default=1,
                maximum=1,
                doc="1: mount only what is whole, or could be repaired. 0: mount a damaged file system as well.",
            ),
            PropertyInfo(
                name="DiskRunChkDsk",
                kind="D",
                default=0,
                maximum=5,
                doc="0: the check that belongs before a mount. 1, 2: a full check, which repairs ext2, ext3 and ext4"
                " and only reports damage of XFS and btrfs. 4: none. 5: a full check without repairs.",
            ),
            PropertyInfo(
                name="Signature",
                kind="S",
                default="",
                doc="The UUID of the file system, by which the disk is known again; filled in by the first online.",
            ),
            PropertyInfo(
                name="Passphrase",
                kind="S",
                default="",
                secret=True,
                doc="Of an encrypted disk (LUKS) that no token in its header opens. It lies on the disks of all nodes.",
            ),
        ),
        resource_class="Storage",
        claims=(Claim(kind="disk", properties=("Disk", "Signature")),),
        version=2,
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._held: dict[str, str] | None = None
        """What was written down of what this resource has made; see :mod:`clussvc.resources.types.disk_layers`."""
        self._size = 0
        """Bytes of the disk when it was looked last."""

    # --- questions without a resource -----------------------------------------------------------------------------

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """The forms of Disk and MountPoint, and the checks that there are."""
        wrong = []
        point, disk = str(values["MountPoint"]), str(values["Disk"])
        if not os.path.isabs(point) or os.path.normpath(point) in ("/", "//"):
            wrong.append(
                f"MountPoint is {point!r}; it must be the absolute path of a folder of its own, such as /srv/data"
            )
        if not os.path.isabs(disk) and disk.count("/") != 1:
            wrong.append(f"Disk is {disk!r}; it must be the absolute path of a device or of a file, or VG/LV")
        if values["DiskRunChkDsk"] not in RULES:
            wrong.append(f"DiskRunChkDsk is {values['DiskRunChkDsk']}; there are {', '.join(map(str, RULES))}")
        return wrong

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Compare the values with the disk and with the kernel's driver, without mounting."""
        return list(disk_properties.problems(values, trial))

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Whether the node reaches the disk, has what its file system needs, and can use the mount point."""
        disk, problem = str(values["Disk"]), mount_point.problem_with(os.path.realpath(str(values["MountPoint"])))
        of_point = (problem,) if problem else ()
        if volumes.split_name(disk):
            return (*missing(programs=("lvm",)), *of_point)
        if not os.path.exists(disk):
            return (f"this node does not reach the disk {disk}", *of_point)
        tools = file_systems.KINDS.get(str(values["FileSystem"]), file_systems.NOTHING_KNOWN)
        return (*missing(programs=("mount", "blkid", *tools.quick[:1])), *of_point)

    def find_running(self) -> str | Activity:
        """Whether this node uses the disk, at any mount point and under any name."""
        return disk_layers.find_use(text_property(self.resource, "Disk"))

    # --- online ---------------------------------------------------------------------------------------------------

    def online(self) -> None:
        """Find, check, mount."""
        disk, point = text_property(self.resource, "Disk"), os.path.realpath(text_property(self.resource, "MountPoint"))
        if self.resource.instance:
            raise ClusterError(
                "one-node",
                "a disk is mounted on one node at a time, and its group runs on several: use disks of the nodes",
            )
        mount_point.prepare(self.resource, point)
        self._note(point=point)
        with contextlib.ExitStack() as until_mounted:
            device, found = disk_layers.take(self.resource, disk, self._run, self._note, until_mounted)
            check_identity(self.resource, disk, found, alone=not (self._held or {}).get("shared"))
            check_before_mount(self.resource, disk, device, found, lambda: self._replay_log(disk, device, point, found))
            self._mount(disk, device, point, found)
        if not os.statvfs(point).f_bavail:
            self.resource.log_warning(f"{disk} is full: programs that write to {point} will fail until there is room")

    def _note(self, **more: Any) -> None:
        """Write down what is about to be made."""
        held = {**(self._held or {}), **more}
        self.resource.remember(held)
        self._held = held

    def _replay_log(self, disk: str, device: str, point: str, found: FileSystem) -> None:
        """Mount and unmount the file system, so that the kernel completes what a crash has left in its log."""
        self._mount(disk, device, point, found)
        mounted = unmounting.MountedDisk(device=device, point=point)
        unmounting.release(mounted, grace_s=GRACE_S, tell=self.resource.log_warning)
        # From here on, whoever uses the device did not get it from this resource.
        self._note(device="", mount_id=None)

    def _mount(self, disk: str, device: str, point: str, found: FileSystem) -> None:
        self._note(device=device, kind=found.kind)
        options = text_property(self.resource, "MountOptions")
        if found.kind.startswith("ext") and "errors=" not in options:
            # Else damage that the kernel meets would be written over, and nobody would know.
            options = ",".join(filter(None, (options, "errors=remount-ro")))
        wanted = () if "ro" in options.split(",") else ("-w",)
        words = ("mount", *wanted, "-t", found.kind, "-o", options or "defaults", device, point)
        done = run_long(self.resource, words, device)
        if done.status:
            more = look_after_failure(self.resource, device, found, done.output)
            raise ClusterError("not-mounted", f"{disk} cannot be mounted at {point}: {done.output}{more}")
        if mount := mounts.mount_at(point, device):
            self._note(mount_id=mount.number)

    def _run(self, words: Sequence[str]) -> tuple[int, str]:
        done = self.resource.run(words, environment={"LC_ALL": "C"})
        return done.status, done.output

    # --- while it is online ---------------------------------------------------------------------------------------

    def looks_alive(self) -> bool:
        """Whether it is mounted, and can be written to if it could."""
        return self._trouble() is None

    def is_alive(self) -> bool:
        """The same, and whether the disk is still this node's and takes what is written. Raises what is wrong."""
        trouble = self._trouble()
        if trouble is None and self._held is not None:
            try:
                file_systems.sync_folder(self._held["point"])
                trouble = disk_layers.trouble_with(self._held, self._size) or None
                self._size = disk_layers.follow_growth(self.resource, self._held, self._size)
            except OSError as error:
                trouble = f"the disk does not answer: {error.strerror}"
        if trouble is not None:
            raise ClusterError("disk-lost", trouble)
        return True

    def _trouble(self) -> str | None:
        held = self._held
        if held is None:
            return "the disk is not mounted"
        mount = mounts.mount_at(held["point"], held.get("device", ""))
        if mount is None:
            return f"{held['point']} was unmounted by somebody else"
        if mount.read_only and "ro" not in text_property(self.resource, "MountOptions").split(","):
            return (
                f"the kernel writes no more to {held['point']}, since it has met damage or the disk has failed: its"
                " messages (dmesg) tell which"
            )
        return None

    # --- the end --------------------------------------------------------------------------------------------------

    def prepare_offline(self) -> None:
        """Write what is in memory, as long as that gets on, so that the rest is short."""
        if self._held is not None:
            run_long(self.resource, ("sync", "-f", self._held["point"]), self._held["device"])

    def offline(self) -> None:
        """Unmount; who still uses it is asked to end, and then ended."""
        self._end(GRACE_S, None)

    def terminate(self) -> None:
        """The same without a grace. A node that must let go of everything has no time to write much."""
        self._end(0, RUNDOWN_SYNC_S if self.resource.reason is StateChangeReason.RUNDOWN else SYNC_S)

    def _end(self, grace_s: float, sync_s: float | None) -> None:
        if self._held is not None:
            disk_layers.give_back(self._held, grace_s=grace_s, sync_s=sync_s, tell=self.resource.log_warning)
            self._held = None
            self.resource.forget()

    def service_runs(self) -> bool:
        """Whether what this resource has mounted is there."""
        held = self._held or {}
        return bool(held.get("device")) and mounts.mount_at(held["point"], held["device"]) is not None

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Give back what a dead monitor had taken."""
        disk_layers.give_back(record, grace_s=0, sync_s=SYNC_S, tell=lambda text: None)
