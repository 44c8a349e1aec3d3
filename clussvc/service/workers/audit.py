"""Audit trail: sign-ins, console links, backups and certificates, recorded as ``audit.*`` events.

An entry goes into the cluster's event history. While that is impossible for lack of quorum, it is
written to this node's service log at once and added to the history later.
"""

from __future__ import annotations

import threading
from collections import Counter, deque
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from os import urandom
from typing import Final

from clussvc.admin.access import ClusterAccess
from clussvc.model.config import Config
from clussvc.model.facts.changes.audit import Signed
from clussvc.model.facts.changes.audit_entries import RecordedLate
from clussvc.model.facts.fact import masked_fact
from clussvc.model.ids import RequestId
from clussvc.model.ports.clock import Clock
from clussvc.model.records import Author, Record
from clussvc.model.reports import Severity
from clussvc.model.security.mask import MASK
from clussvc.model.user_input.text import sanitize
from clussvc.state.updates import RecordAudit

PENDING_MAX: Final = 200
"""Maximum number of entries that wait for quorum. Older ones remain only in the service log."""
TIMEOUT_MS: Final = 3_000
BURST_MAX: Final = 20
BURST_PERIOD_MS: Final = 60_000
"""Rate limit per action and caller. Further entries are only logged; otherwise anyone could push older events out of
the history by failing to sign in.
"""


@dataclass(frozen=True, slots=True)
class _Entry:
    request: RequestId
    update: RecordAudit
    author: Author


class AuditTrail:
    """The audit trail of one node."""

    def __init__(self, access: ClusterAccess, clock: Clock, log_locally: Callable[[Record], None]) -> None:
        self._access, self._clock, self._log_locally = access, clock, log_locally
        self._pending: deque[_Entry] = deque(maxlen=PENDING_MAX)
        self._period_began_ms, self._counts = clock.now_ms(), Counter[tuple[str, str]]()
        self._counting, self._flushing = threading.Lock(), threading.Lock()

    def record(self, action: str, message: str, author: Author, *, warning: bool = False) -> None:
        """Record an entry; see ``ClusterAccess.audit``. Must not be called from the core thread."""
        config, node = self._access.config(), self._access.node_id()
        message = masked_fact(message, partial(sanitize, keep=""), MASK)
        update = RecordAudit(action=action, message=message, node=node, warning=warning)
        entry = _Entry(RequestId(urandom(12).hex()), update, author)
        if self._is_within_limit(action, author.who):
            if self._access.view().holds_quorum and self._commit(entry):
                return
            late = RecordedLate(at_ms=self._clock.wall_ms(), event=message)
            self._pending.append(replace(entry, update=replace(update, message=late)))
        self._log_locally(
            Record(
                name=f"audit.{action}",
                message=Signed(event=message, who=author.who) if author.who else message,
                kind="cluster",
                object=config.name,
                severity=Severity.WARNING if warning else Severity.INFORMATION,
                author=author,
            )
        )

    def update_config(self, config: Config) -> None:
        """Add the pending entries to the history if that is possible now. Does not block."""
        if self._pending and self._access.view().holds_quorum and self._flushing.acquire(blocking=False):
            threading.Thread(target=self._flush, name="audit", daemon=True).start()

    def _flush(self) -> None:
        try:
            while self._pending and self._commit(self._pending[0]):
                self._pending.popleft()
        finally:
            self._flushing.release()

    def _commit(self, entry: _Entry) -> bool:
        refusal = self._access.execute(entry.update, request=entry.request, author=entry.author, timeout_ms=TIMEOUT_MS)
        return refusal is None

    def _is_within_limit(self, action: str, who: str) -> bool:
        with self._counting:
            if self._clock.now_ms() - self._period_began_ms >= BURST_PERIOD_MS:
                self._period_began_ms, self._counts = self._clock.now_ms(), Counter()
            self._counts[action, who] += 1
            return self._counts[action, who] <= BURST_MAX
