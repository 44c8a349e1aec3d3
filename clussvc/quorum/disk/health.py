"""Quorum disk health: whether this node can use the disk, reported only when that changes."""

from __future__ import annotations

from typing import Final

from clussvc.quorum.disk.messages import DiskChecked
from clussvc.quorum.disk.tasks import DiskOutbox

CHECK_MS: Final = 2_000
"""How often a standby reads the slots, and how often the owner reads back the end of its log."""
HUNG_MS: Final = 5_000
"""Time without a reply after which the disk counts as unreachable."""

STALE: Final = "quorum-stale"
"""Error code for a disk that is missing what its owner has written."""
_LOG_FAULTS: Final = frozenset({"quorum-damaged", "quorum-behind", "quorum-full"})
"""Faults in the log on the disk. Reading the slots cannot clear them; only a working owner can."""


class DiskHealth:
    """Emits :class:`DiskChecked` for the first result and for every change."""

    def __init__(self, out: DiskOutbox, *, enabled: bool) -> None:
        """``enabled`` is false for a quorum that only its owner can open, where a standby has nothing to report."""
        self._out = out
        self._enabled = enabled
        self._status: tuple[str, str] | None = None

    def failed(self, code: str, detail: str) -> None:
        """Record that the disk cannot be used."""
        if self._enabled and (code, detail) != self._status:
            self._out.put(DiskChecked(problem=detail))
        self._status = code, detail

    @property
    def content_is_bad(self) -> bool:
        """Whether the problem lies in the disk's content, so that a successful request does not clear it."""
        return self._status is not None and (self._status[0] in _LOG_FAULTS or self._status[0] == STALE)

    def passed(self, *, has_owner: bool) -> None:
        """Record a successful check. ``has_owner`` is true if some node is running the log on this disk."""
        if has_owner or self._status is None or self._status[0] not in _LOG_FAULTS:
            self.failed("", "")
