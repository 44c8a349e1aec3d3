"""Handling of the service's commands for single resources, including the conditions for refusing them.

The rules are among the invariants listed in :mod:`clussvc.monitor.runner`.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Final, assert_never

from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.monitor_messages import (
    BringOnline,
    MonitorCommandRefused,
    MonitorReport,
    ResourceSpec,
    ResumeResource,
    TakeOffline,
    TerminateResource,
)
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.monitor.calls.pool import CallKind
from clussvc.monitor.calls.timeouts import short_timeout_ms
from clussvc.monitor.failsafe.crash_cleanup import CrashCleanup
from clussvc.monitor.failsafe.deadman import Deadman, StartGate
from clussvc.monitor.failsafe.terminate_requests import TerminateRequests
from clussvc.monitor.handle.resource_handle import ResourceHandle
from clussvc.monitor.resource_slot import Announcing, FollowsGroup, ResourceSlot
from clussvc.monitor.state_table import StateTable
from clussvc.monitor.suspension.resumer import Resumer
from clussvc.monitor.volumes.required_mounts import added_mount_problem
from clussvc.plugin.monitor_link.protocol import OVERSIZED

GROUPS_SEEN_MAX: Final = 10_000

StateCommand = BringOnline | TakeOffline | TerminateResource | ResumeResource


class CommandHandler:
    """Executes per-resource commands. Used only by the main loop."""

    def __init__(
        self,
        states: StateTable,
        *,
        gate: StartGate,
        deadman: Deadman,
        terminate_requests: TerminateRequests,
        crash_cleanup: CrashCleanup,
        resumer: Resumer,
        make_handle: Callable[[ResourceSpec], ResourceHandle],
        report: Callable[[MonitorReport], None],
    ) -> None:
        self._states = states
        self._gate = gate
        self._deadman = deadman
        self._terminate_requests = terminate_requests
        self._crash_cleanup = crash_cleanup
        self._resumer = resumer
        self._make_handle = make_handle
        self._report = report
        self._epochs: dict[GroupId, int] = {}

    def open(self, spec: ResourceSpec) -> None:
        """Load a resource, or apply its changed settings."""
        slot = self._states.slots.get(spec.resource)
        if slot is None:
            slot = self._states.slots[spec.resource] = ResourceSlot(spec=spec, handle=self._make_handle(spec))
        slot.oversized = str(spec.private.get(OVERSIZED, ""))
        if slot.oversized:
            known = slot.spec
            spec = replace(spec, private=known.private, checkpoints=known.checkpoints, providers=known.providers)
            slot.handle.raise_warning("oversized", slot.oversized)
        else:
            slot.handle.clear_warning("oversized")
        if slot.spec.maintenance and not spec.maintenance:
            # Check now: a failure during maintenance mode may have been signalled only once.
            slot.want_is_alive, slot.ignored_failure = True, ""
        if spec.leader is not None and spec.leader != slot.spec.leader:
            slot.want_is_alive = True  # The poll makes the replica switch to the new primary.
        instance: object = slot.instance
        if spec.group_serves != slot.spec.group_serves and isinstance(instance, FollowsGroup):
            # Done here and not in the pool, so that it precedes the commands that stop the group's servers.
            instance.set_group_serves(spec.group_serves)
        if spec.copies and slot.state is ResourceState.ONLINE_PENDING:
            # A replica that waits for a primary would clone it below the mount point. Its next start waits instead.
            problem = added_mount_problem(slot.spec, spec)
            if problem:
                self._states.fail(slot, problem)
        if spec.base_name != slot.spec.base_name:
            self._rename_replica(slot.spec.base_name, spec.base_name)
        slot.spec = spec
        slot.want_close = False
        slot.want_reload = slot.state in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING)
        slot.handle.apply_live_settings(spec)
        if slot.expected != spec.journey:
            self._expect(slot)
        if slot.state is ResourceState.ONLINE:
            self._states.start_polling(slot)
            self._states.advance(slot)
        elif slot.state is ResourceState.OFFLINE:
            slot.want_open = slot.expected is None
            self._states.advance(slot)

    def _rename_replica(self, old: str, new: str) -> None:
        """Keep a renamed replica with the primary that has promoted it, because they are suspended together."""
        for slot in self._states.slots.values():
            if old and slot.handle.replica_name.casefold() == old.casefold():
                slot.handle.replica_name = new

    def _expect(self, slot: ResourceSlot) -> None:
        """Cancel the preparation for an abandoned live migration, and prepare for a new one. Like any start, that needs
        a lease.
        """
        if slot.expected is not None:
            self._states.terminate(slot, None, "")
        migration = slot.spec.journey
        comes = migration is not None and migration.address and slot.epoch < migration.epoch
        if comes and self._deadman.lease_runs() and not self._terminate_requests.unacknowledged:
            if slot.state is not ResourceState.OFFLINE:  # It has failed here under an earlier epoch.
                self._states.terminate(slot, None, "")
            self._terminate_requests.boost.end()
            slot.expected, slot.want_expect = migration, self._gate.permit()

    def close(self, resource: ResourceId) -> None:
        """Forget a resource, terminating it first if it is running."""
        slot = self._states.slots.get(resource)
        if slot is None:
            return
        slot.want_close, slot.want_open, slot.queued = True, False, None
        if (slot.state is not ResourceState.OFFLINE or slot.expected is not None) and slot.termination is None:
            slot.handle.reason = StateChangeReason.ADMINISTRATOR
            self._states.terminate(slot, ResourceState.OFFLINE, "the resource was closed")
        self._states.advance(slot)

    def change(self, command: StateCommand) -> None:
        """Start, stop, terminate or resume a resource, unless the command has a stale epoch."""
        slot = self._states.slots.get(command.resource)
        if slot is None or slot.want_close:
            self._refuse(command, "the resource is not open in this monitor")
            return
        newest = self._epochs.get(slot.spec.group, 0)
        if command.epoch < newest:
            self._refuse(command, f"epoch {command.epoch} is older than epoch {newest}, which this monitor has seen")
            return
        if len(self._epochs) >= GROUPS_SEEN_MAX and slot.spec.group not in self._epochs:
            used = {other.spec.group for other in self._states.slots.values()}
            self._epochs = {group: epoch for group, epoch in self._epochs.items() if group in used}
        self._epochs[slot.spec.group] = command.epoch
        match command:
            case BringOnline():
                self.bring_online(slot, command)
            case TakeOffline():
                self._take_offline(slot, command)
            case TerminateResource():
                slot.epoch, slot.queued = command.epoch, None
                slot.handle.reason = command.reason
                self._resumer.discard_group(slot)
                self._states.terminate(slot, ResourceState.OFFLINE, "")
            case ResumeResource():
                if (permit := self._permit_for(command)) is not None:
                    slot.epoch = command.epoch
                    self._resumer.resume(slot, permit)
            case _:
                assert_never(command)

    def announce_again(self) -> None:
        """Have resources repeat their network announcements (gratuitous ARP), because a node is reachable again."""
        for slot in self._states.slots.values():
            instance: object = slot.instance
            if slot.state is ResourceState.ONLINE and slot.termination is None and isinstance(instance, Announcing):
                if slot.handle.suspended:
                    continue
                self._states.calls.begin(slot, CallKind.EVENT, instance.network_healed, short_timeout_ms(slot))

    def _permit_for(self, command: BringOnline | ResumeResource) -> int | None:
        """Return a permit from the start gate, or refuse the command if nothing may be started."""
        if not self._deadman.lease_runs():
            self._refuse(command, "this node has no lease, so nothing may be started")
            return None
        permit = self._gate.permit()
        if self._terminate_requests.unacknowledged:
            reason = "everything was terminated on this node, and the cluster service does not know it yet"
            self._refuse(command, reason, ending=True)
            return None
        if permit is None or self._terminate_requests.in_progress:
            self._refuse(command, "everything is being terminated on this node")
            return None
        self._terminate_requests.boost.end()
        return permit

    def bring_online(self, slot: ResourceSlot, command: BringOnline) -> None:
        """Start a resource now or after the current call, or refuse if nothing may be started."""
        if (permit := self._permit_for(command)) is None:
            return
        if slot.spec.resource in self._crash_cleanup.busy():
            self._refuse(command, "the leftovers of an earlier resource monitor are still being cleaned up")
            return
        slot.epoch = command.epoch
        if slot.suspension is not None:
            slot.queued = command
            self._states.terminate(slot, None, "")
        elif slot.state in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING):
            self._states.report_state(slot)
        elif slot.hung or (slot.termination is None and (slot.suspend_call or slot.resume_call)):
            self._states.refuse_hung(slot)
        elif (slot.call is not None and not self._skip_queued_open(slot)) or slot.termination is not None:
            slot.queued = command
        elif slot.state is ResourceState.FAILED:
            # A failed resource may still have processes, which would conflict with the new ones.
            slot.queued = command
            self._states.terminate(slot, None, "")
        else:
            self._states.begin_online(slot, permit, command.reason)

    def _skip_queued_open(self, slot: ResourceSlot) -> bool:
        """Withdraw a queued open call; online opens the resource again anyway."""
        call = slot.call if slot.expected is None else None
        return call is not None and call.kind is CallKind.OPEN and self._states.calls.withdraw(slot, call)

    def _take_offline(self, slot: ResourceSlot, command: TakeOffline) -> None:
        slot.epoch, slot.queued = command.epoch, None
        slot.handle.reason = command.reason
        if slot.termination is not None:
            slot.termination.report = ResourceState.OFFLINE
        elif slot.suspension is not None:
            self._states.terminate(slot, ResourceState.OFFLINE, "terminated, since it was suspended")
        elif slot.state is ResourceState.OFFLINE_PENDING or (
            slot.state is ResourceState.OFFLINE
            and (slot.call is None or slot.call.kind in (CallKind.OPEN, CallKind.CLOSE))
        ):
            self._states.report_state(slot)
        elif slot.state is ResourceState.ONLINE and not slot.hung:
            self._states.schedule.forget(slot.spec.resource)
            slot.state = ResourceState.OFFLINE_PENDING
            if slot.call is not None and command.reason.is_planned:
                # A slow health check or reload must not end in a kill before the resource's own timeout.
                slot.call.timeout_ms = max(slot.call.timeout_ms, slot.spec.pending_timeout_ms)
            self._states.report_state(slot)
            self._states.advance(slot)
        elif slot.state is ResourceState.ONLINE_PENDING and command.reason.is_planned:
            self._states.stop_starting(slot)
        else:
            if slot.state is ResourceState.ONLINE:
                slot.handle.report_kill("an earlier call of the resource has not returned")
            self._states.terminate(slot, ResourceState.OFFLINE, "terminated, since it was not online")

    def _refuse(self, command: StateCommand, reason: str, *, ending: bool = False) -> None:
        self._report(MonitorCommandRefused(resource=command.resource, epoch=command.epoch, why=reason, ending=ending))
