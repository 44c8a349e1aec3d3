"""Group start timeout: moves a group to another node if its owner does not begin to start it.

An owner reports a start as soon as it has sent the command to a monitor, even if the command is queued there. An owner
that reports nothing for ``START_TIMEOUT_MS``, although a resource could start, may be following the log and still be
unable to act, for example because its resource monitor does not start. The coordinator then moves the group as if a
resource had failed. The move counts as a failover, so a group that no node can start does not move forever. The owner
still releases the group (rule R1), which is immediate because nothing runs.

Only the start of each wait is remembered, so a new coordinator restarts the timeout.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from clussvc.groups.planning.failover_policy import failover_allowance
from clussvc.groups.planning.hosting import Hosting
from clussvc.groups.planning.placement import choose_target
from clussvc.model.config import Config
from clussvc.model.facts.groups.reasons import StartOverdue, explained
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state.paths.implied import with_implied
from clussvc.state.updates import MoveGroup

START_TIMEOUT_MS = 30_000
"""How long an owner may take to begin starting a group. A dead monitor restarts within a second or two, or within ten
on a busy machine. The pause that the timing profile tolerates is added.
"""
POLL_MS = 2_000


def _limit_ms(config: Config) -> int:
    return config.timing.waits.outlasting_ms(START_TIMEOUT_MS)


class StartTimeouts:
    """The coordinator's start timers. Times use its own clock."""

    def __init__(self) -> None:
        self._since_ms: dict[tuple[GroupId, int], int] = {}
        """For each unstarted group and its epoch, when it was first seen unstarted."""
        self._next_ms = 0
        self._examined: Config | None = None

    def overdue(self, config: Config, now_ms: int) -> tuple[GroupId, ...]:
        """Return the groups whose start timeout has expired. The check runs only once every ``POLL_MS``."""
        if now_ms < self._next_ms:
            return ()
        self._next_ms = now_ms + POLL_MS
        if config is not self._examined:
            self._examined, resources = config, config.resources_by_group()
            waiting = [
                (group.id, group.epoch)
                for group in config.groups.values()
                if _is_unstarted(config, group, resources.get(group.id, ()))
            ]
            self._since_ms = {each: self._since_ms.get(each, now_ms) for each in waiting}
        limit_ms = _limit_ms(config)
        return tuple(group for (group, _), since_ms in self._since_ms.items() if now_ms - since_ms >= limit_ms)

    def reset(self) -> None:
        """Discard all timers, because this node is not the coordinator."""
        self._since_ms.clear()
        self._examined = None


def _is_unstarted(config: Config, group: Group, resources: Iterable[Resource]) -> bool:
    """Return whether the owner could start a resource of the group, but all of them are still Offline."""
    if group.owned is None or group.parallel or group.halted or group.move is not None or group.failover is not None:
        return False
    held = {resource.id: resource for resource in resources}
    if group.waiting or any(resource.state is not ResourceState.OFFLINE for resource in held.values()):
        return False
    # Resources without dependencies start first.
    return any(
        resource.persistent_state and not with_implied(config, resource).depends_on for resource in held.values()
    )


def move_unstarted(
    config: Config, groups: Iterable[GroupId], *, unfit: Mapping[NodeId, str], wall_ms: int
) -> tuple[MoveGroup, ...]:
    """Return a move for each of these groups that another node can take."""
    moves = []
    hosting = Hosting.of(config, unfit)
    for group_id in groups:
        group = config.groups.get(group_id)
        if (
            group is None
            or group.owned is None
            or group.move is not None
            or maintenance_reason(config, group)
            or not failover_allowance(group, wall_ms).allows(wall_ms)
        ):
            continue
        choice = choose_target(
            config,
            group,
            MoveCause.RESOURCE_FAILURE,
            resources=list(config.resources_of(group_id)),
            hosting=hosting,
            exclude=frozenset((group.owned,)),
        )
        if choice.node is None:
            continue
        hosting.put(group, choice.node)
        overdue = StartOverdue(node=config.node_name(group.owned), limit_ms=_limit_ms(config))
        because = explained(overdue, choice.because)
        move = MoveGroup(
            group=group.id,
            to=choice.node,
            cause=MoveCause.RESOURCE_FAILURE,
            because=because,
            epoch=group.epoch,
            at_ms=wall_ms,
        )
        moves.append(move)
    return tuple(moves)
