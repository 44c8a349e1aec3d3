"""The entries as this node has applied them, and the newest of them for nodes that lag behind."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

from clussvc.model.settings import RECENT_REQUESTS_MAX
from clussvc.quorum_disk.messages import Diverged, StateMachine

KEPT_ENTRIES_MAX = 5_000
KEPT_BYTES_MAX = 32 * 1024 * 1024
"""Entries kept for nodes that lag behind; who lags more gets an image."""


class History:
    """Every entry is applied once, in order and without gaps; an image takes the place of all that it holds."""

    def __init__(self, state: StateMachine, index: int, *, applied: Callable[[int], None]) -> None:
        """``index``: what ``state`` holds already. ``applied`` is told the index of each entry that is applied."""
        self.state = state
        self.index = index
        """The last entry that this node has applied."""
        self.retired = False
        """Whether that was the last one of this log: the cluster has another quorum."""
        self._applied = applied
        self._kept: deque[bytes] = deque()
        """The last entries applied, of which the newest has the index ``index``."""
        self._kept_bytes = 0
        self._marks: deque[str] = deque([state.mark])
        """The mark of the state before the oldest kept entry, and after each of them."""

    def apply(self, index: int, command: bytes) -> None:
        """The next entry."""
        assert index == self.index + 1, (index, self.index)
        self.state.apply(index, command)
        self.retired = self.state.retired
        self.index = index
        self._kept.append(command)
        self._kept_bytes += len(command)
        self._marks.append(self.state.mark)
        while len(self._kept) > KEPT_ENTRIES_MAX or self._kept_bytes > KEPT_BYTES_MAX:
            self._kept_bytes -= len(self._kept.popleft())
            self._marks.popleft()
        self._applied(index)

    def restore(self, index: int, image: bytes) -> None:
        """Become what the image says."""
        self.state.restore(index, image)
        self.index = index
        self._kept.clear()
        self._kept_bytes = 0
        self._marks = deque([self.state.mark])

    def mark_at(self, index: int) -> str:
        """The mark of the state after that entry, which is ``first_kept - 1`` or a later one."""
        return self._marks[index - self.index - 1]

    def check_mark(self, index: int, mark: str) -> None:
        """Raises Diverged if the owner's history has another mark at that index."""
        if self.first_kept - 1 <= index <= self.index and mark != self.mark_at(index):
            raise _diverged(index)

    def check_entry(self, index: int, command: bytes) -> None:
        """Raises Diverged if this is the index of the newest applied entry, and that was another command."""
        if index == self.index and not self.state.has_applied(command):
            raise _diverged(index)

    def check_image(self, index: int, image: bytes) -> None:
        """Raises Diverged if an image of this or a slightly later index lacks the newest applied entry."""
        if 0 <= index - self.index < RECENT_REQUESTS_MAX and not self.state.precedes(image):
            raise _diverged(self.index)

    @property
    def first_kept(self) -> int:
        """The index of the oldest entry that :meth:`kept_from` can tell."""
        return self.index - len(self._kept) + 1

    def kept_from(self, index: int, *, bytes_max: int) -> tuple[bytes, ...]:
        """The entries from there on, as many as fit; one at least."""
        commands: list[bytes] = []
        size = 0
        for offset in range(index - self.first_kept, len(self._kept)):
            command = self._kept[offset]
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
