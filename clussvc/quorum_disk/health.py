"""Whether this node can use the quorum disk, as a status that changes only when the answer does."""

from __future__ import annotations

from typing import Final

from clussvc.quorum_disk.messages import DiskSeen
from clussvc.quorum_disk.tasks import Outbox

CHECK_MS: Final = 2_000
"""How often a standby reads the slots, and how often the owner reads back the end of its log."""
HUNG_MS: Final = 5_000
"""A request without an answer after this time makes the disk count as unreachable."""

STALE: Final = "quorum-stale"
"""The code for a disk that lacks what its owner has written."""
_LOG_FAULTS: Final = frozenset({"quorum-damaged", "quorum-behind", "quorum-full"})
"""Faults of the log on the disk. Reading the slots says nothing about them; only a working owner does."""


class DiskHealth:
    """Emits :class:`DiskSeen` for the first result and for every change."""

    def __init__(self, out: Outbox, *, enabled: bool) -> None:
        """``enabled`` is false for a quorum that only its owner can open, where a standby has nothing to report."""
        self._out = out
        self._enabled = enabled
        self._status: tuple[str, str] | None = None

    def failed(self, code: str, detail: str) -> None:
        """Record that the disk cannot be used."""
        if self._enabled and (code, detail) != self._status:
            self._out.put(DiskSeen(trouble=detail))
        self._status = code, detail

    @property
    def content_is_bad(self) -> bool:
        """Whether the problem is what the disk contains, so that a successful request does not disprove it."""
        return self._status is not None and (self._status[0] in _LOG_FAULTS or self._status[0] == STALE)

    def passed(self, *, has_owner: bool) -> None:
        """Record a successful check. ``has_owner``: some node is running the log on this disk."""
        if has_owner or self._status is None or self._status[0] not in _LOG_FAULTS:
            self.failed("", "")
