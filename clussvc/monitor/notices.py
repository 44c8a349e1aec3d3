"""Rate limits for the warnings and events of one resource, each of which becomes an entry in the Raft log."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable
from typing import Final

from clussvc.model.facts.fact import masked_fact
from clussvc.model.facts.resources.sizes import fitted
from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import (
    NOTICE_LENGTH_MAX,
    RESTART_PENDING_KEY,
    WARNINGS_MAX,
    EventReported,
    LogLevel,
    ResourceNotice,
    WarningChanged,
)
from clussvc.plugin import masking
from clussvc.plugin.sdk.property_bag import plain_text
from clussvc.system.syscalls import monotonic_ms

KEY_LENGTH_MAX: Final = 100
EVENTS_PER_PERIOD: Final = 10
PERIOD_MS: Final = 60_000
REWORD_PAUSE_MS: Final = 30_000
"""The text of a raised warning is updated at most this often."""


class NoticeLimiter:
    """The warnings that one resource has raised in its current run. Thread-safe."""

    def __init__(
        self,
        resource: ResourceId,
        report: Callable[[ResourceNotice], None],
        log: Callable[[LogLevel, str], None],
        clock: Callable[[], int] = monotonic_ms,
    ) -> None:
        self._resource, self._report, self._log, self._clock = resource, report, log, clock
        self._lock = threading.Lock()
        self._raised: dict[str, tuple[str, int]] = {}
        self._events_ms: deque[int] = deque(maxlen=EVENTS_PER_PERIOD)

    def begin_run(self) -> None:
        """Forget all warnings. The service clears them in the cluster whenever it starts the resource."""
        with self._lock:
            self._raised.clear()

    def raise_warning(self, key: str, text: str) -> bool:
        """Report a warning unless it is known already. Returns whether it was reported."""
        key, text, now_ms = notice_key(key), notice_text(text) or notice_key(key), self._clock()
        with self._lock:
            known = self._raised.get(key)
            if known is None and len(self._raised) >= WARNINGS_MAX:
                return False
            # Only an administrator's change rewords a pending restart, and nothing would repeat the report later.
            pause_ms = 0 if key == RESTART_PENDING_KEY else REWORD_PAUSE_MS
            if known is not None and (known[0] == text or now_ms < known[1] + pause_ms):
                return False
            self._raised[key] = text, now_ms
            self._log(LogLevel.INFORMATION, text)  # The event has the severity, or it would be sent twice.
            self._report(WarningChanged(resource=self._resource, key=key, text=text))
        return True

    def clear_warning(self, key: str) -> None:
        """Withdraw a warning if it is raised."""
        key = notice_key(key)  # This may run a script's code, and the main loop needs the lock.
        with self._lock:
            if self._raised.pop(key, None) is not None:
                self._report(WarningChanged(resource=self._resource, key=key, text=""))

    def clear_lasting_warning(self, key: str) -> None:
        """Withdraw a warning that an earlier run may have raised."""
        with self._lock:
            self._raised.pop(key, None)
            self._report(WarningChanged(resource=self._resource, key=key, text=""))

    def report_event(self, text: str, *, error: bool) -> None:
        """Log the text, and report it for the event history unless the rate limit is exceeded."""
        text = plain_text(text)
        now_ms = self._clock()
        with self._lock:
            if len(self._events_ms) == EVENTS_PER_PERIOD and now_ms < self._events_ms[0] + PERIOD_MS:
                self._log(LogLevel.ERROR if error else LogLevel.WARNING, text)
                return
            self._events_ms.append(now_ms)
            self._log(LogLevel.INFORMATION, text)
            self._report(EventReported(resource=self._resource, text=notice_text(text), error=error))


def notice_key(key: str) -> str:
    """Return a key of bounded length."""
    return masking.head(plain_text(key), KEY_LENGTH_MAX) or "warning"


def notice_text(text: str) -> str:
    """Return a text as one line that fits into a notice."""
    return fitted(one_line(text), NOTICE_LENGTH_MAX, masking.head)


def one_line(text: str) -> str:
    """Return a text without line breaks. A fact stays one."""
    return masked_fact(plain_text(text), lambda plain: " ".join(plain.split()), "...")
