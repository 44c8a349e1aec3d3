"""WAL floor: the WAL position (LSN) that all in-sync nodes are known to have on disk."""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Mapping
from typing import Final

SAMPLES_MAX: Final = 600
PAGE_BYTES: Final = 8192
PAGE_HEADER_BYTES: Final = (24, 40)


class WalFloor:
    """The highest end of a WAL record that every in-sync node has flushed.

    A flush position can lie inside a record, and a restarted server ignores that incomplete record. Insert positions
    always lie between records, so the floor is the newest sampled insert position that all nodes have flushed.
    """

    def __init__(self) -> None:
        self.offset = 0
        """0 until the first position is confirmed."""
        self._samples: deque[int] = deque()

    def update(
        self, *, inserted: int, flushed: int, confirmed: Mapping[str, int], replicas: Collection[str], spare: int = 0
    ) -> None:
        """Update the floor from the WAL positions of the primary and its replicas.

        ``replicas`` names those that are in sync or may become so. With quorum commit, the slowest ``spare``
        of them are left out.
        """
        if inserted % PAGE_BYTES in PAGE_HEADER_BYTES:
            inserted -= inserted % PAGE_BYTES  # The previous record ended with its page.
        if inserted > (self._samples[-1] if self._samples else self.offset):
            if len(self._samples) == SAMPLES_MAX:
                self._samples.pop()
            self._samples.append(inserted)
        reached = min([flushed, *sorted(confirmed.get(name, 0) for name in replicas)[spare:]])
        while self._samples and self._samples[0] <= reached:
            self.offset = self._samples.popleft()
