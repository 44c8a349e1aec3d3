"""The events of groups. Each has the main reason for a decision; ``Record.because`` adds the details."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text


class GroupEvent(Fact):
    """An event about a group, or about an instance of a parallel group."""

    group: str
    instance_of: str = ""

    def subject(self) -> str:
        """Return the start of a sentence that goes on to name a node, which identifies an instance."""
        return f"An instance of {self.instance_of}" if self.instance_of else f"Group {self.group}"


class GroupCreated(GroupEvent, code="group.created"):
    """A group was created."""

    def wording(self) -> str:
        return f"Group {self.group} was created."


class GroupDeleted(GroupEvent, code="group.deleted"):
    """A group was deleted."""

    def wording(self) -> str:
        return f"Group {self.group} was deleted."


class PreferredOwnersSet(GroupEvent, code="group.owners"):
    """The preferred owners of a group were set."""

    nodes: tuple[str, ...]

    def wording(self) -> str:
        return f"Preferred owners of group {self.group} are now {', '.join(self.nodes) or 'not set'}."


class GroupWantedOnline(GroupEvent, code="group.wanted_online"):
    """A group was requested to come online."""

    node: str = ""
    """The node that was requested, or the owner of an instance."""
    instances: int = 0
    """The number of instances of a parallel group."""
    excepted: tuple[str, ...] = ()
    """The instances that cannot start."""
    excepted_nodes: tuple[str, ...] = ()

    def wording(self) -> str:
        where = f" on {self.node}" if self.node else on_nodes(self.instances, self.excepted_nodes)
        return f"{self.subject()} was requested to come online{where}."


class GroupWantedOffline(GroupEvent, code="group.wanted_offline"):
    """A group was requested to go offline."""

    node: str = ""
    """The owner of an instance."""

    def wording(self) -> str:
        return f"{self.subject()} was requested to go offline{f' on {self.node}' if self.node else ''}."


class FailuresCleared(GroupEvent, code="group.failures_cleared"):
    """The fail counts of a group were reset."""

    node: str = ""
    """The owner of an instance."""

    def wording(self) -> str:
        group = f"{self.instance_of} on {self.node}" if self.node else self.group
        return f"The fail counts of group {group} were reset."


class GroupMoving(GroupEvent, code="group.moving"):
    """A move has begun."""

    source: str = ""
    target: str = ""
    because: Text
    is_failover: bool = False
    only_stops: bool = False
    """The group waits for its node, which is being patched."""

    def wording(self) -> str:
        if self.only_stops:
            return f"{self.subject()} is stopping on {self.source}: {self.because}."
        source = f" from {self.source}" if self.source else ""
        return f"{self.subject()} is moving{source} to {self.target or 'the best possible node'}: {self.because}."


class OwnershipReleased(GroupEvent, code="group.released"):
    """The owner has stopped all resources of a group, and given it up."""

    node: str
    because: Text

    def wording(self) -> str:
        group = f"its instance of {self.instance_of}" if self.instance_of else f"group {self.group}"
        return f"{self.node} gave up ownership of {group}: {self.because}."


class GroupPlaced(GroupEvent, code="group.placed"):
    """A group got its first owner, or was assigned to the same node again."""

    node: str
    because: Text
    stays: bool = False

    def wording(self) -> str:
        return f"{self.subject()} {'stays' if self.stays else 'is now'} on {self.node}: {self.because}."


class GroupMoved(GroupEvent, code="group.moved"):
    """A group has a new owner."""

    source: str
    target: str
    because: Text
    is_failover: bool = False
    """The cause is the failure of a node, a resource or a network."""

    def wording(self) -> str:
        if self.is_failover:
            group = self.subject() if self.instance_of else self.group
            return f"{group} failed over to {self.target} because {self.because}."
        return f"{self.subject()} moved from {self.source} to {self.target}: {self.because}."


class FailoverWanted(GroupEvent, code="group.failover_wanted"):
    """An owner asks for the failover of a group."""

    node: str
    resource: str

    def wording(self) -> str:
        return f"{self.subject()} requests a failover from {self.node} because {self.resource} failed."


class FailoverDenied(GroupEvent, code="group.failover_denied"):
    """A group stays on its node, for example because it has reached its FailoverThreshold."""

    node: str
    because: Text
    is_halted: bool = False

    def wording(self) -> str:
        halted = " and is kept offline" if self.is_halted else ""
        return f"{self.subject()} stays on {self.node}{halted} because {self.because}."


class GroupStopping(GroupEvent, code="group.stopping"):
    """A group stops because a requirement is not met, or to make room for another group."""

    node: str
    because: Text

    def wording(self) -> str:
        return f"{self.subject()} is stopping on {self.node}: {self.because}."


class InstanceRestarting(GroupEvent, code="group.restarting"):
    """An instance restarts, because its need for quorum has changed."""

    node: str
    because: Text

    def wording(self) -> str:
        return f"{self.subject()} is restarting on {self.node}: {self.because}."


class GroupNeedsQuorum(GroupEvent, code="group.needs_quorum"):
    """A farm has got a resource or a constraint with which it cannot run without quorum."""

    because: Text

    def wording(self) -> str:
        return f"Group {self.group} no longer runs without quorum, because {self.because}."


class InstanceAdded(GroupEvent, code="group.instance_added"):
    """A parallel group has gained an instance."""

    def wording(self) -> str:
        return f"An instance of group {self.instance_of} was added."


class InstanceRemoved(GroupEvent, code="group.instance_removed"):
    """A parallel group has lost an instance."""

    node: str = ""
    """Its last owner."""

    def wording(self) -> str:
        return f"An instance of group {self.instance_of} was removed{f' from {self.node}' if self.node else ''}."


def on_nodes(instances: int, excepted: tuple[str, ...]) -> str:
    """Return where a parallel group was requested to start, or an empty string for another group."""
    if not instances:
        return ""
    nodes = " on 1 node" if instances == 1 else f" on {instances} nodes"
    return f"{nodes}, except for {', '.join(excepted)}" if excepted else nodes


class GroupRestartRequested(Fact, code="group.restarting.requested"):
    """An administrator has requested a restart of a group."""

    group: str
    node: str

    def wording(self) -> str:
        return f"Group {self.group} is restarting on {self.node}."


class ResourceRestartRequested(Fact, code="resource.restarting.requested"):
    """An administrator has requested a restart of a resource."""

    resource: str
    node: str

    def wording(self) -> str:
        return f"Resource {self.resource} is restarting on {self.node}."


class KeptRunning(GroupEvent, code="group.kept_running"):
    """An instance with QuorumRequired=0 kept running without quorum."""

    node: str

    def wording(self) -> str:
        return f"{self.subject()} kept running on {self.node} without quorum."


class StartedAlone(GroupEvent, code="group.started_alone"):
    """An instance with QuorumRequired=0 started without quorum."""

    node: str

    def wording(self) -> str:
        return f"{self.subject()} started on {self.node} without quorum."
