"""Physical Disk resource type: a file system on shared storage, mounted on the node that owns the group.

The disk is typically a LUN on a SAN (iSCSI or Fibre Channel). :mod:`.layers` describes how other nodes are kept from
using it.

Online finds the disk, acquires it exclusively, identifies and checks its file system, and mounts it. Offline kills the
remaining users and unmounts it. The resource counts as offline only when the kernel confirms that the device is free;
see :mod:`clussvc.system.storage.unmounting`. :mod:`.suspension` describes how a mounted disk is suspended.
"""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.probes import Activity
from clussvc.model.resources.resource_type import ExclusiveClaim
from clussvc.model.resources.traits import Capability
from clussvc.model.states import StateChangeReason
from clussvc.plugin.sdk.space import SpaceWatch
from clussvc.plugin.types.base import Resource, ResourceType, text_property
from clussvc.plugin.types.config_check import Trial
from clussvc.plugin.types.needs import missing
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.disk import layers, mount_point, properties, suspension
from clussvc.resources.types.disk.conflicts import mount_point_conflicts, volume_group_conflicts
from clussvc.resources.types.disk.fsck import (
    CHECK_MODES,
    check_before_mount,
    check_identity,
    diagnose_mount_failure,
    run_with_progress,
)
from clussvc.resources.types.disk.growth import FileSystemGrowth
from clussvc.resources.types.disk.multipath_disks import MultipathDisks
from clussvc.state.hooks.results import Verdict
from clussvc.state.hooks.views import Change
from clussvc.system.files import sync_directory
from clussvc.system.guarded import GuardedPath
from clussvc.system.host.distribution import package_hint
from clussvc.system.storage import file_systems, mounts, unmounting, volumes
from clussvc.system.storage.file_systems import FileSystem
from clussvc.system.storage.multipath import maps
from clussvc.system.storage.multipath.queueing import without_queueing

GRACE_S: Final = 1.0
"""Grace period for the remaining users of the disk in a clean stop."""
SYNC_S: Final = 2.0
"""Timeout for flushing written data when the resource is terminated."""
RUNDOWN_SYNC_S: Final = 0.05
"""Timeout for flushing after the node has lost its lease. Other nodes take over when its release budget expires."""


class PhysicalDisk(ResourceType):
    """A file system on a shared disk."""

    claimed: ClassVar = {"MountPoint": "mount point"}
    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Physical Disk",
        description="A file system on a shared disk, mounted on the node that owns its group.",
        private=(
            PropertyInfo(
                name="Disk",
                kind="S",
                required=True,
                doc="/dev/disk/by-id/... (a disk or a partition), VG/LV, or a plain file on shared storage.",
                locates_data=True,
            ),
            PropertyInfo(
                name="MountPoint",
                kind="S",
                required=True,
                doc="The mount point, the same on all nodes. It must be empty, and is created if it is missing.",
                locates_data=True,
            ),
            PropertyInfo(
                name="FileSystem", kind="S", default="", doc="ext4, xfs, btrfs, ... If empty, it is detected."
            ),
            PropertyInfo(
                name="MountOptions", kind="S", default="", doc="Options as for mount(8), such as noatime,nodev."
            ),
            PropertyInfo(
                name="SkipChkdsk", kind="D", default=0, maximum=1, doc="1: mount without any check. 0: check first."
            ),
            PropertyInfo(
                name="ConditionalMount",
                kind="D",
                default=1,
                maximum=1,
                doc="1: mount only a clean or repaired file system. 0: mount a damaged one as well.",
            ),
            PropertyInfo(
                name="DiskRunChkDsk",
                kind="D",
                default=0,
                maximum=5,
                doc="quick (0): the usual check before a mount. full (1, 2): a full check, which repairs ext2, ext3 "
                "and ext4 and only reports damage of XFS and btrfs. none (4): no check. read-only (5): a full check "
                "without repairs.",
                words=(("quick", 0), ("full", 1), ("none", 4), ("read-only", 5)),
            ),
            PropertyInfo(
                name="Signature",
                kind="S",
                default="",
                doc="The UUID of the file system, which identifies the disk. Set by the first online.",
                state="learned",
            ),
            PropertyInfo(
                name="Passphrase",
                kind="S",
                default="",
                secret=True,
                doc="The passphrase of an encrypted disk (LUKS) that no token in its header opens. It is stored "
                "on all nodes.",
            ),
        ),
        resource_class="Storage",
        claims=(ExclusiveClaim(kind="disk", properties=("Disk", "Signature")),),
        version=3,
        capabilities=(Capability.INFRASTRUCTURE, Capability.RESERVES_DISK),
    )
    suspension_limits: ClassVar[str] = (
        "Only XFS, or ext4 in a partition, a file or a logical volume (VG/LV). Not on LUKS, DRBD or software RAID, or"
        " on a logical volume that is thin, mirrored or cached or has a snapshot."
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._space, self._growth = SpaceWatch(resource), FileSystemGrowth(resource)
        self._undo_record: dict[str, str] | None = None
        """The undo record of the layers and the mount; see :mod:`.layers`."""
        self._size = 0
        """The size of the disk in bytes at the last check."""
        self._image_lock = -1
        self._multipath = MultipathDisks(resource)
        self._closing = threading.Lock()
        self._suspension: suspension.DiskSuspension | None = None

    # --- validation and probing ---------------------------------------------------------------------------------------

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check the syntax of Disk and MountPoint, and the value of DiskRunChkDsk."""
        problems = []
        point, disk = str(values["MountPoint"]), str(values["Disk"])
        if not os.path.isabs(point) or os.path.normpath(point) in ("/", "//"):
            problems.append(
                f"MountPoint is {point!r}; it must be the absolute path of a dedicated directory, such as /srv/data"
            )
        if not os.path.isabs(disk) and disk.count("/") != 1:
            problems.append(f"Disk is {disk!r}; it must be the absolute path of a device or of a file, or VG/LV")
        if values["DiskRunChkDsk"] not in CHECK_MODES:
            problems.append(
                f"DiskRunChkDsk is {values['DiskRunChkDsk']}; it must be one of {', '.join(map(str, CHECK_MODES))}"
            )
        return problems

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Compare the values with the disk and with the kernel's driver, without mounting."""
        problems = list(properties.problems(values, trial))
        if not problems and "Disk" in trial.changed:
            trial.report_disk_protection(layers.would_be_protected(str(values["Disk"])))
        return problems

    @classmethod
    def check_change(cls, change: Change) -> Iterable[Verdict]:
        """Compare the mount point and the volume group with those of other disks."""
        if change.concerns("MountPoint"):
            yield from mount_point_conflicts(change.new)
        if change.concerns("Disk"):
            yield from volume_group_conflicts(change.new)

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that the node can access the disk, has the tools for its file system, and can use the mount point."""
        disk, problem = str(values["Disk"]), mount_point.obstacle(str(values["MountPoint"]))
        of_point = (problem,) if problem else ()
        if names := volumes.split_name(disk):
            of_lvm = [f"{each}: install the package {package_hint('lvm2')}" for each in missing(programs=("lvm",))]
            return (*filter(None, of_lvm or [volumes.unlisted_devices(names[0])]), *of_point)
        if reason := GuardedPath(disk).redirection():
            return (f"Disk: {reason}", *of_point)
        if not os.path.exists(disk):  # unguarded: its links have just been checked
            return (f"this node cannot access the disk {disk}", *of_point)
        if problem := maps.single_path_problem(disk):
            return (problem, *of_point)
        tools = file_systems.KINDS.get(str(values["FileSystem"]), file_systems.UNKNOWN_KIND)
        return (*missing(programs=("mount", "blkid", *tools.quick[:1])), *of_point)

    def find_running(self) -> str | Activity:
        """Report any use of the disk on this node, at any mount point and under any name."""
        return layers.find_use(text_property(self.resource, "Disk"))

    # --- online ---------------------------------------------------------------------------------------------------

    def online(self) -> None:
        """Acquire the disk, check its file system, and mount it."""
        disk, point = self._disk(), mount_point.resolved(text_property(self.resource, "MountPoint"))
        if self.resource.instance:
            raise ClusterError(
                "one-node",
                "a disk is mounted on one node at a time, but its group runs on several: use the nodes' local disks",
            )
        mount_point.prepare(self.resource, point)
        self._multipath = MultipathDisks(self.resource)
        self._record(point=point)
        with contextlib.ExitStack() as until_mounted:
            handles = layers.Handles(until_mounted, self._multipath)
            device, found = self._acquire(disk, handles)
            check_identity(self.resource, disk, found, exclusive=not (self._undo_record or {}).get("shared"))
            check_before_mount(self.resource, disk, device, found, lambda: self._replay_log(disk, device, point, found))
            self._mount(disk, device, point, found)
            if handles.image_lock >= 0:
                self._image_lock = os.dup(handles.image_lock)
        self._space.check([point])
        self._multipath.update_warning()

    def _disk(self) -> str:
        return text_property(self.resource, "Disk")

    def _acquire(self, disk: str, handles: layers.Handles) -> tuple[str, FileSystem]:
        return layers.acquire(self.resource, disk, self._run, self._record, handles)

    def _record(self, **more: Any) -> None:
        """Add the next step to the undo record."""
        held = {**(self._undo_record or {}), **more}
        self.resource.remember(held)
        self._undo_record = held

    def _replay_log(self, disk: str, device: str, point: str, found: FileSystem) -> None:
        """Mount and unmount the file system, so that the kernel replays its journal after a crash."""
        self._mount(disk, device, point, found)
        mounted = unmounting.MountedDisk(device=device, point=point)
        unmounting.release(mounted, grace_s=GRACE_S, warn=self.resource.report_event)
        # The device is unmounted again, so a stop must not kill its users: they did not get it from this resource.
        self._record(device="", mount_id=None)

    def _mount(self, disk: str, device: str, point: str, found: FileSystem) -> None:
        self._record(device=device, kind=found.kind)
        options = text_property(self.resource, "MountOptions")
        if found.kind.startswith("ext") and "errors=" not in options:
            # Otherwise the kernel would keep writing to a damaged file system unnoticed.
            options = ",".join(filter(None, (options, "errors=remount-ro")))
        if (self._undo_record or {}).get("file"):
            # Whoever can write the image could put a setuid program or a device into it. A later suid or dev wins.
            options = ",".join(filter(None, ("nosuid,nodev", options)))
        wanted = () if "ro" in options.split(",") else ("-w",)
        argv = ("mount", *wanted, "-t", found.kind, "-o", options or "defaults", device)
        try:
            with mount_point.mount_target(point) as target:
                done = run_with_progress(self.resource, (*argv, *target), device)
        except OSError as error:
            raise ClusterError("not-mounted", f"{disk} cannot be mounted at {point}: {error.strerror}") from error
        if done.status:
            more = diagnose_mount_failure(self.resource, device, found, done.output)
            raise ClusterError("not-mounted", f"{disk} cannot be mounted at {point}: {done.output}{more}")
        if mount := mounts.mount_at(point, device):
            self._record(mount_id=mount.number)

    def _run(self, argv: Sequence[str]) -> tuple[int, str]:
        done = self.resource.run(argv, environment={"LC_ALL": "C"})
        return done.status, done.output

    # --- health checks ------------------------------------------------------------------------------------------------

    def looks_alive(self) -> bool:
        """Check that the disk is mounted and has not become read-only."""
        if self._find_fault() is not None or self._undo_record is None:
            return False
        self._space.check([self._undo_record["point"]])
        self._growth.poll()
        self._multipath.update_warning()
        return True

    def is_alive(self) -> bool:
        """Also check that this node still owns the disk and can write to it. Raises an error with the fault."""
        fault = self._find_fault()
        if fault is None and self._undo_record is not None:
            try:
                # unguarded: it only syncs a directory, and must not wait for the lookup of an account
                sync_directory(Path(self._undo_record["point"]))
                fault = layers.find_fault(self.resource, self._undo_record, self._size) or None
                self._size = layers.follow_growth(self.resource, self._undo_record, self._size)
                self._growth.follow(self._undo_record)
                self._space.check([self._undo_record["point"]])
            except OSError as error:
                fault = f"the disk does not respond: {error.strerror}"
        if fault is not None:
            raise ClusterError("disk-lost", fault)
        return True

    def _find_fault(self) -> str | None:
        held = self._undo_record
        if held is None:
            return "the disk is not mounted"
        mount = mounts.mount_at(held["point"], held.get("device", ""))
        if mount is None:
            return f"{held['point']} was unmounted outside the cluster"
        if mount.read_only and "ro" not in text_property(self.resource, "MountOptions").split(","):
            return (
                f"the kernel has made {held['point']} read-only, because the file system is damaged or the disk has "
                "failed: see the kernel log (dmesg)"
            )
        return None

    # --- suspension ---------------------------------------------------------------------------------------------------

    @classmethod
    def suspension_obstacle(cls, values: Mapping[str, PropertyValue]) -> str:
        """Report a file system or a kind of device that cannot be kept from writing."""
        return suspension.obstacle(values)

    def suspend_storage(self) -> None:
        """Freeze the file system, and release what would block the next owner."""
        assert self._undo_record is not None, "only an online resource is suspended"
        try:
            self._suspension = suspended = suspension.DiskSuspension(self._undo_record, self._image_lock)
            self._record(**suspended.undo_record)
            suspended.suspend(self.resource.suspend_left_ms / 1000)
        except OSError as error:
            raise ClusterError("not-suspended", f"the file system cannot be frozen: {error.strerror}") from error

    def resume_storage(self) -> None:
        """Verify that the disk is still ours and unchanged, and thaw the file system."""
        assert self._suspension is not None, "only a suspended resource is resumed"
        try:
            self._suspension.resume(lambda: self.resource.may_serve)
        except OSError as error:
            raise ClusterError("disk-lost", f"the file system cannot be thawed: {error.strerror}") from error
        self._record(suspended=False, barrier=None)
        self._suspension = None
        if fault := self._find_fault():
            raise ClusterError("disk-lost", fault)

    def discard(self) -> None:
        """Shut the suspended file system down and thaw it, so that killed processes can close their files."""
        if (suspended := self._suspension) is not None:
            self._multipath.is_terminating = True
            suspended.discard()

    # --- stopping -----------------------------------------------------------------------------------------------------

    def prepare_offline(self) -> None:
        """Flush cached writes for as long as the disk makes progress, so that the unmount is quick."""
        if self._undo_record is not None:
            run_with_progress(self.resource, ("sync", "-f", self._undo_record["point"]), self._undo_record["device"])

    def offline(self) -> None:
        """Unmount the disk. Remaining users get SIGTERM and are then killed."""
        self._release(GRACE_S, None)

    def terminate(self) -> None:
        """Unmount without a grace period. A node that has lost its lease has little time to flush."""
        self._multipath.is_terminating = True
        self.discard()
        self._release(0, RUNDOWN_SYNC_S if self.resource.reason is StateChangeReason.RUNDOWN else SYNC_S)

    def close(self) -> None:
        """Close the image file. A loop device that is still attached keeps it locked."""
        with self._closing:
            lock, self._image_lock = self._image_lock, -1
        if lock >= 0:
            os.close(lock)

    def _release(self, grace_s: float, sync_s: float | None) -> None:
        self.close()
        if self._undo_record is not None:
            layers.release_layers(self._undo_record, grace_s=grace_s, sync_s=sync_s, warn=self.resource.report_event)
            self._multipath.stop()
            self._undo_record = None
            self.resource.forget()

    def service_runs(self) -> bool:
        """Return whether the mount that this resource made still exists."""
        held = self._undo_record or {}
        return bool(held.get("device")) and mounts.mount_at(held["point"], held["device"]) is not None

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Release the disk that a dead monitor acquired."""
        if record.get("suspended"):
            with without_queueing(maps.maps_under(record["device"])):
                suspension.discard_after_crash(record)
        layers.release_layers(record, grace_s=0, sync_s=SYNC_S, warn=lambda text: None)
