"""The events and warnings about the synchronous set and about promotions, for every replicated service."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.service_log.lines import format_duration
from clussvc.model.suggestions import command
from clussvc.model.user_input.phrases import joined


def _are(nodes: tuple[str, ...]) -> str:
    return f"{joined(nodes)} {'is' if len(nodes) == 1 else 'are'}"


class SyncSetChanged(Fact, code="copies.in-step"):
    """The set of replicas that are in sync changed."""

    resource: str
    in_sync: tuple[str, ...]
    """The nodes that may be promoted, including the primary."""
    lost: tuple[str, ...]

    def wording(self) -> str:
        if not self.lost:
            return f"{_are(self.in_sync)} in sync with {self.resource} and eligible for promotion."
        if len(self.in_sync) == 1:
            return f"{self.resource} cannot fail over, because {_are(self.lost)} out of sync and no replica is left."
        lost = f"{_are(self.lost)} out of sync with {self.resource} and cannot be promoted"
        return f"{lost}. {_are(self.in_sync)} still in sync."


class NoLongerAwaited(Fact, code="replicas-not-awaited"):
    """The primary has stopped waiting for these replicas, so that commits can continue."""

    nodes: tuple[str, ...]

    def wording(self) -> str:
        return f"commits no longer wait for {joined(self.nodes)}"


class CaughtUp(Fact, code="replicas-caught-up"):
    """These nodes now have everything that the primary has acknowledged."""

    nodes: tuple[str, ...]

    def wording(self) -> str:
        return f"{joined(self.nodes)} {'has' if len(self.nodes) == 1 else 'have'} all acknowledged writes"


class PromotionForced(Fact, code="copies.forced"):
    """An administrator has allowed the promotion of a replica that may lack commits."""

    node: str
    resource: str
    ignores_score: bool = False

    def wording(self) -> str:
        allowed = f"{self.node} may become the primary of {self.resource}"
        if self.ignores_score:
            return f"{allowed} regardless of its promotion score, although its data may be stale."
        return f"{allowed}, although commits may be missing there."


class ForcedToPrimary(Fact, code="forced-to-primary"):
    """The group moves because an administrator has forced the promotion of this node."""

    node: str
    ignores_score: bool = False

    def wording(self) -> str:
        return f"an administrator forced {self.node} to become the primary"


class MovedWithLoss(Fact, code="moved-with-data-loss"):
    """The group moved although its former owner had data that no other node had."""

    source: str
    target: str
    warning: Text

    def wording(self) -> str:
        return f"it moved to {self.target} although {self.source} had reported: {self.warning}"


class DataLost(Fact, code="resource.warning.data-lost"):
    """A resource has lost data in a move. The warning stays until an administrator clears it."""

    resource: str
    loss: Text

    def wording(self) -> str:
        return f"Resource {self.resource} has lost data: {self.loss.rstrip('.')}."


class StaysOutOfSync(Fact, code="replica-stays-out-of-sync"):
    """A replica has been outside the synchronous set for several seconds."""

    node: str
    status: Text

    def wording(self) -> str:
        return (
            f"the replica on {self.node} cannot be promoted until it has caught up. It {self.status}. Check the server,"
            f" the disk and the network of {self.node}"
        )


class StrictModeBlocks(Fact, code="strict-mode-blocks"):
    """Commits are blocked, because fewer replicas are in sync than strict mode needs."""

    group: str
    missing: int

    def wording(self) -> str:
        replicas = "replica" if self.missing == 1 else "replicas"
        return (
            f"commits are blocked, because strict mode needs {self.missing} more {replicas} in sync. Start one, or run:"
            f" {command('replica', 'durability', self.group, '--no-strict', '--force')}"
        )


class ReplayStalled(Fact, code="replay-stalled"):
    """A replica receives writes but does not replay them, often because a long query blocks the replay."""

    node: str
    limit_ms: int
    advice: str

    def wording(self) -> str:
        return (
            f"readers on {self.node} see old data, and a promotion there would be slow. Its replica has not replayed"
            f" writes that it received more than {format_duration(self.limit_ms)} ago. {self.advice}"
        )


class PromotionAwaitsReplay(Fact, code="promotion-awaits-replay"):
    """The new primary accepts commits only when it has applied everything that it has received."""

    group: str
    node: str
    backlog_bytes: int
    """0 if it is unknown."""
    log: str

    def wording(self) -> str:
        amount = f"{self.backlog_bytes:,} bytes" if self.backlog_bytes else "the rest"
        return (
            f"the promotion waits for the replica on {self.node} to apply {amount} of its {self.log}. To compare it"
            f" with the others: {command('replica', 'status', self.group)}"
        )


class CommitRuleRestored(Fact, code="commit-rule-restored"):
    """Somebody changed the server's synchronous replication. The cluster sets it back."""

    def wording(self) -> str:
        return "the server's synchronous replication was changed, and is being restored"
