"""Why a node cannot use the witness or the quorum disk, or no longer owns the disk."""

from __future__ import annotations

from typing import Final

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.service_log.lines import format_age

FORCE_QUORUM_HINT: Final = "force quorum with 'cluster node start NODE --force-quorum NODE,...'"
"""The remedy of last resort, for messages about a disk that no node can use."""
SAME_DISK_HINT: Final = (
    "Make sure that every node finds the same disk under that name, or set 'quorum_device' in this node's "
    "configuration file"
)


class CredentialRejected(Fact, code="credential-rejected"):
    """The server of the witness rejects the credential."""

    server: str
    response: str
    action: str

    def wording(self) -> str:
        return (
            f"{self.server} rejects the credential ({self.response}); it is wrong, has expired or lacks the right to "
            f"{self.action}"
        )


class WitnessHangs(Fact, code="witness-hangs"):
    """The witness does not respond."""

    path: str
    waited_ms: int

    def wording(self) -> str:
        return f"{self.path} has not responded for {format_age(self.waited_ms)}"


class WitnessLostDecision(Fact, code="witness-lost-decision"):
    """The witness was restored from a backup, and a node has written a lost decision again."""

    def wording(self) -> str:
        return "it was restored from a backup and had lost a decision, which this node has written again"


class PathsLost(Fact, code="paths-lost"):
    """A multipath device has lost some of its paths."""

    device: str
    failed: tuple[str, ...]
    total: int

    def wording(self) -> str:
        lost = f"{len(self.failed)} of {self.total} paths ({', '.join(self.failed)})"
        return f"the multipath device {self.device} has lost {lost}"


class NoSparePath(Fact, code="no-spare-path"):
    """A multipath device has fewer than two paths."""

    device: str
    working: int

    def wording(self) -> str:
        return f"the multipath device {self.device} has {'only one' if self.working else 'no'} path"


class DiskUnusable(Fact, code="quorum-disk-unusable"):
    """A node cannot use the quorum disk."""

    node: str
    problem: Text

    def wording(self) -> str:
        problem = f"{self.node} cannot use the quorum disk: {self.problem}"
        if NeedsRecovery.occurs_in(self.problem):
            return problem
        return (
            f"{problem}. If no node can use it, stop the service on all other nodes, run 'cluster node start "
            f"{self.node} --fix-quorum', and choose another quorum"
        )


class DiskRewrittenByOwner(Fact, code="quorum-disk-rewritten"):
    """The owner of the quorum disk found it replaced or restored, and has written it again."""

    node: str

    def wording(self) -> str:
        return f"The quorum disk was replaced or restored while {self.node} owned it, and has been rewritten"


class NeedsRecovery(Fact):
    """A fault in the content of the quorum disk, which has a remedy of its own."""


class HeaderDamaged(NeedsRecovery, code="quorum-header-damaged"):
    """The first sector of the quorum disk is damaged."""

    device: str
    damage: str

    def wording(self) -> str:
        return f"{self.device}: {self.damage}. Start a node with --resetquorumlog to rewrite it, or {FORCE_QUORUM_HINT}"


class DiskNotPrepared(NeedsRecovery, code="quorum-disk-not-prepared"):
    """The device of the quorum disk is blank or holds other data."""

    device: str

    def wording(self) -> str:
        return (
            f"{self.device} is not the quorum disk of this cluster: no quorum disk was prepared there. {SAME_DISK_HINT}"
            f". If the disk was erased, {FORCE_QUORUM_HINT}"
        )


class DiskOfOtherCluster(NeedsRecovery, code="quorum-disk-of-other-cluster"):
    """The device of the quorum disk belongs to another cluster."""

    device: str
    cluster: str

    def wording(self) -> str:
        return (
            f"{self.device} is not the quorum disk of this cluster but of cluster {self.cluster!r}. {SAME_DISK_HINT}. "
            f"If that cluster has taken over the disk, {FORCE_QUORUM_HINT}; if this machine should join that cluster, "
            "clean it up first with 'cluster node force-cleanup NODE --force'"
        )


class DiskReinitialized(NeedsRecovery, code="quorum-disk-reinitialized"):
    """The quorum disk was prepared anew while this node was using it."""

    def wording(self) -> str:
        return (
            "the quorum disk was reinitialized for another cluster or quorum. Start any other node, from which this "
            f"one learns the current quorum; if there is none, {FORCE_QUORUM_HINT}. To remove this node from its "
            "cluster, run 'cluster node force-cleanup NODE --force'"
        )


class DiskLogDamaged(NeedsRecovery, code="quorum-log-damaged"):
    """The log on the quorum disk is damaged."""

    damage: str

    def wording(self) -> str:
        return (
            f"the log on the quorum disk cannot be taken over: {self.damage}. Start a node with --resetquorumlog to "
            f"recreate the log from that node's configuration, or {FORCE_QUORUM_HINT}"
        )


class DiskIsCopy(NeedsRecovery, code="quorum-disk-is-copy"):
    """The node sees a copy of the quorum disk, which lacks the owner's writes."""

    def wording(self) -> str:
        return (
            "the quorum disk that this node sees is missing the owner's writes: it is a copy, or was restored from "
            "one. Check that this path is the same disk on every node. If the disk no longer has an owner, start the "
            f"last owner with 'cluster node start NODE --resetquorumlog', or {FORCE_QUORUM_HINT}"
        )


class TooFarBehindDisk(NeedsRecovery, code="too-far-behind-quorum-disk"):
    """The node's configuration is too old to start the log on a new quorum disk."""

    def wording(self) -> str:
        return (
            "the quorum disk is empty, and this node is too far behind to start its log. Start a node that was up when "
            f"this disk was chosen; if none is left, {FORCE_QUORUM_HINT}"
        )


# --- Why a node no longer owns the quorum disk ------------------------------------------------------------------------


class DiskRejectsNode(Fact, code="quorum-disk-rejects-node"):
    """The quorum disk no longer accepts the node's reservation."""

    error: str

    def wording(self) -> str:
        return f"the quorum disk rejects this node: {self.error}"


class DiskTakenOver(Fact, code="quorum-disk-taken-over"):
    """Another node takes the quorum disk, because the owner did not renew its disk lease."""

    def wording(self) -> str:
        return "another node is taking over the quorum disk because it did not see this node renew its disk lease"


class DiskReleased(Fact, code="quorum-disk-released"):
    """The owner has given up the quorum disk."""

    def wording(self) -> str:
        return "it was given up"


class DiskLeaseExpired(Fact, code="disk-lease-expired"):
    """The quorum disk responded too slowly for its owner to renew the disk lease."""

    def wording(self) -> str:
        return "the quorum disk did not respond in time, so this node's disk lease has expired"


class DiskHasOtherOwner(Fact, code="quorum-disk-has-other-owner"):
    """Another node has become the owner of the quorum disk."""

    def wording(self) -> str:
        return "another node owns the quorum disk"


class QuorumWasSwitched(Fact, code="quorum-was-switched"):
    """The cluster no longer uses this quorum disk."""

    def wording(self) -> str:
        return "the cluster has switched to another quorum"
