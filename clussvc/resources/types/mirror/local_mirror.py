"""One node's end of a mirror: the DRBD device, and the thread that performs the steps of
:mod:`clussvc.resources.types.mirror.rules`.

The Mirror Replica starts it. On the node that owns the group, the Mirrored Disk in the same monitor sets ``owner``,
whose steps then replace those of a standby. The device is removed when both resources have stopped.
"""

from __future__ import annotations

import contextlib
import os
import select
import subprocess
import threading
import time
from dataclasses import replace
from typing import Final, Protocol

from clussvc.model.errors import ClusterError, error_text
from clussvc.model.facts.replicas.mirrors import DiskUnusable, FullCopyNeeded
from clussvc.model.resources.replicas import MirrorView, ReplicaStatus
from clussvc.model.suggestions import command
from clussvc.plugin.types.base import Resource
from clussvc.resources.types.mirror import backing_disk
from clussvc.resources.types.mirror.rules import (
    DrbdState,
    Link,
    Step,
    Trust,
    demotion_step,
    disk_problem,
    standby_step,
)
from clussvc.resources.types.mirror.settings import Settings
from clussvc.resources.types.mirror.status import read_state
from clussvc.resources.types.mirror.values import usable_bytes
from clussvc.resources.types.mirror.volume_storage import storage_of
from clussvc.system import cancellation
from clussvc.system.storage.drbd import Device, Metadata
from clussvc.system.storage.file_systems import rescan_size, size_of

TICK_S: Final = 0.05
"""How soon the thread notices news from the cluster. DRBD's events wake it at once."""
POLL_S: Final = 3.0
"""How often it reads the state without an event, for progress and growth."""
RETRY_S: Final = 1.0
GROWTH_BYTES_MIN: Final = 1 << 20
REJECTIONS_MAX: Final = 3
"""After this many refused connections, a disk outside the set is treated as blank."""
REMOVAL_ATTEMPTS: Final = 5
STEP_WARNING: Final = "mirror-step"
SPACE_WARNING: Final = "volume-space"
SPACE_RETRY_S: Final = 30.0

RUNNING: Final[dict[int, LocalMirror]] = {}
"""The latest mirror of this monitor on each port."""


class Owner(Protocol):
    """The part of the Mirrored Disk that runs in the mirror's thread."""

    def step(self, state: DrbdState) -> bool:
        """Perform the next step, and return whether there was one."""

    @property
    def news(self) -> object:
        """A value that changes when a step may be due."""


def demote(device: Device) -> None:
    """Make an unmounted device secondary. An established link stays. Raises ClusterError."""
    if (state := read_state(device)) is not None and state.primary:
        if demotion_step(state) is Step.DISCONNECT:
            device.disconnect()
        device.demote()


def take_down(device: Device) -> None:
    """Remove the device, unless it is in use. Raises ClusterError."""
    if (state := read_state(device)) is None:
        return
    device.disconnect()
    if state.primary:
        device.demote()
    if state.held:
        device.resume()
    device.down()


class LocalMirror:
    """The DRBD device of one mirror on this node."""

    def __init__(self, resource: Resource, settings: Settings) -> None:
        self._resource = resource
        self.settings = self.wanted = settings
        """The settings in use, and those that the thread is to apply."""
        self.lock = threading.Lock()
        """Held for each step and for a promotion, so that each acts on the state that it has read."""
        self.owner: Owner | None = None
        self.abandoned = False
        """Set when the disk is detached on purpose. The device is then created again."""
        self._record = backing_disk.DiskRecord(settings.mirror_id)
        self._storage = storage_of(settings.mirror_id, settings.volume_group) if settings.size_bytes else None
        self.creates_storage = False
        """True while new storage is filled with zeros, which can take long."""
        self._space_retry_s = 0.0
        self._label = 0
        self._label_recorded = False
        self._timeout_s = 0
        """The timeout that DRBD has, or gets with the next connection."""
        self._resized_at_bytes = 0
        self._rejections = 0
        self._connecting = False
        self._reported_problem = ""
        self._stopping = False
        self._events: subprocess.Popen[bytes] | None = None
        self._thread = threading.Thread(target=self._run, name=f"mirror-{settings.device.port}", daemon=True)

    @property
    def name(self) -> str:
        """The name of the replica resource."""
        return self._resource.base_name

    @property
    def device(self) -> Device:
        """The DRBD device."""
        return self.settings.device

    @property
    def is_volume(self) -> bool:
        """Whether the cluster creates the storage on both nodes."""
        return self._storage is not None

    @property
    def view(self) -> MirrorView | None:
        """The latest news from the Raft log; None if no Mirrored Disk uses this replica."""
        return self._resource.mirror

    @property
    def peer_name(self) -> str:
        """The name of the other node if it is up and runs its replica, or else an empty string."""
        available = self.view.available if self.view else ()
        return next((each for each in available if each.casefold() == self.settings.peer), "")

    @property
    def trust(self) -> Trust:
        """What this node has recorded about the attached disk."""
        return self._record.trust(self._label)

    @property
    def _wanted_timeout_s(self) -> int:
        view = self.view
        if view is not None and view.has_default_timeout:
            return self.wanted.timeout_outlasting_s(self._resource.waits)
        return self.wanted.timeout_s

    @property
    def runs(self) -> bool:
        """Whether the thread has started and not ended."""
        return self._thread.is_alive()

    def start(self) -> None:
        """Attach the disk and start the thread. Raises ClusterError and OSError."""
        try:
            self._attach()
        except BaseException:
            self._close_storage()
            raise
        self._thread.start()

    def stop(self, limit_s: float) -> None:
        """Have the thread remove the device once the Mirrored Disk has released it, and wait for that."""
        self._stopping = True
        if self.runs:
            self._thread.join(limit_s)

    def note_in_sync(self) -> None:
        """Record that the attached disk has all writes."""
        if not self._label_recorded:
            self._record.note_in_sync(self._label)
            self._label_recorded = True

    def note_alone(self, *, is_alone: bool) -> None:
        """Record whether only this disk gets the writes. They must not wait for a node that cannot record that."""
        with contextlib.suppress(OSError):
            self._record.note_alone(self._label, is_alone=is_alone)

    def fail(self) -> str:
        """Record and report that DRBD has lost the disk. Returns the message."""
        self._record.note_failure()
        text = f"the disk {self.device.disk} has failed or was detached: see the kernel log (dmesg)"
        if not self._stopping:
            self._resource.failed(text)
        return text

    def _attach(self, *, as_blank: bool = False) -> None:
        take_down(self.device)
        self.settings = settings = self.wanted
        device = settings.device
        self._open_storage()
        self._timeout_s = self._wanted_timeout_s
        self._write_config(self._timeout_s)
        metadata = Metadata(disk=device.disk, minor=device.port, version=device.version)
        signature = self.view.signature if self.view else ""
        if backing_disk.has_grown(device.disk, metadata.last_known_bytes(), settings.mirror_id, signature):
            metadata.follow_growth()
        if problem := backing_disk.problem_with(
            device.disk, settings.mirror_id, self.view.size_bytes if self.view else 0
        ):
            raise ClusterError("bad-disk", problem)
        if as_blank:
            self._refuse_other_file_system()
        label = None if as_blank else backing_disk.read_label(device.disk)
        if label is None:
            self._resource.log_information(f"preparing {device.disk} as a blank disk of the mirror")
            metadata.create(label := backing_disk.new_label(settings.mirror_id))
        metadata.check_version()
        device.attach()
        self._label, self._label_recorded = label, False
        self.abandoned = self._connecting = False

    def _open_storage(self) -> None:
        """Provide the storage of a volume, and create it if this node has had none."""
        storage = self._storage
        if storage is None:
            return
        if not storage.size_bytes():
            if self._record.exists:
                problem = f"{storage.location} is missing, although this node has had it"
                raise ClusterError("bad-disk", f"{problem}. Mount or activate its disk, or run: {self._rebuild}")
            size_bytes = self.settings.size_bytes
            while self.view is not None and usable_bytes(size_bytes) < self.view.size_bytes:
                size_bytes += GROWTH_BYTES_MIN
            self._resource.log_information(f"creating {storage.location}")
            self.creates_storage = True
            try:
                storage.create(size_bytes, self._resource.report_progress)
            finally:
                self.creates_storage = False
        storage.open(self.name)

    def _close_storage(self) -> None:
        if self._storage is not None:
            with contextlib.suppress(OSError):
                self._storage.close()

    @property
    def _rebuild(self) -> str:
        """The command that deletes this copy of a volume, and copies the data anew."""
        node = self._resource.node_name
        return f"{command('volume', 'rebuild', self.name)} --from {node} --to {node}"

    def _refuse_other_file_system(self) -> None:
        """Raise ClusterError if the disk is no old copy of the owner's data, although it has the mirror's id.

        Two sets of disks have the same id if an exported configuration was applied with other disks.
        """
        disk, ours = self.device.disk, self.view.signature if self.view else ""
        if (found := backing_disk.file_system_uuid(disk)) not in ("", ours):
            problem = f"{disk} holds the file system {found}, which is not the one that the owner has mounted"
            raise ClusterError("bad-disk", f"{problem}. {backing_disk.erase_advice(disk)}")

    def _write_config(self, timeout_s: int) -> None:
        settings = self.settings
        text = settings.device.config_text(
            host=os.uname().nodename,
            secret=settings.secret,
            timeout_s=timeout_s,
            rate_mb=settings.rate_mb,
            failure_file=self._record.failure_file,
        )
        settings.device.write_config(text)

    # --- The thread ---------------------------------------------------------------------------------------------------

    def _run(self) -> None:
        try:
            while not self._stopping or self.owner is not None:
                news = self._news()
                try:
                    with self.lock:
                        acted = self._step()
                    self._resource.clear_warning(STEP_WARNING)
                    if not acted:
                        self._wait(news)
                except (ClusterError, OSError) as error:
                    text = error_text(error)
                    self._resource.raise_warning(STEP_WARNING, text)
                    cancellation.sleep(RETRY_S)
        finally:
            self._stop_watching()
        self._remove()
        self._close_storage()

    def _remove(self) -> None:
        # A termination does not wait for this, and then kills the resource's processes, including a command of DRBD.
        for attempts_left in reversed(range(REMOVAL_ATTEMPTS)):
            try:
                take_down(self.device)
            except ClusterError as error:
                if not attempts_left:
                    self._resource.log_warning(f"{self.device.path} was not removed: {error.message}")
                cancellation.sleep(RETRY_S)
            else:
                self.device.remove_config()
                return

    def _news(self) -> object:
        owner = self.owner
        owner_news = owner and (owner, owner.news)
        return self.view, self.wanted, self._wanted_timeout_s, self._stopping, self.abandoned, owner_news

    def _wait(self, news: object) -> None:
        """Wait for an event of DRBD, a change of ``news``, or the next poll."""
        if self._events is None:
            self._events = self.device.watch()
        assert self._events.stdout is not None
        pipe, deadline_s = select.poll(), time.monotonic() + POLL_S
        pipe.register(self._events.stdout, select.POLLIN)
        while self._news() == news and time.monotonic() < deadline_s:
            if pipe.poll(TICK_S * 1000):
                if not os.read(self._events.stdout.fileno(), 65_536):
                    self._stop_watching()
                    cancellation.sleep(RETRY_S)
                return

    def _stop_watching(self) -> None:
        events, self._events = self._events, None
        if events is not None:
            with events:
                events.kill()

    def _step(self) -> bool:
        state, owner = read_state(self.device), self.owner
        if owner is not None:
            # After a slow termination, the undo record releases the disk, and the Mirrored Disk does not report back.
            if state is None or not state.primary:
                self.owner = None
                return True
            if self.abandoned:
                if not state.held:
                    with contextlib.suppress(ClusterError):  # DRBD refuses while the disk is mounted.
                        self.device.demote()
                return False
            acted = owner.step(state) or self._apply_rate() or self._apply_settings()
            return acted or self._apply_timeout(state) or self._follow_size(state)
        if self._stopping:
            return False
        if state is not None and not self.abandoned and self._apply_rate():
            return True
        if state is None or self.abandoned or (state.held and not state.primary) or self.wanted != self.settings:
            self._attach_again()
            return not self._stopping
        return self._standby_step(state) or self._apply_timeout(state) or self._follow_size(state)

    def _attach_again(self, *, as_blank: bool = False) -> None:
        try:
            self._attach(as_blank=as_blank)
        except (ClusterError, OSError) as error:
            self._resource.failed(error_text(error))
            self._stopping = True

    def _apply_rate(self) -> bool:
        """Apply a changed rate, which needs no new connection."""
        rate_mb = self.wanted.rate_mb
        if rate_mb == self.settings.rate_mb:
            return False
        self.settings = replace(self.settings, rate_mb=rate_mb)
        self._write_config(self._timeout_s)
        self.device.set_rate(rate_mb)
        return True

    def _apply_timeout(self, state: DrbdState) -> bool:
        """Apply a changed timeout. The link stays, because the profile auto can change it at any time."""
        timeout_s = self._wanted_timeout_s
        if timeout_s == self._timeout_s:
            return False
        self._write_config(timeout_s)
        self.device.set_timeout(timeout_s, has_link=state.link is not Link.OFF)
        self._timeout_s = timeout_s
        return True

    def _apply_settings(self) -> bool:
        """Apply changed settings on the owner, except another local disk. That waits until the group has left."""
        wanted = self.wanted
        if wanted == self.settings or wanted.device.disk != self.device.disk:
            return False
        self.device.disconnect()
        self.settings = wanted
        self._write_config(self._timeout_s)
        return True

    def _standby_step(self, state: DrbdState) -> bool:
        view, node = self.view, self._resource.node_name
        if view is None:
            return False
        if state.mirrored:
            self.note_in_sync()
            self.note_alone(is_alone=False)
        self._report_problem(state, view)
        if state.link is Link.CONNECTED:
            self._rejections, self._connecting = 0, False
        wrote_alone = self._record.wrote_alone(self._label)
        step = standby_step(
            state, node=node, in_sync=frozenset(view.in_sync), owner=view.owner, wrote_alone=wrote_alone
        )
        if step is Step.FAIL:
            self.fail()
            self._stopping = True
        elif step is Step.KEEP:
            self._keep_disk()
        elif step is Step.DEMOTE:
            self.device.demote()
        elif step is Step.OUTDATE:
            self.device.outdate()
        elif step is Step.DISCONNECT:
            self._connecting = False
            self.device.disconnect()
        elif step is not None:
            self._connect(as_target=step is Step.CONNECT_AS_TARGET)
        return step is not None

    def _keep_disk(self) -> None:
        disk = self.device.disk
        remedy = f"erase it and start the replica: {backing_disk.erase_command(disk)}"
        if self._storage is not None:
            disk, remedy = self._storage.location, f"and then run: {self._rebuild}"
        self._resource.failed(
            f"{disk} has writes that a forced promotion left out, and is kept. Copy what you need (mount -r"
            f" -t ext4,xfs), {remedy}"
        )
        self._stopping = True

    def _connect(self, *, as_target: bool) -> None:
        if self._connecting:
            # DRBD has given up by itself, as it does if the two disks have no history in common.
            self._connecting = False
            self._rejections += 1
            if as_target and self._rejections == REJECTIONS_MAX:
                self._resource.report_event(FullCopyNeeded(disk=str(self.device.disk)))
                self._attach_again(as_blank=True)
            else:
                cancellation.sleep(RETRY_S)
            return
        self.device.connect(as_target=as_target)
        self._connecting = True

    def _report_problem(self, state: DrbdState, view: MirrorView) -> None:
        """Tell the planner if this node is in the set but cannot mount the disk, so that it prefers the other one."""
        node, problem = self._resource.node_name, ""
        if node in view.in_sync and not view.owner:
            problem = disk_problem(state.disk, self.trust, only_member=len(view.in_sync) == 1)
        if problem and problem != self._reported_problem:
            self._resource.tell_standings([ReplicaStatus(node=node, fitness=-1, words=DiskUnusable(problem=problem))])
        self._reported_problem = problem

    def _follow_size(self, state: DrbdState) -> bool:
        may_grow = state.mirrored and not state.verifying and (state.primary or state.peer_primary)
        self._allocate_storage(may_grow=may_grow)
        return may_grow and self._follow_growth(state)

    def _allocate_storage(self, *, may_grow: bool) -> None:
        """Keep the space of a volume reserved, and enlarge it when DRBD can move its metadata to the new end."""
        storage = self._storage
        if storage is None or time.monotonic() < self._space_retry_s:
            return
        try:
            storage.reallocate()
            if may_grow and size_of(self.device.disk) < self.wanted.size_bytes:
                self.device.record_size()
                storage.grow(self.wanted.size_bytes)
        except (ClusterError, OSError) as error:
            self._space_retry_s = time.monotonic() + SPACE_RETRY_S
            self._resource.raise_warning(SPACE_WARNING, error_text(error))
        else:
            self._resource.clear_warning(SPACE_WARNING)

    def _follow_growth(self, state: DrbdState) -> bool:
        """Offer DRBD the new size of the local disk. The device grows when the second node has done so."""
        with contextlib.suppress(OSError):
            rescan_size(os.path.realpath(self.device.disk))  # unguarded: a block device
            size = size_of(self.device.disk)
            if size != self._resized_at_bytes and usable_bytes(size) - state.size_bytes >= GROWTH_BYTES_MIN:
                self.device.resize()
                self._resized_at_bytes = size
                return True
        return False
