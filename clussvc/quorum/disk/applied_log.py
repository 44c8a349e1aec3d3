"""The applied state of the quorum disk log, with the most recent entries kept for lagging nodes."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

from clussvc.model.settings import RECENT_REQUESTS_MAX
from clussvc.quorum.disk.messages import DiskStateMachine, Diverged

RETAINED_ENTRIES_MAX = 5_000
RETAINED_BYTES_MAX = 32 * 1024 * 1024
"""Limits on the entries kept for lagging nodes. A node that lags further gets a snapshot."""


class AppliedLog:
    """Applies each entry once, in order and without gaps. A snapshot replaces all the entries that it covers."""

    def __init__(self, state: DiskStateMachine, index: int, *, applied: Callable[[int], None]) -> None:
        """``index`` is the last entry in ``state``. ``applied`` is called with the index of each newly
        applied entry.
        """
        self.state = state
        self.index = index
        """The last entry that this node has applied."""
        self.retired = False
        """Whether that entry ended this log, because the cluster has switched to another quorum."""
        self._on_applied = applied
        self._retained: deque[bytes] = deque()
        """The most recently applied entries. The newest has the index ``index``."""
        self._retained_bytes = 0
        self._marks: deque[str] = deque([state.mark])
        """The history marks (hashes that identify the applied entries): before the oldest kept entry, and after each
        kept entry.
        """

    def apply(self, index: int, command: bytes) -> None:
        """Apply the next entry."""
        assert index == self.index + 1, (index, self.index)
        self.state.apply(index, command)
        self.retired = self.state.retired
        self.index = index
        self._retained.append(command)
        self._retained_bytes += len(command)
        self._marks.append(self.state.mark)
        while len(self._retained) > RETAINED_ENTRIES_MAX or self._retained_bytes > RETAINED_BYTES_MAX:
            self._retained_bytes -= len(self._retained.popleft())
            self._marks.popleft()
        self._on_applied(index)

    def restore(self, index: int, image: bytes) -> None:
        """Replace the state with a snapshot."""
        self.state.restore(index, image)
        self.index = index
        self._retained.clear()
        self._retained_bytes = 0
        self._marks = deque([self.state.mark])

    def mark_at(self, index: int) -> str:
        """Return the history mark after entry ``index``, which must be at least ``first_retained - 1``."""
        return self._marks[index - self.index - 1]

    def check_mark(self, index: int, mark: str) -> None:
        """Raise Diverged if ``mark``, the owner's history mark after entry ``index``, differs from this node's."""
        if self.first_retained - 1 <= index <= self.index and mark != self.mark_at(index):
            raise _diverged(index)

    def check_entry(self, index: int, command: bytes) -> None:
        """Raise Diverged if ``index`` is the newest applied entry and this node applied a different command there."""
        if index == self.index and not self.state.has_applied(command):
            raise _diverged(index)

    def check_snapshot(self, index: int, snapshot: bytes) -> None:
        """Raise Diverged if a snapshot at this or a slightly later index does not include the newest applied entry."""
        if 0 <= index - self.index < RECENT_REQUESTS_MAX and not self.state.precedes(snapshot):
            raise _diverged(self.index)

    @property
    def first_retained(self) -> int:
        """The index of the oldest entry that :meth:`retained_from` can return."""
        return self.index - len(self._retained) + 1

    def retained_from(self, index: int, *, bytes_max: int) -> tuple[bytes, ...]:
        """Return the entries from ``index`` on that fit into ``bytes_max``, but at least one."""
        commands: list[bytes] = []
        size = 0
        for offset in range(index - self.first_retained, len(self._retained)):
            command = self._retained[offset]
            if commands and size + len(command) > bytes_max:
                break
            commands.append(command)
            size += len(command)
        return tuple(commands)


def _diverged(index: int) -> Diverged:
    return Diverged(
        f"this node has applied entry {index}, which the log on the quorum disk does not have: the disk was restored"
        " from a copy, or the nodes have used different disks"
    )
