"""Joins appends to one peer that follow each other: the library sends one for each command."""

from __future__ import annotations

from clussvc.global_update.raft import wire

MERGED_BYTES_MAX = 1024 * 1024


def merged(outbox: list[tuple[int, wire.Message]]) -> list[tuple[int, wire.Message]]:
    """The same messages in the same order, with fewer appends."""
    joined: list[tuple[int, wire.Message | _Joint]] = []
    open_joint: dict[int, _Joint] = {}
    for peer, message in outbox:
        joint = open_joint.get(peer)
        if not isinstance(message, wire.Append):
            open_joint.pop(peer, None)
            joined.append((peer, message))
        elif joint is None or not joint.take(message):
            open_joint[peer] = joint = _Joint(message)
            joined.append((peer, joint))
    return [(peer, message.append() if isinstance(message, _Joint) else message) for peer, message in joined]


class _Joint:
    """Several appends becoming one."""

    def __init__(self, first: wire.Append) -> None:
        self._first = self._newest = first
        self._entries = list(first.entries)
        self._size = sum(len(command) + 16 for command, _, _ in first.entries)

    def take(self, later: wire.Append) -> bool:
        """Join what follows directly, within bounds."""
        if later.term != self._first.term or self._first.prev_index is None or later.prev_index is None:
            return False
        last_term = self._entries[-1][2] if self._entries else self._first.prev_term
        if (self._first.prev_index + len(self._entries), last_term) != (later.prev_index, later.prev_term):
            return False
        size = self._size + sum(len(command) + 16 for command, _, _ in later.entries)
        if later.entries and (size > MERGED_BYTES_MAX or len(self._entries) + len(later.entries) > wire.ENTRIES_MAX):
            return False
        self._entries += later.entries
        self._size, self._newest = size, later
        return True

    def append(self) -> wire.Append:
        """The one message."""
        first, newest = self._first, self._newest
        return wire.Append(
            first.term, newest.commit, first.prev_index, first.prev_term, tuple(self._entries), newest.stamp
        )
