"""What a lost lease costs: which nodes run groups, and which groups would be terminated instead of suspended."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from clussvc.groups.owner.suspension import Suspension, suspension_limit_ms
from clussvc.model.config import Config
from clussvc.model.facts.resources.suspension import is_lasting_obstacle
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.monitor_messages import EverythingTerminated
from clussvc.model.objects.groups import Group
from clussvc.quorum.recovery.starts import started_resources
from clussvc.state.defaults import groups_with_former_delay

SLOW_START_MS: Final = 1_000
REMEMBERED_MS: Final = 24 * 3_600_000
"""How long a refusal counts. Under a longer lease no suspension is tried, so none would show that it works again."""


def _is_wanted_online(config: Config, group: Group) -> bool:
    return any(resource.persistent_state for resource in config.resources_of(group.id))


def is_standby(config: Config, node: NodeId) -> bool:
    """Return whether only other nodes run groups, so that no client notices when this one loses its lease."""
    if any(_is_wanted_online(config, group) for group in config.groups_owned_by(node)):
        return False
    return any(group.owned is not None and _is_wanted_online(config, group) for group in config.groups.values())


def _allows_suspension(config: Config, group: Group) -> bool:
    if group.autonomous:
        return True  # It is not even suspended.
    records = (resource.start for resource in started_resources(config, group) if resource.start)
    return bool(suspension_limit_ms(config, group)) and all(record.is_suspendable for record in records)


def slow_group_without_wait(config: Config) -> Group | None:
    """Return a group from before an upgrade that may be slow to start. Only the lease protects it against pauses.

    It may run on any node, because a pause has made it fail over by the time that it is measured.
    """
    for group in groups_with_former_delay(config):
        starts = [] if group.parallel else [resource.start for resource in started_resources(config, group)]
        if not all(starts) or sum(start.expected_ms for start in starts if start) > SLOW_START_MS:
            return group
    return None


@dataclass(frozen=True, slots=True, kw_only=True)
class _Failure:
    """A group's latest failed suspension."""

    at_ms: int
    is_lasting: bool
    """Whether its cause is more than bad luck."""
    expected_ms: int
    """For how long a lasting cause is assumed to remain."""


class UnsuspendableGroups:
    """The groups that one node cannot suspend. Some obstacles show only when a suspension is tried."""

    def __init__(self, node: NodeId) -> None:
        self._node = node
        self._failures: dict[GroupId, _Failure] = {}

    def lease_lost(self, config: Config, suspensions: Iterable[Suspension], now_ms: int) -> None:
        """Record the groups that the service does not even try to suspend."""
        self._failures = {group: failure for group, failure in self._failures.items() if group in config.groups}
        for suspension in suspensions:
            if not suspension.limit_ms:
                # The configuration shows this obstacle for as long as it exists.
                self._failures[suspension.group.id] = _Failure(at_ms=now_ms, is_lasting=True, expected_ms=0)
            elif suspension.terminated_because:
                self._failed_by_chance(config, suspension.group.id, now_ms)

    def monitor_answered(
        self, config: Config, wanted: Iterable[ResourceId], answer: EverythingTerminated, now_ms: int
    ) -> None:
        """Record the groups of the ``wanted`` resources that a monitor has not suspended."""
        lost = sorted(config.resources.keys() & set(wanted) - set(answer.suspended))
        for group in sorted({config.resources[resource].group for resource in lost}):
            self._failed_by_chance(config, group, now_ms)

    def learn_obstacles(self, config: Config, answer: EverythingTerminated, now_ms: int) -> None:
        """Record the lasting obstacles in a monitor's answer. A superseded answer may be the only one that has them."""
        for resource, reason in answer.not_suspended.items():
            if resource in config.resources and is_lasting_obstacle(reason):
                group = config.resources[resource].group
                self._failures[group] = _Failure(at_ms=now_ms, is_lasting=True, expected_ms=REMEMBERED_MS)

    def _failed_by_chance(self, config: Config, group: GroupId, now_ms: int) -> None:
        """Record a group that was busy or short of time. Once is bad luck, but a slow start might never finish."""
        quiet_ms = 1_000 * config.timing_quiet_period_s
        previous = self._failures.get(group)
        if previous is not None and previous.is_lasting and previous.at_ms + previous.expected_ms > now_ms + quiet_ms:
            return
        is_repeated = previous is not None and now_ms - previous.at_ms < quiet_ms
        self._failures[group] = _Failure(at_ms=now_ms, is_lasting=is_repeated, expected_ms=quiet_ms)

    def resumed(self, group: GroupId) -> None:
        """Record a group whose suspension has worked."""
        self._failures.pop(group, None)

    def find(self, config: Config, *, since_ms: int, now_ms: int) -> Group | None:
        """Return such a group that runs on this node, or that it has had to terminate since ``since_ms``."""
        lasting = {group: failure for group, failure in self._failures.items() if failure.is_lasting}
        for group_id, failure in lasting.items():
            if failure.at_ms >= since_ms and group_id in config.groups:
                return config.groups[group_id]
        expected = {group for group, failure in lasting.items() if now_ms < failure.at_ms + failure.expected_ms}
        for group in config.groups_owned_by(self._node):
            if _is_wanted_online(config, group) and (group.id in expected or not _allows_suspension(config, group)):
                return group
        return None
