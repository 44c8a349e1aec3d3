"""Groups that their owner does not begin: taken back after a while, so that another node can.

An owner reports that it begins as soon as it has told a monitor so, also for what waits for its turn there. One that
says nothing for ``BEGIN_MS`` though something could be started may follow the log and still be unable to act: its
resource monitor does not start, say. The coordinator then decides a move like one for a failed resource, which counts
as such, so a group that nobody can begin does not wander for ever. The owner releases it (rule R1), which costs it
nothing, since nothing runs.

What is remembered here is only since when; a new coordinator counts anew.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from clussvc.global_update.update import MoveGroup
from clussvc.groups.failover_policy import may_fail_over
from clussvc.groups.placement import Hosting, choose_target
from clussvc.model.config import Config, Group, Resource
from clussvc.model.holds import held
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.states import MoveCause, ResourceState

BEGIN_MS = 30_000
"""A monitor that died starts anew within a second or two, on a busy machine within ten."""
LOOK_MS = 2_000


class Beginnings:
    """The coordinator's memory; times are its own clock."""

    def __init__(self) -> None:
        self._since_ms: dict[tuple[GroupId, int], int] = {}
        """For groups whose owner has begun nothing, with the epoch under which it has them."""
        self._next_ms = 0

    def overdue(self, config: Config, now_ms: int) -> tuple[GroupId, ...]:
        """The groups that should have been begun long ago; looked at from time to time."""
        if now_ms < self._next_ms:
            return ()
        self._next_ms = now_ms + LOOK_MS
        resources = config.resources_by_group()
        waiting = [
            (group.id, group.epoch) for group in config.groups.values() if _waits(group, resources.get(group.id, ()))
        ]
        self._since_ms = {each: self._since_ms.get(each, now_ms) for each in waiting}
        return tuple(group for (group, _), since_ms in self._since_ms.items() if now_ms - since_ms >= BEGIN_MS)

    def forget(self) -> None:
        """This node does not coordinate."""
        self._since_ms.clear()


def _waits(group: Group, resources: Iterable[Resource]) -> bool:
    """Whether its owner could start something of it, and nothing of it has ever left Offline."""
    if group.owned is None or group.parallel or group.halted or group.move is not None or group.failover is not None:
        return False
    held = {resource.id: resource for resource in resources}
    if any(resource.state is not ResourceState.OFFLINE for resource in held.values()):
        return False
    # What needs nothing else is started first.
    return any(resource.persistent_state and not resource.depends_on for resource in held.values())


def take_back(
    config: Config, groups: Iterable[GroupId], *, unfit: Mapping[NodeId, str], wall_ms: int
) -> tuple[MoveGroup, ...]:
    """Moves to other nodes, for those that another one can take."""
    moves = []
    hosting = Hosting.of(config, unfit)
    for group_id in groups:
        group = config.groups.get(group_id)
        if (
            group is None
            or group.owned is None
            or group.move is not None
            or held(config, group)
            or not may_fail_over(group, wall_ms).allows(wall_ms)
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
        because = f"{config.node_name(group.owned)} has not begun it within {BEGIN_MS // 1000} s; {choice.because}"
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
