"""Unfencing: after each admission, a node reconnects itself through its own fabric fence devices.

Only the agents' metadata shows which devices need that, so the service is asked whenever the node has any. Until it
succeeds, the node starts and resumes nothing. It stays a member, so that an administrator can still fix the device.
Unfencing before the admission would be too early: a device may still be working on the previous incarnation.
"""

from __future__ import annotations

from clussvc.core.actions import UnfenceSelf
from clussvc.core.context import NodeContext
from clussvc.core.events import UnfenceFinished
from clussvc.core.resources import LocalResources
from clussvc.model.config import Config
from clussvc.model.facts.nodes.combining import bounded
from clussvc.model.facts.nodes.phases import OwnerNotUnfenced
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.quorum.membership.fencing import REASON_LENGTH_MAX, RETRY_MS
from clussvc.state.updates import ReportUnfencing


class Unfencing:
    """Orders the unfencing of this node, holds back its resources meanwhile, and reports a failure."""

    def __init__(self, context: NodeContext, resources: LocalResources) -> None:
        self._context, self._resources = context, resources
        self._all_devices: object = None
        """The cluster's devices from which ``_devices`` was selected."""
        self._devices: tuple[FenceDevice, ...] = ()
        self._due_ms: int | None = None
        self._is_running = False
        self.failure = ""
        """Why the last attempt failed; empty if it did not."""

    def admitted(self, config: Config) -> None:
        """Hold back the resources of a new incarnation until it is unfenced."""
        self._follow_devices(config)
        self._due_ms = self._context.now_ms
        self._resources.hold_back(bool(self._devices))

    def finished(self, event: UnfenceFinished) -> None:
        """Record a result, unless a new admission or a changed device has made it obsolete."""
        self._is_running = False
        if self._due_ms is None:
            self._conclude(bounded(event.failure, REASON_LENGTH_MAX))

    def step(self, config: Config) -> None:
        """Start an attempt if one is due, and keep the failure in the log current. The node must be a member."""
        context = self._context
        self._follow_devices(config)
        if self._due_ms is not None and context.now_ms >= self._due_ms and not self._is_running:
            self._due_ms = None
            if self._devices:
                self._is_running = True
                context.actions.append(UnfenceSelf(devices=self._devices))
            else:
                self._conclude("")
        member = context.member
        if member is not None and member.unfence_failure != self.failure:
            report = ReportUnfencing(node=member.id, incarnation=member.incarnation, failure=self.failure)
            context.propose("unfencing", report)

    def _follow_devices(self, config: Config) -> None:
        """Unfence again when this node's devices change. A new device may need a registration before it can fence."""
        if config.fence_devices is self._all_devices:
            return
        self._all_devices = config.fence_devices
        devices = tuple(device for device in config.fence_devices_of(self._context.node) if device.enabled)
        if devices != self._devices:
            self._devices, self._due_ms = devices, self._context.now_ms

    def _conclude(self, failure: str) -> None:
        self.failure = failure
        if failure:
            self._due_ms = self._context.now_ms + RETRY_MS
            if self._resources.held_back:
                # A suspended group could neither resume nor move.
                self._resources.suspended.end_all(OwnerNotUnfenced())
        else:
            self._resources.hold_back(False)
