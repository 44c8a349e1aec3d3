"""Measures the receive lag and replay lag of a standby, from what its own server knows.

Every message of a WAL sender carries the end of the sender's WAL, so both lags are distances from that position. A lag
in time is how long ago the oldest missing position was first seen. It is therefore zero on an idle database.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from typing import Final

from clussvc.resources.types.postgresql.server.connection import Row

SAMPLES_MAX: Final = 2_048
WAL_PAGE_BYTES: Final = 8_192
SERVER_STATE: Final = """
select pg_is_in_recovery(), receiver.status = 'streaming',
       clock_timestamp() - receiver.last_msg_receipt_time
           > nullif(current_setting('wal_receiver_timeout')::interval, '0'),
       case when pg_is_in_recovery() then pg_is_wal_replay_paused() end,
       exists (select from pg_stat_get_activity(null) where backend_type = 'startup'
               and wait_event = 'RecoveryWalStream'),
       case when pg_is_in_recovery() then receiver.received_tli
            else ('x' || left(pg_walfile_name(pg_current_wal_insert_lsn()), 8))::bit(32)::int end,
       case when pg_is_in_recovery() then receiver.latest_end_lsn else pg_current_wal_flush_lsn() end - '0/0',
       pg_last_wal_receive_lsn() - '0/0', pg_last_wal_replay_lsn() - '0/0',
       (1000 * extract(epoch from clock_timestamp() - pg_last_xact_replay_timestamp()))::bigint,
       (1000 * extract(epoch from current_setting('recovery_min_apply_delay')::interval))::bigint,
       current_setting('server_version_num')
from (values (1)) as one left join pg_stat_wal_receiver as receiver on true
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerState:
    """The result of SERVER_STATE. Positions are in bytes, and 0 if unknown."""

    in_recovery: bool = True
    streaming: bool = True
    silent: bool = False
    """A WAL receiver that hangs keeps the status "streaming". One that works asks an idle primary for a message after
    half of wal_receiver_timeout, so a longer silence is never mere idleness.
    """
    paused: bool = False
    awaits_wal: bool = False
    timeline: int = 0
    written: int
    received: int
    replayed: int
    commit_age_ms: int = 0
    """The age of the last replayed commit."""
    delay_ms: int = 0
    version: int = 0

    @classmethod
    def of(cls, row: Row) -> ServerState:
        """Parse a row."""
        in_recovery, streaming, silent, paused, awaits_wal = (each == "t" for each in row[:5])
        timeline, written, received, replayed, commit_age_ms, delay_ms, version = (int(each or 0) for each in row[5:])
        return cls(
            in_recovery=in_recovery,
            streaming=streaming,
            silent=silent,
            paused=paused,
            awaits_wal=awaits_wal,
            timeline=timeline,
            written=written,
            # After a start, streaming begins at the start of the segment that is being replayed.
            received=max(received, replayed),
            replayed=replayed,
            commit_age_ms=commit_age_ms,
            delay_ms=delay_ms,
            version=version,
        )


class LagMeter:
    """Turns the successive states of one server into figures."""

    def __init__(self) -> None:
        self._seen: deque[tuple[int, int]] = deque()
        """The primary's positions that have not been replayed, each with the time at which it was first seen."""
        self._timeline = 0
        self._backlog_end: int | None = None
        """The primary's position when streaming began. WAL before it may be much older than its first sighting."""

    def interrupt(self) -> None:
        """Note that the primary's position could not be observed."""
        self._backlog_end = None

    def measure(self, state: ServerState, now_ms: int) -> dict[str, int]:
        """Return the figures. They include lags only while the server streams."""
        found = {"in_recovery": int(state.in_recovery), "server_version": state.version}
        if state.timeline:
            found["timeline"] = state.timeline
        if not state.in_recovery:
            self.interrupt()
            self._seen.clear()
            return found | {"position": state.written}
        streaming = state.streaming and not state.silent
        found |= {"streaming": int(streaming), "replay_paused": int(state.paused), "position": state.replayed}
        if state.delay_ms:
            found["delay_ms"] = state.delay_ms
        if not streaming:
            self.interrupt()
            return found
        return found | self._lags(state, now_ms)

    def _lags(self, state: ServerState, now_ms: int) -> dict[str, int]:
        written = max(state.written, state.received)
        # A primary flushes whole pages of an open transaction, so the last record may be incomplete for many seconds.
        incomplete = state.awaits_wal and state.received % WAL_PAGE_BYTES == 0
        replayed = state.received if incomplete else state.replayed
        if state.timeline != self._timeline:
            self._timeline, self._backlog_end = state.timeline, None
            self._seen = deque(each for each in self._seen if each[0] <= written)
        if self._backlog_end is None:
            self._backlog_end = written
        self._record(written, replayed, now_ms)
        replay_ms = self._age_ms(replayed, now_ms)
        if replay_ms and replayed < self._backlog_end:
            replay_ms = max(replay_ms, state.commit_age_ms)
        return {
            "receive_lag_bytes": written - state.received,
            "receive_lag_ms": self._age_ms(state.received, now_ms),
            "replay_lag_bytes": written - replayed,
            "replay_lag_ms": replay_ms,
        }

    def _record(self, written: int, replayed: int, now_ms: int) -> None:
        seen = self._seen
        if not seen or written > seen[-1][0]:
            seen.append((written, now_ms))
        while seen and seen[0][0] <= replayed:
            seen.popleft()
        if len(seen) > SAMPLES_MAX:
            # Merge samples that are close in time. The earlier time is kept, so that no lag is understated.
            step_ms = 2 * (now_ms - seen[0][1]) // SAMPLES_MAX + 1
            self._seen = merged = deque([seen.popleft()])
            for position, at_ms in seen:
                merged.append((position, merged.pop()[1] if at_ms - merged[-1][1] < step_ms else at_ms))

    def _age_ms(self, reached: int, now_ms: int) -> int:
        return next((now_ms - at_ms for position, at_ms in self._seen if position > reached), 0)
