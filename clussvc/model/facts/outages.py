"""The causes of recorded outages. The owners' own reasons are in :mod:`clussvc.model.facts.serving`."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Output, Text


class NodeLost(Fact, code="outage-node-lost"):
    """The node went down, was stopped, or had to rejoin the cluster."""

    node: str
    because: Text
    """What the cluster observed. Empty if it noticed only the node's return."""
    reported: Text = ""
    """What the node reported after its return."""
    stopped: bool = False

    def wording(self) -> str:
        what = "was stopped" if self.stopped else "went down" if self.because else "was out of service"
        reason = self.because or self.reported
        return f"{self.node} {what} ({reason})" if reason else f"{self.node} {what}"


class ResourceLost(Fact, code="outage-resource-failed"):
    """A resource of the group failed."""

    resource: str
    node: str
    detail: Output

    def wording(self) -> str:
        return f"{self.resource} failed on {self.node}" + (f" ({self.detail.rstrip('.')})" if self.detail else "")


class StoppedToMove(Fact, code="outage-move"):
    """The group was stopped in order to move it, or because of a constraint."""

    group: str
    node: str
    because: Text

    def wording(self) -> str:
        return f"{self.group} was stopped on {self.node}" + (f" ({self.because})" if self.because else "")


class StoppedToRestart(Fact, code="outage-restart"):
    """A resource of the group was stopped, and is to run again."""

    resource: str
    node: str

    def wording(self) -> str:
        return f"{self.resource} was restarted on {self.node}"


class OperationFailed(Fact, code="outage-operation-failed"):
    """The deployment or rolling restart that had stopped the group failed."""

    number: int
    because: Output

    def wording(self) -> str:
        return f"operation {self.number} failed ({self.because.rstrip('.')})"


class ClientsCutOff(Fact, code="outage-cut-off"):
    """The group's owner was cut off from the network of one of its addresses."""

    node: str
    network: str
    because: Text

    def wording(self) -> str:
        return f"{self.node} was cut off from network {self.network} ({self.because})"


class FarmRefused(Fact, code="outage-farm"):
    """The hosts of a load-balanced farm ran, but none of them accepted clients."""

    farm: str
    because: Text = ""
    """The problem of the first host."""

    def wording(self) -> str:
        return f"no host of {self.farm} accepted clients" + (f" ({self.because.rstrip('.')})" if self.because else "")


class DeletedInService(Fact, code="outage-deleted"):
    """The group was deleted while it was in service, and the deletion was undone."""

    group: str

    def wording(self) -> str:
        return f"{self.group} was deleted, and the deletion was undone"


class CauseUnknown(Fact, code="outage-cause-unknown"):
    """The outage began before the part of the history that this node has."""

    def wording(self) -> str:
        return "its cause is not in the history"
