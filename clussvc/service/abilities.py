"""Watches what a node needs in order to act: a data folder that takes writes, and connections to the other nodes.

A small file is written, synced and removed again and again, on a thread of its own, since a disk that hangs keeps
whoever waits for it. Another thread looks at that and at the connections a few times in a second, and tells the core
when something has changed. What follows is decided there (:mod:`clussvc.membership.fitness`).
"""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

from clussvc.events import AbilitiesSeen
from clussvc.membership.fitness import Abilities
from clussvc.model.ids import NodeId

LOOK_INTERVAL_S: Final = 0.25
WRITE_INTERVAL_S: Final = 5.0
WRITE_AGAIN_S: Final = 1.0
"""Pause after a write that failed, and while the node is not a member."""
STUCK_S: Final = 5.0
"""A write that takes longer does not end, as far as anybody can tell. Busy disks take seconds now and then."""

MEMBER_BYTES: Final = 4_096
NEWCOMER_BYTES: Final = 1_048_576
"""Who is to be admitted shows that there is room for more than the next few entries of the log: else it would be given
groups, and fail at once."""

FILE_NAME: Final = "probe"


def try_to_write(folder: Path, size: int) -> str:
    """Write a file of that size, sync it and remove it; the sentence that says why that failed, or an empty one."""
    path = folder / FILE_NAME
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
        try:
            left = memoryview(bytes(size))
            while left:
                left = left[os.write(descriptor, left) :]
            os.fdatasync(descriptor)
        finally:
            os.close(descriptor)
            os.unlink(path)
    except OSError as error:
        return f"{folder} cannot be written: {error.strerror}"
    return ""


class AbilityWatcher:
    """Of one node; ``start`` and ``stop`` may be called once each."""

    def __init__(
        self,
        folder: Path,
        *,
        unreached: Callable[[], Mapping[int, str]],
        is_member: Callable[[], bool],
        tell: Callable[[AbilitiesSeen], None],
    ) -> None:
        """``unreached``: the nodes to which no connection leads, and why. ``tell`` is called on a thread of this
        object."""
        self._folder = folder
        self._unreached = unreached
        self._is_member = is_member
        self._tell = tell
        self._unwritable = ""
        self._began_s: float | None = None
        """When the write under way began."""
        self._stopping = threading.Event()
        self._writer = threading.Thread(target=self._write, name="probe", daemon=True)
        self._looker = threading.Thread(target=self._look, name="abilities", daemon=True)

    def first_look(self) -> Abilities:
        """Before the node asks for anything. Waits for the disk."""
        self._unwritable = try_to_write(self._folder, NEWCOMER_BYTES)
        return Abilities(unwritable=self._unwritable)

    def start(self) -> None:
        """Begin to watch."""
        self._writer.start()
        self._looker.start()

    def stop(self) -> None:
        """End the threads; one that waits for a disk is left behind."""
        self._stopping.set()
        for thread in (self._looker, self._writer):
            if thread.is_alive():
                thread.join(1)

    def _write(self) -> None:
        while not self._stopping.is_set():
            member = self._is_member()
            self._began_s = time.monotonic()
            self._unwritable = try_to_write(self._folder, MEMBER_BYTES if member else NEWCOMER_BYTES)
            self._began_s = None
            self._stopping.wait(WRITE_INTERVAL_S if member and not self._unwritable else WRITE_AGAIN_S)

    def _look(self) -> None:
        told: Abilities | None = None
        while not self._stopping.wait(LOOK_INTERVAL_S):
            began_s = self._began_s
            stuck = began_s is not None and time.monotonic() - began_s > STUCK_S
            why = (
                f"a write to {self._folder} has not ended for more than {STUCK_S:.0f} s" if stuck else self._unwritable
            )
            unreached = {NodeId(node): trouble for node, trouble in self._unreached().items()}
            seen = Abilities(unwritable=why, stuck=stuck, unreached=unreached)
            if seen != told:
                told = seen
                self._tell(AbilitiesSeen(abilities=seen))
