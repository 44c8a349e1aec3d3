"""Mirror Replica resource type: the local disk of a mirror, with one instance on each of its two nodes.

A replica never mounts anything and never makes DRBD primary, so it cannot cause two owners. Its stop therefore does not
have to be confirmed, and a node that has lost its lease does not wait for it.
"""

from __future__ import annotations

import contextlib
import dataclasses
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, ClassVar, Final

from clussvc.model.errors import ClusterError, error_text
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.resource_type import ExclusiveClaim
from clussvc.model.states import StateChangeReason
from clussvc.plugin.types.base import Resource, ResourceType, values_of
from clussvc.plugin.types.needs import missing
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.mirror import settings
from clussvc.resources.types.mirror.local_mirror import RUNNING, LocalMirror
from clussvc.resources.types.mirror.settings import Settings
from clussvc.resources.types.mirror.status import read_state
from clussvc.resources.types.mirror.values import FIRST_PORT, MIRROR_REPLICA, VOLUME_LEVEL, VOLUME_MB_MAX, by_node
from clussvc.state.hooks.results import Verdict
from clussvc.state.hooks.views import Change
from clussvc.system.storage import drbd

OFFLINE_S: Final = 30.0
TERMINATE_S: Final = 1.0


class MirrorReplica(ResourceType):
    """One node's disk of a Mirrored Disk."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name=MIRROR_REPLICA,
        version=3,
        description="The local disk of a Mirrored Disk on each of two nodes (DRBD). It runs in a parallel group.",
        private=(
            PropertyInfo(
                name="Disks", kind="M", required=True, doc="NODE=DEVICE for each of the two nodes.", refers_to="node"
            ),
            PropertyInfo(
                name="Addresses",
                kind="M",
                required=True,
                doc="NODE=ADDRESS for each node: the replication link.",
                refers_to="node",
            ),
            PropertyInfo(
                name="Port",
                kind="D",
                default=FIRST_PORT,
                minimum=1024,
                maximum=65535,
                doc="The TCP port of the replication link. The device is /dev/drbdPORT.",
                reloadable=False,
            ),
            PropertyInfo(
                name="MirrorId",
                kind="S",
                required=True,
                doc="8 hexadecimal digits that mark the disks of this mirror. A disk with another mark is refused.",
                reloadable=False,
            ),
            PropertyInfo(
                name="Secret",
                kind="S",
                required=True,
                secret=True,
                doc="Authenticates the two nodes to each other. The data are not encrypted.",
            ),
            PropertyInfo(
                name="PeerTimeout",
                kind="D",
                default=3,
                minimum=1,
                maximum=drbd.TIMEOUT_S_MAX,
                doc="Seconds without an answer on the replication link until the owner continues alone. Unless it is"
                " set, it grows to outlast the stall that the timing profile tolerates.",
                unit="s",
            ),
            PropertyInfo(
                name="ResyncRateMB",
                kind="D",
                default=100,
                minimum=1,
                maximum=4096,
                doc="The highest speed of a resynchronisation or verification, in MiB per second.",
                unit="MiB",
            ),
            PropertyInfo(
                name="Size",
                kind="D",
                maximum=VOLUME_MB_MAX,
                doc="For a volume: the size in MB of the storage that the cluster creates on both nodes. A larger"
                " value grows it online.",
                unit="MiB",
                level=VOLUME_LEVEL,
            ),
            PropertyInfo(
                name="VolumeGroup",
                kind="S",
                doc="For a volume: the LVM volume group of both nodes that holds it. Without one, it is a file in"
                " /var/lib/clussvc-volumes.",
                reloadable=False,
                level=VOLUME_LEVEL,
            ),
            PropertyInfo(
                name="Subnet",
                kind="S",
                doc="For a volume: the network in which a node that takes over a copy gets its address. Without one,"
                " the first address of that node is used.",
                level=VOLUME_LEVEL,
            ),
        ),
        resource_class="Storage",
        claims=(
            ExclusiveClaim(kind="disk", properties=("Disks", "MirrorId")),
            ExclusiveClaim(kind="port", properties=("Port",), everywhere=True),
        ),
        reloadable=True,
    )
    suspension_limits: ClassVar[str] = "DRBD writes to the disk by itself."

    @property
    def verifies_promotions(self) -> bool:
        """True: no write completes without every node of the synchronous set, and DRBD refuses an outdated disk."""
        return True

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._mirror: LocalMirror | None = None

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check the syntax of the disks, addresses, id and secret."""
        return list(settings.problems(values))

    @classmethod
    def check_change(cls, change: Change) -> Iterable[Verdict]:
        """Refuse to give a volume other storage, which would be empty."""
        old, new = change.old, change.new
        if old is None or not old.text("Disks") or old.text("MirrorId") != new.text("MirrorId"):
            return
        remedy = "create another volume, and copy the files"
        if bool(old.number("Size")) != bool(new.number("Size")):
            yield Verdict.refusal("Size", f"a mirror cannot change between given disks and a volume; {remedy}")
        elif new.number("Size") < old.number("Size"):
            yield Verdict.doubt("Size", "a volume does not shrink, so storage that has grown keeps its size")
        if old.text("VolumeGroup") != new.text("VolumeGroup"):
            yield Verdict.refusal("VolumeGroup", f"a volume cannot move to other storage; {remedy}")

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that the node has DRBD's tools and kernel module."""
        programs = ["lvm" if values.get("VolumeGroup") else "fallocate"] if values.get("Size") else []
        return [*filter(None, [drbd.missing_software()]), *missing(programs=programs)]

    def _settings(self) -> Settings:
        return Settings.of(values_of(self.resource), self.resource.node_name, drbd.load())

    def online(self) -> None:
        """Attach the disk. A blank disk is prepared first, and any other foreign disk is refused."""
        self.stop_during_start = "offline"
        resource = self.resource
        if not resource.instance:
            raise ClusterError("not-parallel", "a replica runs on both nodes: set GroupType=parallel on its group")
        wanted = self._settings()
        previous = RUNNING.get(wanted.device.port)
        resource.wait_until(lambda: previous is None or not previous.runs)
        resource.remember(dataclasses.asdict(wanted.device))
        self._mirror = RUNNING[wanted.device.port] = mirror = LocalMirror(resource, wanted)
        try:
            mirror.start()
        except OSError as error:
            raise ClusterError("bad-disk", f"{wanted.device.disk} cannot be used: {error_text(error)}") from error

    def reload(self, changed: Sequence[str]) -> bool:
        """Apply another disk, address, secret, timeout or rate. The first three interrupt the link."""
        if self._mirror is None or self.info.needing_restart(changed):
            return False
        self.check_again()
        # A node whose disk has been given to another one is about to stop. An error would revert the change.
        if self.resource.node_name.casefold() in by_node(self.resource.properties["Disks"]):
            self._mirror.wanted = self._settings()
        return True

    def looks_alive(self) -> bool:
        """Check that the mirror's thread runs. It reports a failure of the disk by itself."""
        return self._mirror is not None and self._mirror.runs

    def is_alive(self) -> bool:
        """Check as ``looks_alive`` does."""
        return self.looks_alive()

    def offline(self) -> None:
        """Disconnect and remove the device."""
        self._stop(self.resource.stop_left_ms(round(1000 * OFFLINE_S)) / 1000)

    def terminate(self) -> None:
        """Like ``offline``, without waiting long."""
        self._stop(0 if self.resource.reason is StateChangeReason.RUNDOWN else TERMINATE_S)

    def _stop(self, limit_s: float) -> None:
        if self._mirror is not None:
            self._mirror.stop(limit_s)
        self.resource.forget()

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Drop the link that a dead monitor left. The next start removes the device."""
        device = drbd.Device(**record)
        with contextlib.suppress(ClusterError):
            if (state := read_state(device)) is not None and not state.primary:
                device.disconnect()
