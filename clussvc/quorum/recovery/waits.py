"""``FailoverDelay=measured``: a group waits for a silent owner about as long as failing over would cost.

This is the ski-rental rule. Waiting only postpones what rule R3 allows, so safety does not depend on this module.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from clussvc.model.config import Config
from clussvc.model.facts.replicas.statuses import replay_backlog_ms
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.objects.groups import Group, failover_delay_ms
from clussvc.model.resources.starts import MEASURED_DELAY
from clussvc.quorum.recovery.starts import expected_start_ms, started_resources
from clussvc.state.constraints.dependencies import closure, dependents, firm_providers, is_wanted, named
from clussvc.state.instances import possible_nodes, primary_resource_of

SILENCE_MS_MAX: Final = 8_500
"""The longest silence for which a group waits, including the detection time."""
CHEAP_DETECTIONS: Final = 1.5
"""A failover that costs at most this many detection times is not postponed. The bound on the outage holds anyway."""
MARGIN_MS: Final = 300
MARGIN_SHARE: Final = 10
"""A wait leaves MARGIN_MS and this fraction of the start unused of a RecoveryTime, because starts vary."""
NEVER_MS: Final = 2**53


class WaitReason(StrEnum):
    """What determines a group's wait. The values are public in JSON results."""

    SET = "set"
    CHEAP = "cheap"
    COST = "cost"
    LIMIT = "limit"
    RECOVERY_TIME = "recovery-time"
    SUSPEND_TIMEOUT = "suspend-timeout"
    NOT_SUSPENDABLE = "not-suspendable"
    PROVIDER = "provider"
    DEPENDENT = "dependent"
    INSTANCE = "instance"


@dataclass(frozen=True, slots=True)
class Wait:
    """How long a group waits after its owner is declared down."""

    duration_ms: int
    reason: WaitReason


class Waits:
    """The waits of the owned groups in one configuration. Each value is computed once."""

    def __init__(self, config: Config) -> None:
        self.config = config
        self._starts_ms: dict[GroupId, int] = {}
        self._costs_ms: dict[GroupId, int] = {}
        self._deadlines_ms: dict[GroupId, int] = {}
        self._waits: dict[GroupId, Wait] = {}
        self.fencing_delays_ms: dict[NodeId, int] = {}
        """The results of :mod:`clussvc.quorum.recovery.fencing` so far."""

    def of(self, group: Group) -> Wait:
        """Return the wait that would begin if the group's owner fell silent now."""
        if group.id not in self._waits:
            self._waits[group.id] = self._decide(group)
        return self._waits[group.id]

    def measured_on(self, node: NodeId) -> dict[GroupId, int]:
        """Return the waits of the node's groups that have no FailoverDelay of their own, except those of 0."""
        groups = (group for group in self.config.groups_owned_by(node) if group.failover_delay_s == MEASURED_DELAY)
        return {group.id: self.of(group).duration_ms for group in groups if self.of(group).duration_ms}

    def start_ms(self, group: Group) -> int:
        """Return the expected start time of the group alone."""
        if group.id not in self._starts_ms:
            self._starts_ms[group.id] = expected_start_ms(self.config, group)
        return self._starts_ms[group.id]

    def cost_ms(self, group: Group) -> int:
        """Return the start time of the group and of the dependent groups that its failover restarts."""
        if group.id not in self._costs_ms:
            dependents_ms = max(map(self.cost_ms, self._restarted_with(group)), default=0)
            self._costs_ms[group.id] = self.start_ms(group) + dependents_ms
        return self._costs_ms[group.id]

    def deadline_ms(self, group: Group) -> int:
        """Return the silence after which the group must start, so that it and its dependents recover in time."""
        if group.id not in self._deadlines_ms:
            own_ms = group.recovery_time_ms - MARGIN_MS if group.recovery_time_ms else NEVER_MS
            online_by_ms = min([own_ms, *map(self.deadline_ms, self._restarted_with(group))])
            start_ms = self.start_ms(group)
            self._deadlines_ms[group.id] = online_by_ms - start_ms - start_ms // MARGIN_SHARE
        return self._deadlines_ms[group.id]

    def _decide(self, group: Group) -> Wait:
        if group.failover_delay_s != MEASURED_DELAY:
            local = (other for other in named(self.config, group.firm_local_dependencies) if not other.parallel)
            provider_ms = min((self.of(provider).duration_ms for provider in local), default=NEVER_MS)
            if provider_ms < failover_delay_ms(group):
                return Wait(provider_ms, WaitReason.PROVIDER)
            return Wait(failover_delay_ms(group), WaitReason.SET)
        if not self._can_fail_over(group):
            return Wait(0, WaitReason.INSTANCE)
        providers = [provider for provider in firm_providers(self.config, group) if provider.owned == group.owned]
        if providers:
            # It cannot start while they wait, and cannot resume once one has left. Their costs include its own.
            return Wait(min(self.of(provider).duration_ms for provider in providers), WaitReason.PROVIDER)
        by_cost = self._by_cost(group)
        longest_ms = min(self.deadline_ms(group), group.suspend_timeout_s * 1_000) - self.config.timing.down_after_ms()
        required_ms = min(self._dependents_delay_ms(group), longest_ms)
        if required_ms > by_cost.duration_ms and self._could_resume(group):
            return Wait(required_ms, WaitReason.DEPENDENT)
        return by_cost

    def _dependents_delay_ms(self, group: Group) -> int:
        """Return the longest FailoverDelay of a dependent on the same node, which needs the group to stay."""
        above = (dependent for dependent in closure(group, self._restarted_with) if dependent.owned == group.owned)
        return max(map(failover_delay_ms, above), default=0)

    def _by_cost(self, group: Group) -> Wait:
        detection_ms = self.config.timing.down_after_ms()
        cost_ms = backlog_ms(self.config, group) + self.cost_ms(group)
        if cost_ms <= CHEAP_DETECTIONS * detection_ms:
            return Wait(0, WaitReason.CHEAP)
        if not self._could_resume(group):
            return Wait(0, WaitReason.NOT_SUSPENDABLE)
        silences_ms = {
            WaitReason.COST: cost_ms,
            WaitReason.LIMIT: SILENCE_MS_MAX,
            WaitReason.RECOVERY_TIME: self.deadline_ms(group),
            WaitReason.SUSPEND_TIMEOUT: group.suspend_timeout_s * 1_000,
        }
        reason = min(silences_ms, key=silences_ms.__getitem__)
        return Wait(max(0, silences_ms[reason] - detection_ms), reason)

    def _can_fail_over(self, group: Group) -> bool:
        """Return False for an instance that no other node would start: a replica, or one without a spare node."""
        config = self.config
        if group.instance_of is None:
            return True
        if len(config.instances_of(group.instance_of)) >= len(possible_nodes(config, group.instance_of)):
            return False
        return not any(primary_resource_of(config, resource) for resource in config.resources_of(group.id))

    def _could_resume(self, group: Group) -> bool:
        """Return whether the returning owner would resume the group. If it has to start it, waiting saves nothing."""
        if not group.suspend_timeout_s or group.move is not None:
            return False
        resources = started_resources(self.config, group)
        if any(resource.state.pending for resource in resources):
            return False
        return all(resource.start is None or resource.start.is_suspendable for resource in resources)

    def _restarted_with(self, group: Group) -> list[Group]:
        if group.instance_of is not None:
            return []
        firm = (dependent for dependent, kind in dependents(self.config, group) if kind.firm)
        return [dependent for dependent in firm if not dependent.parallel and is_wanted(self.config, dependent)]


def backlog_ms(config: Config, group: Group) -> int:
    """Return how long the replica that would be promoted needs to replay what it has received."""
    longest_ms = 0
    for resource in config.resources_of(group.id):
        in_sync = {config.node_name(node) for node in resource.in_step if node != group.owner}
        candidates = [status for status in resource.standings if status.node in in_sync]
        if candidates:
            best = max(candidates, key=lambda status: (status.fitness, replay_backlog_ms(status.words)))
            longest_ms = max(longest_ms, replay_backlog_ms(best.words))
    return longest_ms


_latest: list[Waits] = []


def waits_in(config: Config) -> Waits:
    """Return the waits of a configuration. The latest are kept, because fencing reads them at every heartbeat."""
    for waits in _latest:
        if waits.config is config:
            return waits
    waits = Waits(config)
    _latest[:] = [waits]
    return waits
