"""The state that the instances of an OCF clone share through node attributes: roles and notifications."""

from __future__ import annotations

from collections.abc import Container
from dataclasses import dataclass
from enum import StrEnum, unique

from clussvc.model.resources.node_attributes import INTERNAL_PREFIX


@unique
class Role(StrEnum):
    """The role of an active instance."""

    UNPROMOTED = "unpromoted"
    PROMOTING = "promoting"
    PROMOTED = "promoted"
    DEMOTED = "demoted"
    """Unpromoted since a demotion in this run."""
    RECOVERING = "recovering"
    """Unpromoted, and the primary before its last stop or crash."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Notification:
    """Announcement of an action of the sender. The lists hold node ids, and describe the state before the action."""

    id: str
    when: str
    """``pre`` or ``post``."""
    operation: str
    active: tuple[int, ...]
    promoted: tuple[int, ...]
    demoted: tuple[int, ...] = ()
    """For a promotion: the node whose demotion belongs to the same switchover."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DataPosition:
    """How far the data of a stopped instance had advanced."""

    timeline: int
    is_primary: bool
    lsn: int
    promotion: int
    """The clone's latest promotion when this was read. A later one outdates it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Member:
    """What one instance publishes in a transient attribute of its node."""

    run: str
    """Distinguishes this start of the instance from earlier ones."""
    number: int
    """The clone number, from 0."""
    role: Role | None = None
    """None while the instance is not active."""
    sent: Notification | None = None
    handled: tuple[str, ...] = ()
    """The ids of the current notifications that this instance has dealt with."""
    pacemaker_s: int = 0
    """The Unix time of Pacemaker's last change on the node before this run, or 0."""
    position: DataPosition | None = None
    """For pgsqlms, the position before the start."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CloneState:
    """The state of a clone as one node has applied it. The keys are node ids."""

    node: int
    names: dict[int, str]
    addresses: dict[int, str]
    members: dict[int, Member]
    stopping: tuple[int, ...]
    """The members that are stopping or about to."""
    promotions: dict[int, int]
    """The Unix time of each node's latest promotion, raised to keep their order. It survives the loss of the node."""

    def having(self, *roles: Role) -> tuple[int, ...]:
        """Return the nodes whose instance has one of the roles."""
        return tuple(node for node, member in self.members.items() if member.role in roles)

    @property
    def last_promoted(self) -> int | None:
        """The node on which the latest promotion began."""
        return max(self.promotions, key=self.promotions.__getitem__, default=None)

    @property
    def latest_promotion(self) -> int:
        """The highest value in ``promotions``, or 0."""
        return max(self.promotions.values(), default=0)

    @property
    def pacemaker_s(self) -> int:
        """The Unix time of Pacemaker's last change on any member's node, or 0."""
        return max((each.pacemaker_s for each in self.members.values()), default=0)

    @property
    def is_cold(self) -> bool:
        """Whether the last primary is unknown: this cluster has promoted none, or Pacemaker has run since."""
        return self.latest_promotion <= self.pacemaker_s and not self.having(Role.PROMOTED)


def member_attribute(resource: str) -> str:
    """Return the name of the attribute that holds a Member. ``resource`` is the id that all instances share."""
    return f"{INTERNAL_PREFIX}{resource}"


def promotion_attribute(resource: str) -> str:
    """Return the name of the permanent attribute for ``CloneState.promotions``."""
    return f"{INTERNAL_PREFIX}promotion-{resource}"


def primary_attribute(resource: str) -> str:
    """Return the name of a primary resource's permanent PrimaryRecord, and of its replicas' transient DataReport."""
    return f"{INTERNAL_PREFIX}primary-{resource}"


def newest_attribute(replica: str) -> str:
    """Return the name of the permanent attribute of nodes that were in sync when the replicas' primary was deleted."""
    return primary_attribute(replica)


def pacemaker_attribute(resource: str) -> str:
    """Return the name of the permanent attribute with the last change of Pacemaker that the node's instance knows."""
    return f"{INTERNAL_PREFIX}pacemaker-{resource}"


def is_orphaned(attribute: str, resources: Container[str]) -> bool:
    """Return whether the attribute holds the state of a clone that is not among these resource ids."""
    resource = attribute.removeprefix(promotion_attribute("")).removeprefix(pacemaker_attribute(""))
    resource = resource.removeprefix(primary_attribute("")).removeprefix(member_attribute(""))
    return resource != attribute and resource not in resources
