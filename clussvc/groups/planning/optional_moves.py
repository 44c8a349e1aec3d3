"""The test of the target for every optional move, which is the move of a group that could also stay where it is.

Such a move interrupts a service, so it must stop no group for good, and the next plan must have no reason to undo it.
An obstacle ends either with a change of the configuration or at the time that it names. Both run the planner again.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from enum import IntEnum, unique
from typing import Final

from clussvc.groups.networks import doubtful_network_nodes, failed_network_nodes
from clussvc.groups.planning.constraints.colocation import (
    awaits_dependent,
    joint_obstacle,
    joint_shortage,
    without_inner_dependencies,
)
from clussvc.groups.planning.constraints.damping import unstable_ms
from clussvc.groups.planning.constraints.preferences import avoided_nodes
from clussvc.groups.planning.hosting import Hosting
from clussvc.groups.readiness import unready_nodes
from clussvc.groups.replica_users import reader_obstacle
from clussvc.model.config import Config
from clussvc.model.facts.groups.candidates import (
    CandidateHasRival,
    CandidateMustSettle,
    CandidatePartlyConnected,
    FailedOnCandidate,
)
from clussvc.model.facts.groups.constraints import DependentUnplaced
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.state.constraints.dependencies import is_wanted
from clussvc.state.resources.data_risks import move_loss
from clussvc.state.result import declared_name

RETRY_MS: Final = (0, 10_000, 60_000, 300_000)
"""How long a group avoids a node on which it has failed, by its number of recent failovers. After more failovers, and
at most, it is the RestartPeriod of the resource.
"""


@unique
class Purpose(IntEnum):
    """What an optional move is for, by rising urgency. It may break only the preferences that are less urgent."""

    BALANCE = 0
    """``cluster rebalance``."""
    SEPARATE = 1
    """Restoring anti-affinity."""
    FAILBACK = 2
    RETURN = 3
    """The return after a drain."""
    SOFT_PROVIDER = 4
    """Leaving a node on which a soft local provider is down."""
    UNBLOCK = 5
    """Letting another group run."""


@dataclass(frozen=True, slots=True)
class Obstacle:
    """Why a move is not made now. ``until_ms`` is the wall-clock time at which that ends by itself, if it does."""

    because: str
    until_ms: int | None = None


def target_obstacle(
    hosting: Hosting, members: Sequence[Group], node: NodeId, purpose: Purpose, now_ms: int
) -> Obstacle | None:
    """Return why these groups should not move to the node together, or None if they may."""
    reason = (
        joint_obstacle(hosting, members, node)
        or joint_shortage(hosting.outlook, members, node)
        or next(filter(None, _disadvantages(hosting, members, node, purpose)), None)
    )
    if reason is not None:
        return Obstacle(reason)
    config = hosting.outlook.config
    wanted = (member for member in members if is_wanted(config, member))
    delays = (delay for member in wanted for delay in _delays(config, member, node, purpose, now_ms))
    return max(delays, key=lambda delay: delay.until_ms or 0, default=None)


def _disadvantages(hosting: Hosting, members: Sequence[Group], node: NodeId, purpose: Purpose) -> Iterator[str | None]:
    config, moving = hosting.outlook.config, {member.id for member in members}
    if purpose < Purpose.UNBLOCK and members[0].instance_of is None and awaits_dependent(hosting.outlook, members):
        yield DependentUnplaced()
    yield _instability(hosting, members[0], node, purpose)
    for member in without_inner_dependencies(config, members):
        yield failed_network_nodes(config, config.resources_of(member.id)).get(node)
        doubtful = doubtful_network_nodes(config, config.resources_of(member.id))
        if node in doubtful and member.owner not in doubtful:
            yield CandidatePartlyConnected(node=config.node_name(node), group=member.name)
        yield unready_nodes(config, config.resources_of(member.id)).get(node)
        yield from (move_loss(config, resource) for resource in config.resources_of(member.id))
        yield from (reader_obstacle(config, resource, node) for resource in config.resources_of(member.id))
        if member.owned is not None and member.provider_names and is_wanted(config, member):
            has_say = purpose < Purpose.UNBLOCK and member.id == members[0].id
            compared = member if has_say else replace(member, soft_local_dependencies=())
            yield avoided_nodes(hosting.outlook, compared, (member.owned, node), for_dependents=False).get(node)
        for rival in hosting.anti_affinity_conflicts(member, node) if purpose < Purpose.SOFT_PROVIDER else ():
            # An offline group is placed anew when it starts.
            if rival not in moving and rival not in hosting.idle:
                name = declared_name(config, config.groups[rival])
                yield CandidateHasRival(node=config.node_name(node), rival=name, group=declared_name(config, member))


def _instability(hosting: Hosting, group: Group, node: NodeId, purpose: Purpose) -> str | None:
    """Return why the group does not move to an unstable node.

    A move that the node's return triggers would be repeated after every pause. One that follows a command is not, so
    it is allowed if the owner is no better.
    """
    follows_command = purpose in (Purpose.BALANCE, Purpose.RETURN)
    if purpose >= Purpose.SOFT_PROVIDER or (follows_command and group.owner in hosting.unstable):
        return None
    return hosting.unstable.get(node)


def _delays(config: Config, group: Group, node: NodeId, purpose: Purpose, now_ms: int) -> Iterator[Obstacle]:
    name = config.node_name(node)
    if purpose < Purpose.UNBLOCK and (left_ms := unstable_ms(config, group, node, now_ms)):
        yield Obstacle(CandidateMustSettle(node=name, left_ms=left_ms), now_ms + left_ms)
    for resource in config.resources_of(group.id):
        for failure in resource.failures:
            if failure.node != node or failure.ran_again:
                continue
            delay_ms = _retry_delay_ms(group, failure.last_ms, resource.restart_period_ms, purpose)
            # A time far in the future comes from a wrong clock, and is ignored.
            if abs(now_ms - failure.last_ms) < delay_ms:
                until_ms = failure.last_ms + delay_ms
                yield Obstacle(
                    FailedOnCandidate(node=name, resource=resource.name, left_ms=until_ms - now_ms), until_ms
                )


def _retry_delay_ms(group: Group, failed_ms: int, restart_period_ms: int, purpose: Purpose) -> int:
    period_ms = group.failover_period_h * 3_600_000
    failovers = sum(abs(failed_ms - at_ms) < period_ms for at_ms in group.failovers)
    if failovers and failovers >= group.failover_threshold:
        # If it failed there again, it could not leave.
        return period_ms
    if purpose <= Purpose.SEPARATE or failovers >= len(RETRY_MS):
        return restart_period_ms
    return min(RETRY_MS[failovers], restart_period_ms)
