"""Why a group with a primary resource avoids a node, or leaves it, because of that node's replica."""

from __future__ import annotations

from typing import Final

from clussvc.model.facts.fact import Fact, Output, Text


class NoReplicaOnNode(Fact, code="no-replica-on-node"):
    """The node has no replica that the group could promote."""

    node: str
    replica: str
    primary: str
    is_possible_owner: bool = True

    def wording(self) -> str:
        lack = "has no instance of" if self.is_possible_owner else "is not a possible owner of"
        return f"{self.node} {lack} {self.replica}, which {self.primary} promotes"


class PromotionBanned(Fact, code="promotion-banned"):
    """An option of the replica on the node forbids its promotion."""

    node: str
    ban: Text

    def wording(self) -> str:
        return f"the replica on {self.node} {self.ban}"


class ReplicaCannotStart(Fact, code="replica-cannot-start"):
    """A constraint keeps the replica on the node from starting."""

    node: str
    because: Text

    def wording(self) -> str:
        return f"the replica on {self.node} cannot start, because {self.because}"


class ScoreTooLow(Fact, code="promotion-score-too-low"):
    """The agent of the replica on the node rules out its promotion."""

    node: str
    primary: str
    score: Text

    def wording(self) -> str:
        return f"the replica on {self.node} is not a candidate for {self.primary}, because its agent has {self.score}"


class BetterScoreElsewhere(Fact, code="better-score-elsewhere"):
    """The promotion has failed, and another replica has a higher score."""

    owner: str
    node: str

    def wording(self) -> str:
        return f"the promotion failed on {self.owner}, and {self.node} has a higher score"


class ReplicaNotReady(Fact, code="replica-not-ready"):
    """The replica on the node could not serve at once, or another ranks higher."""

    node: str
    state: str
    """A key of REPLICA_STATES."""
    error: Output = ""

    def wording(self) -> str:
        error = f" ({self.error})" if self.error else ""
        return f"the replica on {self.node} {REPLICA_STATES.get(self.state, 'is not ready')}{error}"


REPLICA_STATES: Final = {
    "lower-score": "has a lower promotion score than another",
    "not-running": "is not running",
    "not-online": "is not online",
    "unreachable": "accepts no new connection",
    "replaying": "is still applying what it has received",
    "stopped": "was stopped",
    "no-mount": "waits for a mount point",
}
