"""Fencing (STONITH) decisions: which nodes the coordinator powers off, with which devices, and what follows.

A node is fenced when a majority has received nothing from it for :func:`patience_ms`, or when its own heartbeats show
that it cannot stop its resources. Its devices with the same Order form a *level*, such as the two power feeds of one
server. Levels are tried in turn, and again after a pause if all fail, until one succeeds, the node returns, or an
administrator confirms that it is down. Two coordinators may fence the same node at once, which is harmless.

By default the node is declared down for its silence (rule R3), and its fence stays *pending*. Only the groups with
unprotected disks wait for it (:mod:`clussvc.state.resources.unprotected_disks`).
If the administrator makes fencing required, the node stays up until it is fenced (rule R1).

A pending fence is in the configuration, so the next coordinator continues it.

A level with a disabled device is skipped as a whole, because the other devices alone would leave the node powered.
Disabling devices does not lift required fencing: a node without a usable level then waits for an administrator.

If the coordinator itself is reachable but cannot stop its resources, the first other member fences it. A silent
coordinator is left to the next coordinator.

A device may take longer than the node needs to come back. An operation against the old incarnation would then hit the
new one, over and over. A node is therefore not admitted while a device is still working on it. A node that requests
admission meanwhile runs no resources, so it is declared down and its groups do not wait for the device.

A device's success is not trusted blindly. A node whose heartbeats arrive afterwards is not off.

The sequence of levels is Pacemaker's fencing topology. Only a node with quorum fences, so the two sides of a partition
cannot enter a fence race, and no fence delay is needed. The exception is :mod:`clussvc.quorum.fence_tie_breaker`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from clussvc.model.config import Config
from clussvc.model.facts.fact import Text
from clussvc.model.facts.nodes.combining import all_of, bounded
from clussvc.model.facts.nodes.down import NotAdmitted, Silence
from clussvc.model.facts.nodes.fencing import (
    CleanupStuck,
    DeviceDisabled,
    DeviceFailed,
    FenceInProgress,
    NoFenceDevice,
    NotUnfenced,
    PoweredOff,
    ResourcesNotTerminated,
    StillSendsHeartbeats,
    UnreachableBeforeFence,
)
from clussvc.model.ids import FenceDeviceId, NodeId
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.nodes import Node
from clussvc.model.resources.data.disk_protection import FENCE_WAIT_LEVEL
from clussvc.model.states import NodePhase
from clussvc.quorum.membership.failure_quorum import FailureQuorum
from clussvc.quorum.membership.heartbeat import HeartbeatTable
from clussvc.quorum.membership.regroup import (
    RESTART_GRACE_MS,
    last_will_received,
    observed_silence_ms,
    requests_readmission,
    waiting_ms,
    was_serving,
)
from clussvc.quorum.recovery.fencing import patience_ms
from clussvc.state.nodes.fence_levels import disabled_devices, fence_levels, is_fenced_when_lost
from clussvc.state.resources.unprotected_disks import groups_awaiting_fence
from clussvc.state.updates import (
    CancelFencing,
    FencingFailed,
    NodeDown,
    NodeFenced,
    Update,
)

RETRY_MS = 10_000
"""Pause before retrying after all fence devices of a node have failed."""

RELEASE_GRACE_MS = 2_000
"""Time beyond the release budget that a reachable node gets to stop its resources. If it has a self-fencing method, it
uses that first.
"""

RUNS_MAX = 4
"""Maximum number of agent runs for one order, including status checks."""

LEVEL_RUNS_MAX = RUNS_MAX + 2
"""The same limit for a level of several devices, which rechecks all of them and may have to power them on again."""

IN_FLIGHT_MS = 200
"""How long after a power-off a heartbeat that was already in flight may still arrive."""

REASON_LENGTH_MAX = 1_000
"""Maximum length of a reason in the replicated log."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FenceOrder:
    """Order to power off a node with all devices of one level. ``ticket`` is returned with the result."""

    ticket: int
    devices: tuple[FenceDevice, ...]
    reason: Text
    breaks_tie: bool = False
    """Whether the order is to gain quorum. It then needs none, but only a device that cuts the power may be used."""


def fenced_update(member: Node, because: str, duration_ms: int) -> NodeFenced:
    """Return the update for a fenced incarnation."""
    return NodeFenced(node=member.id, incarnation=member.incarnation, because=because, duration_ms=duration_ms)


def runs_nothing(config: Config, table: HeartbeatTable, member: Node, now_ms: int) -> bool:
    """Return whether a node that is down, or is being declared down, has reported that it runs no resources."""
    heartbeat = table.last(member.id)
    if heartbeat is None or heartbeat.phase is not NodePhase.ASKING:
        return last_will_received(table, member)
    # An old heartbeat may be the request that this very incarnation was admitted for.
    has_ended = (heartbeat.boot, heartbeat.incarnation) >= (member.boot, member.incarnation)
    return has_ended or table.unheard_ms(member.id, now_ms) <= config.timing.lease_ms


def _may_run(member: Node) -> bool:
    """Return whether a node is up, or its fence is pending."""
    return member.up or member.fence_pending


def with_pending_fences(
    config: Config, table: HeartbeatTable, updates: Sequence[Update], now_ms: int
) -> tuple[Update, ...]:
    """Return the coordinator's updates, with a pending fence for each node that goes down and may run resources."""
    result = list(updates)
    for position, update in enumerate(updates):
        if not isinstance(update, NodeDown) or not fence_levels(config, update.node):
            continue
        if not runs_nothing(config, table, config.nodes[update.node], now_ms):
            result[position] = replace(update, fence=True)
    return tuple(result)


def with_doubt(config: Config, table: HeartbeatTable, down: NodeDown, now_ms: int) -> NodeDown:
    """Mark a node that may still run resources, so that its unprotected disks wait even if it has no fence device."""
    if config.level < FENCE_WAIT_LEVEL or runs_nothing(config, table, config.nodes[down.node], now_ms):
        return down
    return replace(down, fence=True)


def end_fence_waits(config: Config, table: HeartbeatTable, now_ms: int) -> list[CancelFencing]:
    """Return a CancelFencing for each awaited node without a pending fence that reports that it runs nothing."""
    down = (member for member in config.nodes.values() if not (member.up or member.stopped or member.fence_pending))
    released = (member for member in down if runs_nothing(config, table, member, now_ms))
    awaited = (member for member in released if groups_awaiting_fence(config, member.id))
    return [CancelFencing(node=member.id, incarnation=member.incarnation) for member in awaited]


def level_name(devices: Sequence[FenceDevice]) -> str:
    """Return the name of a level for messages, such as ``PDU-A + PDU-B``."""
    return " + ".join(device.name for device in devices)


@dataclass(slots=True)
class _Attempt:
    """Progress of fencing one incarnation of a node."""

    incarnation: int
    reason: str = ""
    tried: list[FenceDeviceId] = field(default_factory=list)
    ticket: int | None = None
    """Ticket of the order in progress."""
    device: str = ""
    """Name of the level in progress, or of the level that succeeded."""
    reason_ms: int = 0
    """When ``reason`` was last found to apply."""
    ordered_ms: int = 0
    off_ms: int | None = None
    """When the device reported that the node is off."""
    failures: list[str] = field(default_factory=list)
    reported_failure: str = ""
    """The failure text proposed for the event history."""
    retry_ms: int | None = None

    @property
    def awaits_result(self) -> bool:
        """Whether a device is at work, or its success has yet to be recorded."""
        return self.ticket is not None or self.off_ms is not None

    def reason_at(self, now_ms: int) -> Text:
        """Return the reason with the silence up to this time, by which the node's outage is dated."""
        if not isinstance(self.reason, Silence):
            return self.reason
        return self.reason.with_fields(silent_ms=self.reason.silent_ms + now_ms - self.reason_ms)


class FenceCoordinator:
    """State of the fencing attempts that this node is running. The next coordinator begins at the first level."""

    def __init__(self) -> None:
        self._attempts: dict[NodeId, _Attempt] = {}
        self._releasing: dict[NodeId, tuple[tuple[int, int], int]] = {}
        """Boot and incarnation of each node that reports RELEASING, and since when it has done so."""
        self._ticket = 0
        self._in_progress: dict[int, tuple[FenceDevice, int, int]] = {}
        """Orders by ticket: the slowest device, until when its node is not admitted, and the lease length."""
        self._failure_quorum = FailureQuorum(voters=frozenset())
        self._cancelled: list[CancelFencing] = []
        self._without_quorum_ms: int | None = None
        """When this node last had no quorum."""

    def reset(self) -> None:
        """Abandon all attempts. Results of outstanding orders are ignored."""
        self._attempts.clear()
        self._releasing.clear()

    def quorum_lost(self, now_ms: int) -> None:
        """Abandon all attempts, and restart FencingDelay: after an outage of all links, nodes return one by one."""
        self.reset()
        self._without_quorum_ms = now_ms

    def is_idle(self, config: Config, table: HeartbeatTable, *, node: NodeId, leads: bool, now_ms: int) -> bool:
        """Return True only if :meth:`step` has nothing to do. Silence matters only if this node ``leads``."""
        if self._attempts or self._releasing:
            return False
        suspects = table.suspects(config.timing.lease_ms, now_ms) if leads else ()
        for member in config.nodes.values():
            if member.fence_pending and (leads or runs_nothing(config, table, member, now_ms)):
                return False
            if member.up and member.id != node:
                heartbeat = table.last(member.id)
                if heartbeat is None or heartbeat.phase is not NodePhase.MEMBER or member.id in suspects:
                    return False
        return True

    def step(
        self,
        config: Config,
        table: HeartbeatTable,
        *,
        node: NodeId,
        coordinator: NodeId | None,
        failure_quorum: FailureQuorum,
        now_ms: int,
    ) -> list[FenceOrder]:
        """Check every node that ``node`` is responsible for fencing, and return the orders to start now."""
        if not config.fence_devices:
            self.reset()
            return []
        leads = node == coordinator
        targets = self._targets(config, node, coordinator)
        self._forget_obsolete(config, targets, leads=leads)
        self._failure_quorum, self._cancelled = failure_quorum, []
        for member in () if leads else config.nodes.values():
            # The coordinator may be the one node that does not hear it.
            if member.fence_pending and runs_nothing(config, table, member, now_ms):
                self._cancel(member)
        orders = []
        for member in targets.values():
            self._track_releasing(member, table, now_ms)
            attempt = self._attempts.get(member.id)
            reason = self._fence_reason(config, table, member, now_ms, silence=leads)
            if attempt is not None:
                self._verify(table, member, attempt)
                if attempt.awaits_result:
                    if reason:
                        attempt.reason, attempt.reason_ms = reason, now_ms
                    continue
            if not member.up and runs_nothing(config, table, member, now_ms):
                self._cancel(member)
                continue
            if not reason or not is_fenced_when_lost(config, member.id):
                self._attempts.pop(member.id, None)
                continue
            attempt = self._attempts.setdefault(member.id, _Attempt(incarnation=member.incarnation))
            attempt.reason, attempt.reason_ms = reason, now_ms
            order = self._next_order(config, member, attempt, now_ms)
            if order is not None:
                orders.append(order)
        return orders

    def record_result(self, ticket: int, *, off: bool, detail: str, now_ms: int) -> None:
        """Record the result of an order. The result of an abandoned order is ignored."""
        if ticket in self._in_progress:
            device, _, lease_ms = self._in_progress[ticket]
            # Wait one more lease, so that an admission request made just before the power-off expires.
            self._in_progress[ticket] = device, now_ms + lease_ms + 1, lease_ms
        for attempt in self._attempts.values():
            if attempt.ticket == ticket:
                attempt.ticket = None
                if off:
                    attempt.off_ms = now_ms
                else:
                    attempt.failures.append(DeviceFailed(device=attempt.device, error=detail))

    def blocked_nodes(self, config: Config, table: HeartbeatTable, now_ms: int) -> dict[NodeId, str]:
        """Return the nodes that are down or request readmission while a device is still working on them.

        Each is mapped to the reason for not admitting it yet.
        """
        if not self._in_progress:
            return {}
        self._in_progress = {ticket: held for ticket, held in self._in_progress.items() if now_ms < held[1]}
        return {
            member.id: FenceInProgress(device=device.name)
            for device, _, _ in self._in_progress.values()
            if (member := config.nodes.get(device.node))
            and (not member.up or requests_readmission(config, table, member, now_ms))
        }

    def updates(self, config: Config, table: HeartbeatTable, now_ms: int) -> list[Update]:
        """Return the updates to propose. They are returned until the configuration reflects them."""
        found: list[Update] = [*self._cancelled]
        for node, attempt in self._attempts.items():
            member = config.nodes.get(node)
            if member is None:
                continue
            if attempt.off_ms is not None and self._silent(table, member, config.timing.lease_ms, now_ms):
                because = PoweredOff(device=attempt.device, because=attempt.reason_at(now_ms))
                fenced = replace(member, incarnation=attempt.incarnation)
                found.append(fenced_update(fenced, because, attempt.off_ms - attempt.ordered_ms))
            elif attempt.reported_failure not in ("", member.fence_failure) and _may_run(member):
                found.append(
                    FencingFailed(node=node, incarnation=attempt.incarnation, because=attempt.reported_failure)
                )
        return found

    # --- helpers ------------------------------------------------------------------------------------------------------

    def _targets(self, config: Config, node: NodeId, coordinator: NodeId | None) -> dict[NodeId, Node]:
        """Return the nodes that ``node`` may fence.

        The coordinator may fence all others. The first other member may fence the coordinator.
        """
        if node == coordinator:
            return {key: member for key, member in config.nodes.items() if key != node and _may_run(member)}
        up = [member for member in config.nodes.values() if member.up]
        first = min((member.id for member in up if member.id != coordinator), default=None)
        return {member.id: member for member in up if member.id == coordinator and node == first}

    def _forget_obsolete(self, config: Config, targets: Mapping[NodeId, Node], *, leads: bool) -> None:
        """Drop the state for incarnations that need no fence, or that another node is now responsible for."""
        for node, attempt in list(self._attempts.items()):
            member = config.nodes.get(node)
            is_current = member is not None and _may_run(member) and member.incarnation == attempt.incarnation
            if not is_current or not (node in targets or attempt.awaits_result):
                del self._attempts[node]
        for node in self._releasing.keys() - targets.keys():
            del self._releasing[node]

    def _cancel(self, member: Node) -> None:
        self._attempts.pop(member.id, None)
        if member.fence_pending:
            self._cancelled.append(CancelFencing(node=member.id, incarnation=member.incarnation))

    def _track_releasing(self, member: Node, table: HeartbeatTable, now_ms: int) -> None:
        heartbeat = table.last(member.id)
        if heartbeat is None or heartbeat.phase is not NodePhase.RELEASING:
            self._releasing.pop(member.id, None)
            return
        run = heartbeat.boot, heartbeat.incarnation
        if self._releasing.get(member.id, (None, 0))[0] != run:
            self._releasing[member.id] = run, now_ms

    def _fence_reason(self, config: Config, table: HeartbeatTable, member: Node, now_ms: int, *, silence: bool) -> str:
        """Return why the node should be fenced, or an empty string. ``silence`` allows silence as a reason."""
        timing = config.timing
        if self._without_quorum_ms is not None and now_ms - self._without_quorum_ms < config.fencing_delay_s * 1_000:
            silence = False
        silence_ms = observed_silence_ms(config, table, member, self._failure_quorum, now_ms) if silence else 0
        if silence_ms > timing.lease_ms and silence_ms >= patience_ms(config, member.id):
            return UnreachableBeforeFence(
                node=member.name,
                silent_ms=silence_ms,
                by_disk_owner=config.quorum.on_disk,
                may_have_begun_earlier=not was_serving(config, table, member, now_ms - silence_ms),
            )
        silent_ms = table.silent_ms(member.id, now_ms)
        if silent_ms is None or silent_ms > timing.lease_ms:
            return ""
        if member.id in self._releasing:
            stuck_ms = now_ms - self._releasing[member.id][1]
            if stuck_ms > timing.release_budget_ms + RELEASE_GRACE_MS:
                return ResourcesNotTerminated(silent_ms=stuck_ms)
        waits_ms = waiting_ms(table, member, now_ms)
        if waits_ms >= RESTART_GRACE_MS and not runs_nothing(config, table, member, now_ms):
            return CleanupStuck(silent_ms=waits_ms)
        return ""

    def _verify(self, table: HeartbeatTable, member: Node, attempt: _Attempt) -> None:
        """Count a device's success as a failure if the node's heartbeats contradict it."""
        if attempt.off_ms is not None and self._heartbeat_after(table, member, attempt.off_ms):
            # The device reports false results, or powers off another machine.
            attempt.failures.append(StillSendsHeartbeats(device=attempt.device, node=member.name))
            attempt.off_ms = None

    def _next_order(self, config: Config, member: Node, attempt: _Attempt, now_ms: int) -> FenceOrder | None:
        """Return the order for the next level, if one is due."""
        if attempt.retry_ms is not None:
            if now_ms < attempt.retry_ms:
                return None
            attempt.retry_ms = None
            attempt.tried.clear()
            attempt.failures.clear()
        levels = fence_levels(config, member.id)
        left = [level for level in levels if any(device.id not in attempt.tried for device in level)]
        if not left:
            disabled = (DeviceDisabled(device=device.name) for device in disabled_devices(config, member.id))
            failures = all_of(*attempt.failures, *disabled) or NoFenceDevice()
            attempt.reported_failure = bounded(failures, REASON_LENGTH_MAX)
            attempt.retry_ms = now_ms + RETRY_MS
            return None
        self._ticket += 1
        level = left[0]
        attempt.tried += [device.id for device in level]
        attempt.ticket, attempt.device = self._ticket, level_name(level)
        attempt.ordered_ms = now_ms
        slowest = max(level, key=lambda device: device.timeout_ms)
        limit_ms = (RUNS_MAX if len(level) == 1 else LEVEL_RUNS_MAX) * slowest.timeout_ms
        self._in_progress[self._ticket] = slowest, now_ms + limit_ms, config.timing.lease_ms
        return FenceOrder(ticket=self._ticket, devices=level, reason=attempt.reason)

    @staticmethod
    def _heartbeat_after(table: HeartbeatTable, member: Node, off_ms: int) -> bool:
        """Return whether a heartbeat of this boot arrived well after the node was reported off."""
        heartbeat, quiet_from_ms = table.last(member.id), table.quiet_from_ms(member.id)
        if heartbeat is None or quiet_from_ms is None or heartbeat.boot > member.boot:
            return False
        return quiet_from_ms > off_ms + IN_FLIGHT_MS

    @staticmethod
    def _silent(table: HeartbeatTable, member: Node, lease_ms: int, now_ms: int) -> bool:
        """Return whether the heartbeats agree that the node is off.

        A node that was reachable until recently must first be silent for a lease. A node fenced for silence already is.
        """
        heartbeat, quiet_from_ms = table.last(member.id), table.quiet_from_ms(member.id)
        if heartbeat is None or quiet_from_ms is None or heartbeat.boot > member.boot:
            return True
        return now_ms - quiet_from_ms >= lease_ms


def declare_waiting_down(config: Config, blocked: Mapping[NodeId, str]) -> list[NodeDown]:
    """Return a NodeDown for each node that requests readmission but is not admitted, with the reason in ``blocked``."""
    return [
        NodeDown(
            node=node,
            incarnation=config.nodes[node].incarnation,
            voters_version=config.voters_version,
            because=NotAdmitted(obstacle=reason),
        )
        for node, reason in blocked.items()
        if config.nodes[node].up
    ]


def still_fenced_nodes(config: Config, table: HeartbeatTable, now_ms: int) -> dict[NodeId, str]:
    """Return the members that must not be given groups because they could not unfence themselves, with the reason."""
    if not config.fence_devices:
        return {}
    return {
        member.id: NotUnfenced(node=member.name)
        for member in config.nodes.values()
        if member.unfence_failure and not requests_readmission(config, table, member, now_ms)
    }


def agent_parameters(device: FenceDevice, action: str, node: str) -> Mapping[str, str]:
    """Return the parameters for an agent's standard input (fence-agents: FenceAgentAPI)."""
    given = {name: str(value) for name, value in device.private.items()}
    return {"nodename": node, **given, "action": action}
