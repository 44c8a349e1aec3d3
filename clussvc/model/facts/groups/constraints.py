"""What the dependencies, node conditions and limits of groups demand."""

from __future__ import annotations

from typing import Final

from clussvc.model.facts.fact import Fact, Text

PROVIDER_STATES: Final = {
    "absent": "does not run",
    "offline": "is set to offline",
    "empty": "has no enabled resource to run",
    "blocked": "cannot start",
    "stalled": "cannot start",
    "failed": "has failed",
    "moving": "is moving or restarting",
    "starting": "is not online yet",
    "unsettled": "is not fully online yet",
    "online": "is online",
    "lost-node": "has lost its node",
    "restarting": "is restarting",
    "stopping": "has to stop",
    "leaving": "is moving",
}
"""The words that follow the name of a provider, by its state."""


class ProviderUnavailable(Fact, code="provider-unavailable"):
    """A group on which the group depends is not online."""

    provider: str
    state: str
    """A key of PROVIDER_STATES."""
    node: str = ""

    def wording(self) -> str:
        where = f" on {self.node}" if self.node else ""
        return f"it depends on {self.provider}, which {PROVIDER_STATES.get(self.state, 'is not online')}{where}"


class ProviderPartlyOffline(Fact, code="provider-partly-offline"):
    """A resource of a group on which the group depends is set to offline."""

    provider: str
    resource: str

    def wording(self) -> str:
        return f"it depends on {self.provider}, whose resource {self.resource} is set to offline"


class InstanceUnavailable(Fact, code="provider-instance-unavailable"):
    """The node has no online instance of a parallel group that the group needs there."""

    provider: str
    state: str
    node: str

    def wording(self) -> str:
        return f"its provider {self.provider} {PROVIDER_STATES.get(self.state, 'is not online')} on {self.node}"


class ProviderNotOnNode(Fact, code="provider-not-on-node"):
    """A group that the group prefers to run with is not online on the node."""

    provider: str
    node: str
    online_on: str = ""

    def wording(self) -> str:
        if self.online_on:
            return f"{self.provider} is online on {self.online_on}, but not on {self.node}"
        return f"{self.provider} is not online on {self.node}"


class MustRunWith(Fact, code="must-run-with"):
    """A firm local dependency ties the group to another."""

    group: str
    node: str = ""
    """Where the other group is."""

    def wording(self) -> str:
        return f"it must run together with {self.group}{f', which is on {self.node}' if self.node else ''}"


class PrefersToRunWith(Fact, code="prefers-to-run-with"):
    """A soft local dependency of the group is not met."""

    group: str

    def wording(self) -> str:
        return f"it prefers to run together with {self.group}"


class CannotFollow(Fact, code="cannot-follow"):
    """A group that must run on the same node cannot run there."""

    group: str
    because: Text

    def wording(self) -> str:
        return f"{self.group} could not follow ({self.because})"


class DependentCannotRun(Fact, code="dependent-cannot-run"):
    """A group that must run together with the group cannot run on the node."""

    dependent: str
    node: str

    def wording(self) -> str:
        return f"its dependent {self.dependent} cannot run on {self.node}"


class DependentUnplaced(Fact, code="dependent-unplaced"):
    """The group stays until a group that must run together with it has a node."""

    def wording(self) -> str:
        return "a dependent group has yet to find its node"


class ConditionUnmet(Fact, code="condition-unmet"):
    """The node does not meet one of the group's NodeConditions."""

    node: str
    condition: str
    attribute: str
    value: str = ""

    def wording(self) -> str:
        value = self.value or "not set"
        return f"{self.node} does not meet the condition {self.condition} ({self.attribute} is {value})"


class NoRoom(Fact, code="no-room"):
    """The group would exceed one of the node's Limits."""

    node: str
    group: str
    name: str
    free: int
    limit: int
    needed: int

    def wording(self) -> str:
        free = f"{self.free} of {self.limit} {self.name} free" if self.free else f"no {self.name} free"
        return f"{self.node} has {free}, and {self.group} needs {self.needed}"


class NoRoomTogether(Fact, code="no-room-together"):
    """Groups that must run together would exceed one of the node's Limits."""

    node: str
    groups: tuple[str, ...]

    def wording(self) -> str:
        return f"{self.node} has no room for {' and '.join(self.groups)} together"


class DisplacedBy(Fact, code="displaced-by"):
    """The group gives way to one of higher priority."""

    group: str
    priority: int
    own_priority: int

    def wording(self) -> str:
        return f"it is displaced by {self.group}, whose priority {self.priority} is higher than {self.own_priority}"


class MakesRoom(Fact, code="makes-room"):
    """The group moves so that a blocked group fits on its node."""

    group: str
    node: str

    def wording(self) -> str:
        return f"it makes room for {self.group} on {self.node}"


class HasRival(Fact, code="has-rival"):
    """The group shares its node with another of its anti-affinity class."""

    rival: str
    node: str = ""
    free_node: str = ""

    def wording(self) -> str:
        where = f" on {self.node}" if self.node else ""
        free = f", and {self.free_node} is free" if self.free_node else ""
        return f"it has anti-affinity with {self.rival}{where}{free}"


class Pinned(Fact, code="pinned"):
    """The group cannot start on its node, and may not leave it."""

    obstacle: Text
    pin: Text

    def wording(self) -> str:
        return f"{self.obstacle}, and {self.pin}"


class StartRequestedOn(Fact, code="start-requested-on"):
    """The group waits on the node that an administrator has named."""

    node: str

    def wording(self) -> str:
        return f"an administrator asked for it to start on {self.node}"


class NotParallel(Fact, code="not-parallel"):
    """Only a parallel group can run without quorum."""

    def wording(self) -> str:
        return "it is not a parallel group"


class ResourceNeedsQuorum(Fact, code="resource-needs-quorum"):
    """A resource of the group uses something that only one node may use."""

    resource: str
    use: str
    """A key of EXCLUSIVE_USES."""

    def wording(self) -> str:
        return f"its resource {self.resource!r} {EXCLUSIVE_USES.get(self.use, 'needs quorum')}"


EXCLUSIVE_USES: Final = {
    "disk": "uses a disk",
    "floating-address": "is a floating address",
    "published-address": "publishes an address",
    "replica": "is a replica, or needs one",
    "agent": "is an agent that may use a disk, an address or the other nodes",
}


class ConstraintNeedsQuorum(Fact, code="constraint-needs-quorum"):
    """A constraint of the group can be enforced only with quorum."""

    provider: str = ""

    def wording(self) -> str:
        if self.provider:
            return f"it has a firm dependency on {self.provider!r}"
        return "its node conditions, capacity or strict anti-affinity can be enforced only with quorum"
