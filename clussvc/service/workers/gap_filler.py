"""Copies from other nodes the rows of the outage table that this node missed by installing a snapshot.

A gap is filled from its end, one page at a time. Each page replaces it by a smaller gap, so the work can stop at any
point, and several nodes can contribute.
"""

from __future__ import annotations

import base64
import contextlib
import json
import threading
import zlib
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Final

from clussvc.admin.access import ClusterAccess
from clussvc.model.errors import ClusterError
from clussvc.model.facts.texts import facts_of
from clussvc.model.outages.table import OutageQuery, OutageTable, TableGap
from clussvc.system import codec

GAP_TOPIC: Final = "outage-table"
PAGE: Final = 500
GAPS_MAX: Final = 20
"""How many of the newest gaps are tried."""
PAUSE_MIN_S: Final = 0.5
PAUSE_MAX_S: Final = 3_600.0


class GapFiller:
    """Fills this node's gaps in a thread of its own, and answers the other nodes."""

    def __init__(
        self,
        access: ClusterAccess,
        store: Callable[[TableGap, OutageTable], None],
        convert: Callable[[], bool] = lambda: False,
    ) -> None:
        """``store`` replaces a gap by rows. ``convert`` fills a part of the gap that an earlier release has left, and
        returns whether more remains to be done.
        """
        self._access = access
        self._store = store
        self._convert = convert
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
                while not self._is_stopped and self._convert():
                    pass
                if self.fill_page():
                    pause_s = PAUSE_MIN_S

    def fill_page(self) -> bool:
        """Copy one page, and return whether any node had one."""
        for gap in reversed(self._gaps()[-GAPS_MAX:]):
            question = {"topic": GAP_TOPIC, "gap": codec.to_plain(gap)}
            for node in self._access.config().nodes.values():
                if node.id == self._access.node_id():
                    continue
                reply = self._access.inquire(question, [node.name]).get(node.name, {})
                if "page" in reply:
                    plain, facts = json.loads(zlib.decompress(base64.b64decode(reply["page"])))
                    self._store(gap, codec.attach_facts(codec.from_plain(OutageTable, plain), facts))
                    return True
        return False

    def _gaps(self) -> list[TableGap]:
        gaps = self._access.outages(OutageQuery(subjects=("",), limit=1, with_texts=False)).gaps
        return [gap for gap in gaps if not gap.subject and gap.after < gap.until]

    def answer(self, question: Mapping[str, Any]) -> Mapping[str, Any]:
        """Return the last page of another node's gap, or nothing if this node lacks it too."""
        gap = codec.from_plain(TableGap, question["gap"])
        if not 0 <= gap.after < gap.until <= self._access.view().index:
            return {}
        shared = [own for own in self._gaps() if own.after < gap.until and own.until > gap.after]
        if any(own.until >= gap.until for own in shared):
            return {}
        page = self._page(gap, shared[-1] if shared else None)
        # The outages of one log entry cannot be split, and might not fit into one reply as text.
        text = json.dumps([codec.to_plain(page), facts_of(page)])
        return {"page": base64.b64encode(zlib.compress(text.encode())).decode()}

    def _page(self, gap: TableGap, own_gap: TableGap | None) -> OutageTable:
        """Return the newest rows of a gap, and what remains of it. ``own_gap`` is the last part missing here."""
        rest = replace(gap, until=own_gap.until, until_ms=own_gap.until_ms) if own_gap else None
        query = OutageQuery(after=rest.until if rest else gap.after, until=gap.until)
        newest = self._access.outages(replace(query, limit=PAGE, with_texts=False))
        starts = [newest.rows[0].began_index] if len(newest.rows) == PAGE else []
        starts += [newest.changes[-PAGE].index] if len(newest.changes) >= PAGE else []
        if starts and max(starts) - 1 > query.after:
            rest = replace(gap, until=max(starts) - 1)
            query = replace(query, after=rest.until)
        part = self._access.outages(query)
        trimmed = [own for own in part.gaps if own.subject and own.until > gap.after]
        return replace(part, gaps=(*trimmed, rest) if rest else tuple(trimmed))
