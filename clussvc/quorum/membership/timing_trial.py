"""Automatic rollback of a change to a faster timing profile when the network cannot sustain its lease.

For a while after such a change, a node compares its lease with the one that the previous profile would have given it.
If it loses the real lease while the previous one would have had no gap, the profile is at fault and not the network.
The node then proposes the previous profile. This is an ordinary log entry, so rules R2 and R3 hold as for any change to
a slower profile. No node lengthens its lease on its own (docs/decisions/timing-profiles.md).
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from clussvc.model.settings import Timing

TRIAL_MS: Final = 15_000
"""How long the comparison lasts after the last lease of the previous profile has ended."""
RETRY_MS: Final = 500


class TimingTrial:
    """State of the timing trial on one node. Times are on the node's own clock."""

    def __init__(self) -> None:
        self._previous: Timing | None = None
        self._until_ms = 0
        self._lost_ms: int | None = None
        self._next_attempt_ms = 0
        self.failed = False
        """Whether the previous profile is to be proposed until the timing changes."""

    def timing_changed(self, before: Timing, after: Timing, now_ms: int) -> None:
        """Begin a trial if the new profile is a faster one; any other change ends it.

        The profile ``auto`` needs no trial, because it lengthens a lease that is too short by itself.
        """
        faster = after.profile != before.profile and after.faster_than(before)
        self._previous = before if faster and not after.adaptive else None
        self._until_ms = now_ms + before.lease_ms + TRIAL_MS
        self._lost_ms, self.failed = None, False

    @property
    def running(self) -> bool:
        """Whether a trial is under way, or has failed and the timing has not changed since."""
        return self._previous is not None

    def observe(self, timing: Timing, lease_until_ms: int, now_ms: int) -> bool:
        """Record the expiry of this node's lease. Return True once, when the trial fails."""
        if self._previous is None or self.failed:
            return False
        if lease_until_ms + self._previous.lease_ms - timing.lease_ms <= now_ms:
            # The previous profile would have lost the lease too.
            self._lost_ms = None
        elif self._lost_ms is None and lease_until_ms <= now_ms <= self._until_ms:
            self._lost_ms = now_ms
        self.failed = self._lost_ms is not None and now_ms >= self._lost_ms + self._previous.lease_ms
        if self._lost_ms is None and now_ms > self._until_ms:
            self._previous = None
        return self.failed

    def log_timing(self, timing: Timing) -> Timing:
        """Return the current leases with the previous election timeouts, so that Raft can elect a leader again."""
        assert self._previous is not None
        previous = self._previous
        return replace(timing, raft_heartbeat_ms=previous.raft_heartbeat_ms, raft_election_ms=previous.raft_election_ms)

    def timing_to_propose(self, now_ms: int) -> Timing | None:
        """Return the previous timing if it is time to propose it."""
        if not self.failed or self._previous is None or now_ms < self._next_attempt_ms:
            return None
        self._next_attempt_ms = now_ms + RETRY_MS
        return self._previous
