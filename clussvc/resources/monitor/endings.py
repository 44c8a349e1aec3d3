"""Ends of everything: who wants them, who is told, and what they leave in the books.

A command of the service, the end of the lease and the end of the service each begin one; :mod:`.ender` does the work.
"""

from __future__ import annotations

import threading
from collections.abc import Callable

from clussvc.model.ids import ResourceId
from clussvc.model.monitoring import DeadmanFired, EverythingTerminated, MonitorReport, TerminateEverything
from clussvc.resources.monitor.books import Books
from clussvc.resources.monitor.deadman import StartGate
from clussvc.resources.monitor.ender import Ender
from clussvc.resources.monitor.last_resort import LastResort
from clussvc.resources.monitor.loop import MainLoop
from clussvc.resources.monitor.remains import Remains

Left = tuple[ResourceId, ...]
"""Resources that could not be terminated."""


class Endings:
    """What begins an end may come from any thread; the answers are given in the main loop."""

    def __init__(
        self,
        ender: Ender,
        books: Books,
        loop: MainLoop,
        *,
        gate: StartGate,
        remains: Remains,
        last_resort: LastResort | None,
        report: Callable[[MonitorReport], None],
    ) -> None:
        self._ender = ender
        self._books = books
        self._loop = loop
        self._gate = gate
        self._remains = remains
        self._last_resort = last_resort
        self._report = report
        self.under_way = 0
        """How many ends of everything are under way or not yet entered in the books; guarded by the gate's lock."""
        self.unheard = False
        """Everything was ended for the lease, and the service has not confirmed that it knows; see DeadmanFired."""

    def obey(self, command: TerminateEverything) -> None:
        """The service wants everything to end."""

        def answer(left: Left) -> None:
            undoing = tuple(sorted(self._remains.busy() - set(left))) if command.piecemeal else ()
            self._report(EverythingTerminated(ticket=command.ticket, left=left, undoing=undoing))

        self.unheard = False
        self.begin("ender", command.why, answer, piecemeal=command.piecemeal)

    def lease_ended(self, ended_ms: int) -> None:
        """The deadman has fired, in whose thread this runs."""

        def answer(left: Left) -> None:
            self._report(DeadmanFired(lease_ended_ms=ended_ms, left=left))

        self.unheard = True
        self.end_in_time(ended_ms, "the lease of this node ended", answer)

    def begin(self, name: str, why: str, then: Callable[[Left], None], *, piecemeal: bool = False) -> None:
        """End everything in a thread of that name."""
        threading.Thread(
            target=self.end, args=(why, then), kwargs={"piecemeal": piecemeal}, name=name, daemon=True
        ).start()

    def end_in_time(self, lease_ended_ms: int, why: str, then: Callable[[Left], None]) -> None:
        """End everything, which others rely on a release budget after the end of the lease. Returns when it is done."""
        if self._last_resort is None:
            self.end(why, then)
            return
        number = self._last_resort.begin(lease_ended_ms, why)
        left = self.end(why, then)
        self._last_resort.over(number, clean=not left)

    def end(self, why: str, then: Callable[[Left], None], *, piecemeal: bool = False) -> Left:
        """End everything; returns when it is done, while ``then`` runs in the main loop."""
        with self._gate.lock:
            self.under_way += 1
        left = self._ender.end(piecemeal=piecemeal)
        self._loop.post(lambda: self._ended(why, left, then))
        return left

    def _ended(self, why: str, left: Left, then: Callable[[Left], None]) -> None:
        with self._gate.lock:
            self.under_way -= 1
        self._books.all_ended(why, left)
        then(left)
