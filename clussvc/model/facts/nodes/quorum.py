"""The events of the quorum: its model, votes, witness and disk."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text


class QuorumSettingsChanged(Fact, code="cluster.quorum"):
    """The quorum model or the settings of the quorum disk were changed."""

    cluster: str
    kind: str = ""
    max_log_kb: int = 0
    hold_ms: int = 0
    """Each of these three is set only if it has changed."""

    def wording(self) -> str:
        sentences = []
        if self.kind:
            sentences.append(f"The quorum of cluster {self.cluster} is now a {self.kind}.")
        if self.max_log_kb:
            sentences.append(f"The maximum size of the log on the quorum disk is now {self.max_log_kb} KB.")
        if self.hold_ms:
            sentences.append(f"The disk lease of the quorum disk is now {self.hold_ms} ms.")
        return " ".join(sentences)


class QuorumSwitched(Fact, code="cluster.quorum.switched"):
    """The cluster has changed to or from a quorum disk."""

    cluster: str
    kind: str
    device: str

    def wording(self) -> str:
        where = f" ({self.device})" if self.device else ""
        return f"The quorum of cluster {self.cluster} is now a {self.kind}{where}."


class SwitchedFrom(Fact, code="quorum-switched-from"):
    """An administrator has changed the quorum model."""

    kind: str

    def wording(self) -> str:
        return f"an administrator changed it from a {self.kind}"


class LogRenewed(Fact, code="cluster.quorum.renewed"):
    """The cluster has started a new Raft log."""

    cluster: str

    def wording(self) -> str:
        return f"Cluster {self.cluster} has started a new Raft log."


class RenewalRequested(Fact, code="log-renewal-requested"):
    """An administrator has renewed the Raft log."""

    def wording(self) -> str:
        return "an administrator renewed the log"


# --- Votes ------------------------------------------------------------------------------------------------------------


class VoteChanged(Fact, code="node.voter"):
    """A node has gained or lost its vote."""

    node: str
    has_vote: bool
    votes: int

    def wording(self) -> str:
        change = "now has a vote" if self.has_vote else "no longer has a vote"
        return f"Node {self.node} {change}; the number of votes is {self.votes}."


class VotersAgreed(Fact, code="voters-agreed"):
    """A vote could be added, because all nodes use the same set of voters."""

    def wording(self) -> str:
        return "every node that is up uses the current set of voters"


class VoterLeaves(Fact, code="voter-leaves"):
    """The node loses its vote because it is stopping or being evicted."""

    def wording(self) -> str:
        return "it is leaving"


class VoterWithoutWeight(Fact, code="voter-without-weight"):
    """The node loses its vote because its NodeWeight is 0."""

    def wording(self) -> str:
        return "its NodeWeight is 0"


class VotesMadeOdd(Fact, code="votes-made-odd"):
    """The node loses its vote so that the number of votes is odd."""

    def wording(self) -> str:
        return "an odd number of votes prevents a tie"


class VoterIsDown(Fact, code="voter-is-down"):
    """The node loses its vote because it is down and votes are dynamic."""

    def wording(self) -> str:
        return "it is down, and votes are dynamic"


class DroppedByWitness(Fact, code="dropped-by-witness"):
    """The node loses its vote because the witness decided a tie against it."""

    def wording(self) -> str:
        return "half of the voters were unreachable, and the witness decided for the other half"


class DroppedByFencing(Fact, code="dropped-by-fencing"):
    """One of two nodes loses its vote because it was fenced or has stopped."""

    def wording(self) -> str:
        return "it was fenced or has stopped, and the other node continues alone"


# --- Tie-breakers -----------------------------------------------------------------------------------------------------


class WitnessSet(Fact, code="cluster.witness"):
    """The witness was set or replaced."""

    cluster: str
    path: str
    is_share: bool

    def wording(self) -> str:
        return f"The witness of cluster {self.cluster} is now {'the file share ' if self.is_share else ''}{self.path}."


class WitnessRemoved(Fact, code="cluster.witness.removed"):
    """The witness was removed."""

    cluster: str

    def wording(self) -> str:
        return f"Cluster {self.cluster} no longer has a witness."


class WitnessCredentialReplaced(Fact, code="cluster.witness.credential"):
    """The credential for the witness was replaced."""

    path: str

    def wording(self) -> str:
        return f"The credential for the witness {self.path} was replaced."


class TieBreakerOpened(Fact, code="cluster.witness-open"):
    """The witness, or fencing, may now break a tie."""

    votes: int
    by_fencing: bool

    def wording(self) -> str:
        return f"With {self.votes} votes, {'fencing' if self.by_fencing else 'the witness'} may now break a tie."


class TieBreakerClosed(Fact, code="cluster.witness-closed"):
    """No tie can be broken while the voters change."""

    by_fencing: bool

    def wording(self) -> str:
        tie_breaker = "Fencing" if self.by_fencing else "The witness"
        return f"{tie_breaker} cannot break a tie for now, because the voters are about to change."


class DeviceUnusable(Fact, code="node.quorum-unusable"):
    """A node cannot use the quorum disk or the witness."""

    node: str
    on_disk: bool
    problem: Text

    def wording(self) -> str:
        return f"{self.node} cannot use the {'quorum disk' if self.on_disk else 'witness'}: {self.problem}."


class DeviceUsable(Fact, code="node.quorum-usable"):
    """A node can use the quorum disk or the witness again."""

    node: str
    on_disk: bool

    def wording(self) -> str:
        return f"{self.node} can use the {'quorum disk' if self.on_disk else 'witness'} again."


class CheckedByNode(Fact, code="checked-by-node"):
    """The node has checked this itself."""

    def wording(self) -> str:
        return "the node checked it"


# --- Events that only the node's own service log has ------------------------------------------------------------------


class DiskOwned(Fact, code="quorum.owned"):
    """This node has become the owner of the quorum disk."""

    node: str

    def wording(self) -> str:
        return f"{self.node} owns the quorum disk."


class DiskNoLongerOwned(Fact, code="quorum.lost"):
    """This node no longer owns the quorum disk."""

    node: str
    because: Text

    def wording(self) -> str:
        return f"{self.node} no longer owns the quorum disk: {self.because}."


class DiskOutOfReach(Fact, code="quorum.disk-lost"):
    """This node cannot use the quorum disk."""

    problem: Text

    def wording(self) -> str:
        return f"{self.problem}."


class DiskReached(Fact, code="quorum.disk-reached"):
    """This node can use the quorum disk again."""

    node: str

    def wording(self) -> str:
        return f"{self.node} can use the quorum disk again."


class DiskWasRewritten(Fact, code="quorum.disk-rewritten"):
    """This node found the quorum disk replaced, and has written it again."""

    because: Text

    def wording(self) -> str:
        return f"{self.because}."


class WitnessLost(Fact, code="witness.lost"):
    """This node cannot use the witness."""

    node: str
    path: str
    problem: Text

    def wording(self) -> str:
        return f"{self.node} cannot use the witness {self.path}: {self.problem}."


class WitnessReached(Fact, code="witness.reached"):
    """This node can use the witness again."""

    node: str
    path: str

    def wording(self) -> str:
        return f"The witness {self.path} is reachable from {self.node} again."


class TieBegan(Fact, code="quorum.tie"):
    """This node has lost the other one of two nodes, and breaks the tie by fencing."""

    state: Text

    def wording(self) -> str:
        return f"{self.state}."


class TieBroken(Fact, code="quorum.tie-broken"):
    """This node continues without the other one of two nodes."""

    node: str
    peer: str
    because: Text

    def wording(self) -> str:
        return f"{self.node} continues without {self.peer}: {self.because}."
