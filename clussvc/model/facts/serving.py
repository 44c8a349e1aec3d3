"""Why a group does not serve its clients although its resources are online."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Output
from clussvc.model.user_input.phrases import joined


class ResourceNotServing(Fact, code="resource-not-serving"):
    """A resource runs, but reports that it does not serve its clients."""

    resource: str
    node: str
    problem: Output

    def wording(self) -> str:
        return f"{self.resource} on {self.node} does not serve clients, because {self.problem}"


class CheckFails(Fact, code="check-fails"):
    """The latest attempt of a check of a running program has failed."""

    check: str
    failure: Output

    def wording(self) -> str:
        return f"its {self.check} fails ({self.failure})"


class CheckHung(Fact, code="check-hung"):
    """A health check of a running resource has failed after a long wait."""

    def wording(self) -> str:
        return "its health check failed after a long wait"


class CommitsWait(Fact, code="commits-wait"):
    """A primary completes no commits, because too few synchronous replicas acknowledge them."""

    replicas: tuple[str, ...]
    """The nodes of the replicas that are disconnected or silent. Empty if strict mode lacks a replica."""

    def wording(self) -> str:
        if not self.replicas:
            return "commits wait for a replica that is in sync"
        return f"commits wait for the replica{'s' * (len(self.replicas) > 1)} on {joined(self.replicas)}"


class OwnerPaused(Fact, code="owner-paused"):
    """The group's node stalled, and kept its lease."""

    node: str

    def wording(self) -> str:
        return f"{self.node} stalled"


class OwnerHeardNobody(Fact, code="owner-heard-nobody"):
    """The group's node received no heartbeat from any other node for a while, and kept its lease."""

    node: str

    def wording(self) -> str:
        return f"{self.node} received no heartbeat from any other node"


class OwnerCutOff(Fact, code="owner-cut-off"):
    """The group's node is the only voter, and reaches neither another node nor the witness."""

    node: str

    def wording(self) -> str:
        return f"{self.node} reaches neither another node nor the witness"
