"""The subjects of alerts, and the events of notifications and of a forced quorum."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.user_input.phrases import abbreviated, joined


class AlertFiring(Fact, code="alert.firing"):
    """A problem has begun. Only the notification channels receive this event."""

    cause: str
    effects: tuple[str, ...] = ()

    def wording(self) -> str:
        return "; ".join((self.cause, *self.effects))


class AlertOccurred(Fact, code="alert.occurred"):
    """Something has gone wrong and is over, so no all-clear follows. Only the notification channels receive this."""

    cause: str
    effects: tuple[str, ...] = ()

    def wording(self) -> str:
        return "; ".join((self.cause, *self.effects))


class AlertResolved(Fact, code="alert.resolved"):
    """The problems of an alert have ended. Only the notification channels receive this event."""

    summary: str

    def wording(self) -> str:
        return f"Resolved: {self.summary}"


class NodesReturned(Fact, code="alert.resolved.nodes"):
    """The nodes that had failed are members again."""

    nodes: tuple[str, ...]

    def wording(self) -> str:
        return f"{joined(self.nodes)} {'are' if self.nodes[1:] else 'is'} up again"


class NodesFailed(Fact, code="alert-nodes-failed"):
    """Nodes have failed, and are the root cause of an alert."""

    nodes: tuple[str, ...]
    have_returned: bool = False

    def wording(self) -> str:
        singular, plural = ("was", "were") if self.have_returned else ("is", "are")
        return f"{joined(self.nodes)} {plural if self.nodes[1:] else singular} down"


class WasOutOfService(Fact, code="alert-out-of-service"):
    """A node or the whole cluster was out of service, and has returned."""

    name: str
    because: Text = ""
    """What the node that has reported it knows about itself."""
    node: str = ""

    def wording(self) -> str:
        if not self.because:
            return f"{self.name} was out of service"
        source = "" if self.node == self.name else f"{self.node} reports that "
        return f"{self.name} was out of service ({source}{self.because})"


class GroupsOverlapped(Fact, code="alert-groups-overlapped"):
    """Groups may have run on two nodes at once in an incident. Only the first of them are named."""

    groups: tuple[str, ...]
    total: int

    def wording(self) -> str:
        return f"{abbreviated(self.groups, len(self.groups), self.total)} may have run on two nodes at once"


class ResourceHadFailed(Fact, code="alert-resource-failed"):
    """The failure of a resource is the root cause of an alert."""

    resource: str
    node: str
    was_restarted: bool = False

    def wording(self) -> str:
        return f"{self.resource} failed on {self.node}{' and was restarted' if self.was_restarted else ''}"


class GroupsMoved(Fact, code="alert-groups-moved"):
    """Groups have moved in an incident. Only the first of them are named."""

    groups: tuple[str, ...]
    total: int
    nodes: tuple[str, ...]

    def wording(self) -> str:
        return f"{abbreviated(self.groups, len(self.groups), self.total)} moved to {joined(self.nodes)}"


class GroupsNotOnline(Fact, code="alert-groups-not-online"):
    """Groups do not serve because of an incident. Only the first of them are named."""

    groups: tuple[str, ...]
    total: int

    def wording(self) -> str:
        return (
            f"{abbreviated(self.groups, len(self.groups), self.total)} {'are' if self.total > 1 else 'is'} not online"
        )


class NotificationTest(Fact, code="notification.test"):
    """The message of 'cluster notification test', which only the notification channels receive."""

    node: str
    who: str

    def wording(self) -> str:
        return f"This is a test notification from {self.node}, requested by {self.who}. No action is needed."


class NotificationsLost(Fact, code="notifications-lost"):
    """A channel has failed in all attempts, or too many notifications were waiting for it."""

    hook: str
    reason: str

    def wording(self) -> str:
        return f"{self.hook} has lost notifications: {self.reason}"


class ServiceTrouble(Fact, code="node.trouble.service"):
    """A part of a node's service, such as its notifications, reports a fault."""

    node: str
    problem: str

    def wording(self) -> str:
        return f"On {self.node} {self.problem}"


class QuorumForced(Fact, code="audit.force_quorum"):
    """An administrator has forced quorum."""

    nodes: tuple[str, ...]

    def wording(self) -> str:
        return f"Quorum was forced on {joined(self.nodes)}, without any changes that only other nodes had stored."
