"""The statuses of a database's primary and replicas. Each text follows "the replica on NODE".

Every change of a reported status becomes an entry in the Raft log, so its writer rounds the times to ``TIME_STEP_MS``.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import UTC, datetime
from typing import Final

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.service_log.lines import format_duration
from clussvc.model.user_input.phrases import joined

TIME_STEP_MS: Final = 100


class IsPrimary(Fact, code="replica-is-primary"):
    """The node runs the primary, whose commits follow this durability mode."""

    timeline: int = 0
    """0 if the service has no timelines."""
    synchronous_count: int = 0
    """How many replicas a commit waits for. 0 means all that are in sync."""
    strict: bool = False
    asynchronous: bool = False
    remarks: tuple[Text, ...] = ()

    def wording(self) -> str:
        role = f"is the primary on timeline {self.timeline}" if self.timeline else "is the primary"
        return "; ".join(filter(None, (role, self._durability(), *self.remarks)))

    def _durability(self) -> str:
        if self.asynchronous:
            return "a failover can lose the newest commits, because commits wait for no replica (Asynchronous=1)"
        if not self.synchronous_count and not self.strict:
            return ""
        which = f"any {self.synchronous_count} of the" if self.synchronous_count else "all"
        return f"commits wait for {which} in-sync replicas{' (strict)' if self.strict else ''}"


def merged_remarks(remarks: Iterable[str]) -> tuple[str, ...]:
    """Return the remarks that are facts, followed by one text with all others."""
    given = [remark for remark in remarks if remark]
    facts = [remark for remark in given if isinstance(remark, Fact)]
    notes = "; ".join(remark for remark in given if not isinstance(remark, Fact))
    return (*facts, notes) if notes else tuple(facts)


class SettingsPending(Fact, code="settings-need-restart"):
    """The primary cannot reload these settings. Move the group, or restart the primary, to apply them."""

    settings: tuple[str, ...]

    def wording(self) -> str:
        return f"a restart is pending to apply {', '.join(self.settings)}"


class SettingsLowered(Fact, code="settings-lowered"):
    """A standby cannot lower these settings before its primary does. Restart the primary on its node."""

    settings: tuple[str, ...]

    def wording(self) -> str:
        return f"a switchover cannot lower {', '.join(self.settings)}"


class SlotRetainsWal(Fact, code="slot-retains-wal"):
    """An inactive replication slot retains over half of KeepMB, or was invalidated at that limit."""

    slot: str
    invalidated: bool

    def wording(self) -> str:
        state = "was invalidated at KeepMB" if self.invalidated else "retains much WAL, up to KeepMB"
        return f"the slot {self.slot} {state}"


class Streaming(Fact, code="replica-streaming"):
    """The replica receives the primary's writes. On probation, it must keep up for a while to count as in sync."""

    timeline: int = 0
    on_probation: bool = False

    def wording(self) -> str:
        state = f"streams timeline {self.timeline}" if self.timeline else "streams from the primary"
        return f"{state} but must keep up for a while to count as in sync" if self.on_probation else state


class NotStreaming(Fact, code="replica-disconnected"):
    """The replica has no connection to the primary."""

    def wording(self) -> str:
        return "is not streaming from the primary"


class NotAcknowledging(Fact, code="replica-not-acknowledging"):
    """The replica is connected to the primary, but has stopped acknowledging writes. Check its disk and network."""

    def wording(self) -> str:
        return "is connected but has stopped acknowledging writes"


class ReplicaLag(Fact, code="replica-lag"):
    """The primary reports how far a replica is behind, and how long the replica needs to replay what it has."""

    connection: Text
    lag_bytes: int = 0
    lag_ms: int = 0
    """0 also if it is unknown."""
    is_replay_late: bool = False
    """If so, the lag is that of the replay."""
    exclusion: Text = ""
    backlog_ms: int = 0

    def wording(self) -> str:
        parts = [self._lag(), self.exclusion]
        if self.backlog_ms:
            parts.append(f"needs about {format_duration(self.backlog_ms)} to replay its backlog")
        return joined(filter(None, parts))

    def _lag(self) -> str:
        if not self.lag_bytes and NotStreaming.occurs_in(self.connection):
            return f"{self.connection}, and will fall behind at the next write"
        if not self.lag_bytes:
            return f"{self.connection}, with no lag"
        age = f" and {format_duration(self.lag_ms)}" if self.lag_ms else ""
        return f"{self.connection}, {self.lag_bytes:,} bytes{age} behind{' in replay' if self.is_replay_late else ''}"


def replay_backlog_ms(status: str) -> int:
    """Return how long a replica with this status needs to replay what it has received."""
    lag = ReplicaLag.within(status)
    return lag.backlog_ms if lag else 0


class NotCaughtUp(Fact, code="replica-not-caught-up"):
    """A new primary has started, and has not reported this replica yet."""

    def wording(self) -> str:
        return "has not caught up with the current primary"


class AwaitsPrimary(Fact, code="replica-awaits-primary"):
    """The replica runs, but no node is the primary."""

    def wording(self) -> str:
        return "waits for a primary"


class Applying(Fact, code="replica-applying"):
    """The replica has received writes that it has not applied yet."""

    status: Text
    backlog: str
    """The replica's own description of what is left."""
    backlog_bytes: int

    def wording(self) -> str:
        left = f"has yet to apply {self.backlog}"
        return f"{self.status}, and {left}" if self.status else left


class AwaitsConfirmation(Fact, code="restore-awaits-confirmation"):
    """The data are a restored backup. They become the primary only when an administrator forces the promotion."""

    command: str

    def wording(self) -> str:
        return (
            "is a restored backup and waits for confirmation. To discard all later commits on all nodes, run:"
            f" {self.command}. To keep them, move the group to another node"
        )


class FileCopy(Fact, code="file-copy"):
    """The age of a node's copy of a directory."""

    copied_ms: int
    """When the copy was made, in milliseconds since 1970. 0 means that the node has none."""

    def wording(self) -> str:
        """Return the words that follow the node's name."""
        if not self.copied_ms:
            return "has no copy"
        return f"has the copy of {datetime.fromtimestamp(self.copied_ms // 1000, UTC):%Y-%m-%d %H:%M:%S} UTC"
