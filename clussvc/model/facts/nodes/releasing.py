"""Why a node stops its groups and leaves the cluster."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.service_log.lines import format_duration
from clussvc.model.user_input.phrases import joined


class QuorumLoss(Fact):
    """The node no longer had the votes, or the grant of the quorum disk's owner, that it needs."""


class VotesMissing(QuorumLoss, code="votes-missing"):
    """The node lost quorum because too few voters acknowledged its heartbeats."""

    silent_ms: tuple[tuple[str, int], ...] = ()
    """The names of the nodes that had become unreachable, each with the length of its silence."""
    stopped: tuple[str, ...] = ()
    down: tuple[str, ...] = ()
    unacknowledging: tuple[str, ...] = ()
    """The nodes whose own heartbeats still arrived."""
    lacks_witness: bool = False

    def together(self) -> list[tuple[int, list[str]]]:
        """Return the unreachable nodes by their silence. Silences within a second count as the shortest of them."""
        sets: list[tuple[int, list[str]]] = []
        for name, silent_ms in sorted(self.silent_ms, key=lambda silence: silence[1]):
            if not sets or silent_ms - sets[-1][0] > 1_000:
                sets.append((silent_ms, []))
            sets[-1][1].append(name)
        return [(silent_ms, sorted(names)) for silent_ms, names in sets]

    def wording(self) -> str:
        clauses = [f"{joined(names)} had been unreachable for {format_duration(ms)}" for ms, names in self.together()]
        if self.stopped:
            clauses.append(f"{joined(self.stopped)} had been stopped")
        if self.down:
            clauses.append(f"{joined(self.down)} had gone down earlier")
        if self.unacknowledging:
            clauses.append(f"{joined(self.unacknowledging)} had not acknowledged its heartbeats")
        if self.lacks_witness:
            clauses.append("the witness was unreachable")
        return f"quorum was lost ({'; '.join(clauses) or 'too few voters had acknowledged its heartbeats'})"


class DiskOwnerSilent(QuorumLoss, code="disk-owner-silent"):
    """The node lost quorum because the owner of the quorum disk did not acknowledge its heartbeats."""

    def wording(self) -> str:
        return "quorum was lost (the owner of the quorum disk had not acknowledged its heartbeats)"


class OwnDiskLost(Fact, code="own-disk-lost"):
    """The node owned the quorum disk, and lost it."""

    because: Text

    def wording(self) -> str:
        return f"the quorum disk was lost ({self.because})"


class DiskHasRival(Fact, code="disk-has-rival"):
    """Two nodes own the quorum disk, so they use different copies of it."""

    rival: str

    def wording(self) -> str:
        return f"{self.rival} owns the quorum disk too, so the two nodes use different copies of it"


class DiskYielded(Fact, code="disk-yielded"):
    """The node gave the quorum disk to a node that can serve better."""

    to: str
    lost_tie: bool
    """Otherwise this node reached no clients."""

    def wording(self) -> str:
        if self.lost_tie:
            return f"it yields the quorum disk to {self.to}, whose half of the cluster is preferred in a tie"
        return f"it yields the quorum disk to {self.to}, which reaches clients while this node does not"


class QuorumEnds(Fact, code="quorum-ends"):
    """The nodes that are being stopped take quorum with them, so the others stop their groups too."""

    stopping: tuple[str, ...]

    def wording(self) -> str:
        return f"quorum ends with the stop of {', '.join(self.stopping)}"


class Evicted(Fact, code="evicted"):
    """The node was evicted from the cluster."""

    def wording(self) -> str:
        return "this node was evicted"


class DeclaredDown(Fact, code="declared-down"):
    """The other nodes have declared the node down while it was running."""

    because: Text = ""
    """Empty if the node has joined again since."""

    def wording(self) -> str:
        return f"the other nodes declared this node down ({self.because or 'it has joined again since'})"


class ReportedDown(Fact, code="reported-down"):
    """Another node reports that the node has been declared down."""

    peer: str

    def wording(self) -> str:
        return f"the other nodes declared this node down, as {self.peer} reports"


class Withdrawing(Fact, code="withdrawing"):
    """The node is unhealthy, and leaves its groups to the other nodes."""

    problem: Text

    def wording(self) -> str:
        return f"other nodes can take over, and {self.problem}"


class DeadmanExpired(Fact, code="deadman-expired"):
    """A resource monitor stopped its resources because the service did not renew its lease in time."""

    def wording(self) -> str:
        return "a resource monitor's deadman timer expired"


class StopWasRequested(Fact, code="stop-requested"):
    """The cluster service was asked to stop."""

    def wording(self) -> str:
        return "the service was asked to stop"


class MonitorLeaseExpired(Fact, code="monitor-lease-expired"):
    """The lease of a resource monitor expired, so it stopped its resources."""

    monitor: str
    has_exited: bool
    """The monitor had crashed, and could not receive the extension."""

    def wording(self) -> str:
        if self.has_exited:
            return f"{self.monitor} exited, and the next one did not start before its lease expired"
        return f"the service did not extend the lease of {self.monitor} in time"


class MonitorDoesNotStart(Fact, code="monitor-does-not-start"):
    """A resource monitor has exited and no successor has started, so the node cannot run resources."""

    failure: Text
    """The latest exit."""

    def wording(self) -> str:
        return f"{self.failure}, and no replacement starts"
