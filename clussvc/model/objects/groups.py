"""A group, and what follows from its failover settings."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from clussvc.model.facts.fact import Text
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.properties.constants import DEFAULT_PRIORITY, FAILOVER_TYPE, PARALLEL_TYPE
from clussvc.model.resources.deployments import Revision, RolloutMark
from clussvc.model.resources.starts import MEASURED_DELAY
from clussvc.model.states import MoveCause, StartWait
from clussvc.model.tags import tagged

INSTANCE_SIGN = "#"
"""Separates the name (or id) of a parallel group or one of its resources from the instance number."""


AUTOMATIC_DELAY = -1
"""The stored value of ``FailoverDelay=auto``."""
AUTOMATIC_DELAY_MS_MAX = 120_000
"""The longest wait under ``FailoverDelay=auto``."""


def configured_name(name: str) -> str:
    """Return the name that the administrator gave to an object. For an instance, that is its parent's."""
    parent, _, number = name.rpartition(INSTANCE_SIGN)
    return parent if parent and number.isdecimal() else name


@dataclass(frozen=True, slots=True, kw_only=True)
class Move:
    """A pending move: a change of ownership that is decided and waits for the owner to release the group."""

    to: NodeId | None
    """The target node. If None, the coordinator chooses one when the group is released."""
    cause: MoveCause
    because: Text
    bring_online: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class FailoverRequest:
    """The owner's request to fail the group over because the restart policy of a resource is exhausted."""

    resource: ResourceId
    because: Text
    at_ms: int
    """The owner's wall-clock time in milliseconds since 1970."""


@tagged("Group")
@dataclass(frozen=True, slots=True, kw_only=True)
class Group:
    """A resource group, the unit of failover: resources that always run together on one node.

    A *parallel* group never has an owner. It is the parent of its instances, which are groups with their own owners and
    epochs and which inherit its settings (docs/decisions/groups.md).
    """

    id: GroupId
    name: str
    group_type: str = FAILOVER_TYPE
    max_instances: int = 0
    """The maximum number of instances of a parallel group; 0 means one on every possible owner."""
    quorum_required: str = "auto"
    autonomous: bool = False
    """The group runs without quorum. An instance has the value that its parent had when it was assigned."""
    instance_of: GroupId | None = None
    """The parallel group that this group is an instance of, or None."""
    instance: int = 0
    """The instance number, starting at 1."""
    description: str = ""
    persistent_state: bool = False
    failover_threshold: int = 10
    failover_period_h: int = 6
    auto_failback: bool = False
    failback_window_start_h: int = -1
    failback_window_end_h: int = -1
    failback_delay_s: int = 10
    """How long a node must have been up before the group fails back to it; see
    :mod:`clussvc.groups.planning.failback_delay`.
    """
    failover_delay_s: int = 0
    """How long the group waits for a silent owner; see :mod:`clussvc.groups.planning.failover_delay`."""
    failover_delay_was_set: bool = False
    """An administrator has set it, so a 0 is not the former default."""
    recovery_time_ms: int = 0
    """The longest outage that the loss of its node should cause; 0 if none is declared."""
    suspend_timeout_s: int = 60
    """How long the group may stay suspended on a node that has lost its lease. 0 terminates it at once."""
    min_healthy_s: int = 10
    """How long an instance must stay healthy in a deployment or a rolling restart."""
    revisions: tuple[Revision, ...] = ()
    revision_files: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The configuration files of the revisions by digest, including the secret ones."""
    untested_change: int = 0
    """If the revision in effect is untested, the last change that belongs to it; see ``Resource.unproven``."""
    rollout: RolloutMark | None = None
    anti_affinity: tuple[str, ...] = ()
    strict_anti_affinity: tuple[str, ...] = ()
    priority: int = DEFAULT_PRIORITY
    uses: tuple[str, ...] = ()
    """What the group uses of its node's limits, as ``name=amount``."""
    firm_dependencies: tuple[str, ...] = ()
    """The names of provider groups, as in the next three fields."""
    firm_local_dependencies: tuple[str, ...] = ()
    soft_dependencies: tuple[str, ...] = ()
    soft_local_dependencies: tuple[str, ...] = ()
    node_conditions: tuple[str, ...] = ()
    """Conditions on node attributes, all of which must hold where the group runs."""
    failover_order: str = "next"
    failover_follows: str = ""
    """The name of the group whose node is the first choice in a failover."""
    preferred_site: str = ""
    """The site in which the group starts; empty for the cluster's."""
    site_failover: str = "automatic"
    """``manual`` if only an administrator may move the group to another site."""
    preferred_owners: tuple[NodeId, ...] = ()
    private: Mapping[str, PropertyValue] = field(default_factory=dict)
    owner: NodeId | None = None
    """The owner under ``epoch``, or the last owner if the group is ``released``."""
    epoch: int = 0
    tenure: int = 0
    """Identifies an unbroken ownership by one node, across epochs. It changes when the group is assigned to another
    node, or exchanges resources with another group. A suspended group resumes only if it is unchanged (rule R1).
    """
    awaits_owner: bool = False
    """The group was released because its owner fell silent, so its FailoverDelay applies."""
    awaits_fence: bool = False
    """Its last owner fell silent while a resource needed a fence, and is not yet known to run nothing."""
    overlap: Text = ""
    """Where and why it may last have run on two nodes at once. Kept until an administrator clears it."""
    measured_wait_ms: int = 0
    """While it awaits its owner: the wait that the coordinator has chosen for ``FailoverDelay=measured``."""
    start_ms: int = 0
    """How long the last start took. It is reported only for ``FailoverDelay=auto``."""
    released: bool = True
    """True once the owner has released the group, was declared down or was readmitted. Only a released group can be
    assigned.
    """
    released_because: Text = ""
    released_cause: MoveCause = MoveCause.FIRST_PLACEMENT
    move: Move | None = None
    failover: FailoverRequest | None = None
    failovers: tuple[int, ...] = ()
    """The wall-clock times in ms of failovers caused by the group's own failures (the fail count), limited to the
    newest FAILOVER_HISTORY_MAX.
    """
    network_failovers: tuple[int, ...] = ()
    """The times at which the group left a node whose client network had failed."""
    halted: bool = False
    """The group failed over too often and stays offline until it or one of its resources is brought online."""
    placed_because: Text = ""
    moved_by_hand: bool = False
    """The last move was manual, so automatic failback leaves the group where it is."""
    homecoming: bool = False
    """Failback is pending: since the group was placed, a node that it prefers to its owner came up or was resumed.

    As in MSCS, only such an event triggers failback. Otherwise a group that failed on its preferred node would return
    there immediately.
    """
    separation_pending: bool = False
    """The group shared its node with another of its anti-affinity class when a node came up or was resumed."""
    wait: StartWait = StartWait.NONE
    wait_since_ms: int = 0
    """The wall-clock time at which ``wait`` began."""
    may_resume: bool = False
    """Its last owner may hold it suspended. Set only for groups that have providers or dependents."""
    postponed_move: Move | None = None
    """The paced move for which it was waiting when its owner lost the lease. It is pending again after the resume."""
    dependency_moves: tuple[int, ...] = ()
    """The wall-clock times at which it last changed its node to follow a provider or a node condition."""
    secret_properties: tuple[str, ...] = ()
    """The private properties that the user has marked as secret."""

    @property
    def waiting(self) -> bool:
        """Whether the owner must not start the group yet."""
        return self.wait is not StartWait.NONE

    @property
    def provider_names(self) -> tuple[str, ...]:
        """The names in all four lists of dependencies."""
        firm = self.firm_dependencies + self.firm_local_dependencies
        return firm + self.soft_dependencies + self.soft_local_dependencies

    @property
    def anti_affinity_classes(self) -> frozenset[str]:
        """The soft anti-affinity classes. Like all names, they are case-insensitive."""
        return frozenset(name.strip().casefold() for name in self.anti_affinity if name.strip())

    @property
    def owned(self) -> NodeId | None:
        """The node that may run the group now."""
        return None if self.released else self.owner

    @property
    def parallel(self) -> bool:
        """Whether the group runs as instances and has no owner itself."""
        return self.group_type == PARALLEL_TYPE


def failovers_in_period(group: Group, now_ms: int, *, of_networks: bool = False) -> list[int]:
    """Return the wall-clock times of the failovers within the FailoverPeriod that ends now, oldest first.

    ``of_networks`` selects failovers caused by network failures instead of the group's own failures.

    Node clocks can differ, but the order in the log is reliable, so each time is capped at the next one. A time in the
    future came from a wrong clock and is not counted.
    """
    since_ms = now_ms - group.failover_period_h * 3_600_000
    found: list[int] = []
    for noted_ms in reversed(group.network_failovers if of_networks else group.failovers):
        at_ms = min(noted_ms, found[-1]) if found else noted_ms
        if at_ms <= since_ms:
            break
        if at_ms <= now_ms:
            found.append(at_ms)
    return found[::-1]


def failback_window_open(group: Group, local_hour: int) -> bool:
    """Return whether the group may fail back in that hour (0-23) of cluster time.

    Without a window it always may. The window is [start, end), and spans midnight if start is after end (as in MSCS).
    """
    start, end = group.failback_window_start_h, group.failback_window_end_h
    if start < 0 or end < 0 or start == end:
        return True
    if start < end:
        return start <= local_hour < end
    return local_hour >= start or local_hour < end


def failover_delay_ms(group: Group) -> int:
    """Return the group's FailoverDelay. ``measured`` has a value here only while the group awaits its owner."""
    if group.failover_delay_s == MEASURED_DELAY:
        return group.measured_wait_ms
    if group.failover_delay_s == AUTOMATIC_DELAY:
        return min(group.start_ms, AUTOMATIC_DELAY_MS_MAX)
    return group.failover_delay_s * 1_000
