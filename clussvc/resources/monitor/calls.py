"""Calls of entry points that are under way, and when each of them will have taken too long."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from clussvc.resources.monitor.kernel import monotonic_ms
from clussvc.resources.monitor.slot import Slot
from clussvc.resources.monitor.workers import Call, CallKind, CallPool

POLL_LIMIT_MS_MAX: Final = 30_000
"""How long looks_alive, is_alive, open, close and event handlers may take, unless the pending timeout is shorter."""
NEVER_MS: Final = 1 << 62
CHECK_LIMITS_MS: Final = 50
"""How often the limits of calls are looked at while calls begin."""

_AT_ONCE: Final = frozenset({CallKind.TERMINATE, CallKind.EVENT})
"""Calls that never wait for a turn: they end something, or were called by something that ended."""


def short_limit_ms(slot: Slot) -> int:
    """The limit of whatever should not take long."""
    return min(slot.spec.pending_timeout_ms, POLL_LIMIT_MS_MAX)


class Calls:
    """Used by the main loop alone."""

    def __init__(self, pool: CallPool, overrun: Callable[[Slot, Call], None]) -> None:
        """``overrun(slot, call)`` is called once for each call that has taken too long."""
        self._pool = pool
        self._overrun = overrun
        self._busy: dict[int, tuple[Slot, Call]] = {}
        """The calls whose outcome is not in the books yet, those that wait for their turn among them."""
        self._checked_ms = 0
        self._limit_ms = NEVER_MS
        """When the first of them will have taken too long, as of the last check."""
        self._unchecked = False
        """Calls were made since then."""

    def __bool__(self) -> bool:
        """Whether any call is under way."""
        return bool(self._busy)

    def begin(self, slot: Slot, kind: CallKind, work: Callable[[], object], limit_ms: int) -> Call:
        """Have a worker do ``work``, at once or when its turn has come."""
        call = Call(kind, slot.spec.resource, work, limit_ms)
        self._busy[id(call)] = (slot, call)
        self._unchecked = True
        if kind in _AT_ONCE:
            return self._pool.submit(call)
        assert slot.call is None, f"{slot.call} of {slot.spec.resource} still runs"
        slot.call = slot.handle.call = call
        call.adopt = slot.handle.adopt
        return self._pool.submit_in_turn(call)

    def returned(self, call: Call) -> Slot | None:
        """The call is under way no more; whose it was, or None when nobody waits for its outcome."""
        slot, known = self._busy.pop(id(call), (None, None))
        if slot is None or known is not call:
            return None
        if call.overrun:
            slot.hung -= 1
        if slot.call is call:
            slot.call = slot.handle.call = None
        return slot

    def withdraw(self, slot: Slot, call: Call) -> bool:
        """Take back a call that still waits for its turn; False when it runs already."""
        if not self._pool.withdraw(call):
            return False
        call.finished.set()
        del self._busy[id(call)]
        slot.call = slot.handle.call = None
        return True

    @property
    def look_ms(self) -> int:
        """When ``check`` should be called at the latest."""
        at_ms = self._limit_ms
        if self._busy:
            # What began since the last check may be due earlier than what was known then.
            at_ms = min(at_ms, self._checked_ms + CHECK_LIMITS_MS) if self._unchecked else at_ms
            if (look_ms := self._pool.look_ms) is not None:
                at_ms = min(at_ms, look_ms)
        return at_ms

    def check(self) -> None:
        """Look at every call that is under way, but not at every turn of the loop."""
        now_ms = monotonic_ms()
        if (look_ms := self._pool.look_ms) is not None and now_ms >= look_ms:
            self._pool.look()
        if now_ms < self._limit_ms and not (self._unchecked and now_ms >= self._checked_ms + CHECK_LIMITS_MS):
            return
        self._checked_ms, self._limit_ms, self._unchecked = now_ms, NEVER_MS, False
        for slot, call in list(self._busy.values()):
            if call.overrun:
                continue
            if call.since_ms is None:
                self._unchecked = True
            elif now_ms >= call.since_ms + call.limit_ms:
                call.overrun = True
                slot.hung += 1
                self._overrun(slot, call)
            else:
                self._limit_ms = min(self._limit_ms, call.since_ms + call.limit_ms)
