"""Copies from other nodes the part of the outage history that this node missed by installing a snapshot.

A gap is filled from its end, one page at a time. Each page replaces it by a smaller gap, so the work can stop at any
point, and several nodes can contribute.
"""

from __future__ import annotations

import base64
import contextlib
import json
import threading
import zlib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from clussvc.admin.access import ClusterAccess
from clussvc.diagnostics.history.incidents import RETAINED_EVENTS
from clussvc.model.errors import ClusterError
from clussvc.model.outages.retention import BASELINE, READ_MAX, STATE, Retained
from clussvc.model.records import GAP, RECORDS_PER_ENTRY_MAX, HistoryEntry, Record, Selection
from clussvc.system import codec

GAP_TOPIC: Final = "outage-history"
PAGE: Final = 500
GAPS_MAX: Final = 20
"""How many of the newest gaps are tried."""
PAUSE_MIN_S: Final = 0.5
PAUSE_MAX_S: Final = 3_600.0
_COPIED: Final = Retained(names=(*RETAINED_EVENTS, BASELINE), newest=True)
_GAPS: Final = Retained(names=(GAP,), is_quoted=False)


class GapFiller:
    """Fills this node's gaps in a thread of its own, and answers the other nodes."""

    def __init__(self, access: ClusterAccess, store: Callable[[HistoryEntry, Sequence[HistoryEntry]], None]) -> None:
        """``store`` replaces a gap by entries."""
        self._access = access
        self._store = store
        self._woken = threading.Event()
        self._is_stopped = False

    def start(self) -> None:
        """Start the thread."""
        threading.Thread(target=self._run, name="gap-filler", daemon=True).start()

    def wake(self) -> None:
        """Try again soon, because there is a new gap or another node to query."""
        self._woken.set()

    def stop(self) -> None:
        """Stop without waiting for a query."""
        self._is_stopped = True
        self.wake()

    def _run(self) -> None:
        pause_s = PAUSE_MIN_S
        while not self._is_stopped:
            if self._woken.wait(pause_s):
                self._woken.clear()
                pause_s = PAUSE_MIN_S
                continue
            pause_s = min(2 * pause_s, PAUSE_MAX_S)
            with contextlib.suppress(ClusterError):  # The gap stays, and readers report it.
                if self.fill_page():
                    pause_s = PAUSE_MIN_S

    def fill_page(self) -> bool:
        """Copy one page, and return whether any node had one."""
        for gap in reversed(self._access.history(after=0, limit=GAPS_MAX, only=replace(_GAPS, newest=True))):
            question = {"topic": GAP_TOPIC, "after": self._start_of(gap), "until": gap.cursor}
            for node in self._access.config().nodes.values():
                if node.id == self._access.node_id():
                    continue
                reply = self._access.inquire(question, [node.name]).get(node.name, {})
                if "page" in reply:
                    plain = json.loads(zlib.decompress(base64.b64decode(reply["page"])))
                    self._store(gap, codec.from_plain(list[HistoryEntry], plain))
                    return True
        return False

    def _start_of(self, gap: HistoryEntry) -> int:
        """Return the last cursor before a gap that this node has, or 0."""
        known = self._access.history(after=0, limit=1, only=Selection(before=gap.cursor, newest=True))
        known += self._access.history(after=0, limit=1, only=replace(_COPIED, before=gap.cursor))
        return max((entry.cursor for entry in known), default=0)

    def answer(self, question: Mapping[str, Any]) -> Mapping[str, Any]:
        """Return the last page of another node's gap, or nothing if this node lacks it too."""
        after, until = question["after"], question["until"]
        if self._access.view().index < until // RECORDS_PER_ENTRY_MAX:
            return {}
        oldest = self._access.history(after=0, limit=1, only=Retained(before=until + 1))
        gaps = self._access.history(after=until - 1, limit=1, only=_GAPS)
        if not oldest or any(self._start_of(gap) < until for gap in gaps):
            return {}
        page = [*map(_without_values, self._page(after, until, oldest[0]))]
        # The states of all groups cannot be split, and would not fit into one reply as text.
        return {"page": base64.b64encode(zlib.compress(json.dumps(codec.to_plain(page)).encode())).decode()}

    def _page(self, after: int, until: int, oldest: HistoryEntry) -> list[HistoryEntry]:
        """Return the newest entries in a range. They begin with a gap unless they are all of them."""
        only = replace(_COPIED, before=until + 1)
        page = self._access.history(after=after, limit=PAGE, only=only)
        first = oldest if after else None
        if len(page) == PAGE:
            first = page[0]
            page = self._access.history(after=first.cursor - 1, limit=READ_MAX, only=only)
        gaps = [position for position, entry in enumerate(page) if entry.record.name == GAP]
        if gaps:
            return page[gaps[-1] :]
        if first is None or first.cursor - 1 <= after:
            return page
        record = Record(name=GAP, message="", kind="cluster", object="")
        return [HistoryEntry(cursor=first.cursor - 1, at_ms=first.at_ms, record=record), *page]


def _without_values(entry: HistoryEntry) -> HistoryEntry:
    """Drop the changed values that no replay reads, as the outage history does."""
    if entry.record.name == STATE or entry.record.name.endswith(".wanted_offline"):
        return entry
    return replace(entry, record=replace(entry.record, changes=()))
