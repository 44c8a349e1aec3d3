"""The log of one resource in its monitor: orders and masks output and messages, splits lines, limits their rate."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Final, NamedTuple

from clussvc.model.service_log.resource_logs import LINE_BYTES_MAX, LineKind
from clussvc.model.states import ResourceState
from clussvc.model.user_input import units
from clussvc.model.user_input.text import readable
from clussvc.monitor.logs.secret_filter import SecretFilter, masked_message
from clussvc.monitor.logs.spool import PipeReader, Spool
from clussvc.monitor.logs.store import RECORD_OVERHEAD_BYTES, Line
from clussvc.plugin import masking
from clussvc.system.syscalls import monotonic_ms, wall_ms

BYTES_PER_S: Final = 512 << 10
BURST_BYTES: Final = 2 << 20
"""The rate limit. It counts stored bytes, which include the overhead of each record."""
QUEUE_BYTES_MAX: Final = 1 << 20
"""The limit of the messages and prints that wait for the collector."""
MESSAGE_OVERHEAD_BYTES: Final = 100
INCOMPLETE_LINE_MS: Final = 2_000
"""How long output without a line break waits for the rest of its line."""
_STATE_WORDS: Final = {ResourceState.ONLINE_PENDING: "starting", ResourceState.OFFLINE_PENDING: "stopping"}


class _Message(NamedTuple):
    at_ms: int
    kind: LineKind
    text: bytes
    spool_size: int
    """Output before this offset was written before the message."""


class ResourceLog:
    """Any thread may add to the log and read its recent output. Only the collector calls ``take_lines``."""

    def __init__(self, reader: PipeReader, wake: Callable[[], None]) -> None:
        self.spool = Spool(reader, wake)
        self.is_flooding = False
        """The last ``take_lines`` has dropped output."""
        self.dropped_bytes = 0
        """What was dropped and is not yet reported by a marker."""
        self._wake = wake
        self._messages: deque[_Message] = deque()
        self._queued_bytes = 0
        self._state = ResourceState.OFFLINE
        self._filter = SecretFilter()
        self._incomplete = b""
        self._incomplete_since_ms = 0
        self._allowed_bytes, self._allowed_at_ms = BURST_BYTES, 0

    # --- Any thread ---------------------------------------------------------------------------------------------------

    def printed_bytes(self) -> int:
        """Return how much the processes have printed so far."""
        return self.spool.recent()[1]

    def last_output(self, limit_bytes: int, after_bytes: int = 0) -> str:
        """Return the sanitised end of what the processes have printed since ``printed_bytes`` was ``after_bytes``."""
        output, total_bytes = self.spool.recent()
        printed = output[max(len(output) - (total_bytes - after_bytes), 0) :].replace(b"\0", b"")
        return readable(masking.decoded_tail(printed, limit_bytes)).strip()

    def add(self, kind: LineKind, text: str) -> None:
        """Queue a message, or with the kind ``output`` a part of a line. This never writes to a disk."""
        data = masking.head(text, QUEUE_BYTES_MAX).encode(errors="backslashreplace")
        limit_bytes = 2 * QUEUE_BYTES_MAX if kind == "cluster" else QUEUE_BYTES_MAX
        if self._queued_bytes > limit_bytes:
            self.dropped_bytes += len(data)
            return
        self._queued_bytes += len(data) + MESSAGE_OVERHEAD_BYTES
        self._messages.append(_Message(wall_ms(), kind, data, self.spool.size()))
        self._wake()

    def mark_state(self, state: ResourceState, detail: str) -> None:
        """Add a marker if the state has changed."""
        if state is not self._state:
            self._state = state
            word = _STATE_WORDS.get(state, state.name.lower())
            self.add("cluster", f"{word}: {detail}" if detail else word)

    # --- The collector ------------------------------------------------------------------------------------------------

    @property
    def is_waiting(self) -> bool:
        """Whether ``take_lines`` will have something to return even if nothing more is added."""
        return bool(self._incomplete or self._filter.is_holding or self._messages)

    def take_lines(self, limit_bytes: int, *, flush: bool = False) -> list[Line]:
        """Return the new lines, or the newest that fit the limits. ``flush`` includes an incomplete line."""
        now_ms = monotonic_ms()
        earned_bytes = (now_ms - self._allowed_at_ms) * BYTES_PER_S // 1_000
        self._allowed_bytes, self._allowed_at_ms = min(self._allowed_bytes + earned_bytes, BURST_BYTES), now_ms
        limit_bytes = min(limit_bytes, self._allowed_bytes)
        lines: list[Line] = []
        for at_ms, kind, data in self._take_in_order(limit_bytes):
            if kind == "output":
                text = self._filter.feed(data.replace(b"\0", b""))
                lines += self._complete_lines(at_ms, text, limit_bytes // RECORD_OVERHEAD_BYTES + 1)
            else:
                lines += self._flush(at_ms)
                message = masked_message(data)
                lines += [Line(at_ms, kind, piece) for line in message.splitlines() for piece in _pieces(line)]
        if flush or now_ms - self._incomplete_since_ms >= INCOMPLETE_LINE_MS:
            lines += self._flush(wall_ms())
        return self._newest(lines, limit_bytes)

    def _take_in_order(self, limit_bytes: int) -> list[Line]:
        """Return the queued messages and the output in the spool, in the order in which they were written."""
        self._queued_bytes = 0
        messages = [self._messages.popleft() for _ in range(len(self._messages))]
        taken = self.spool.take(limit_bytes)
        # A message that has arrived meanwhile may precede some of that output.
        while self._messages and self._messages[0].spool_size < taken.end:
            messages.append(self._messages.popleft())
        self.dropped_bytes += taken.skipped_bytes
        ordered, output, previous_ms = [], taken.data, 0
        for message in messages:
            earlier_bytes = len(output) - (taken.end - message.spool_size)
            if output and earlier_bytes > 0:
                at_ms = max(min(taken.received_ms, message.at_ms), previous_ms)
                ordered.append(Line(at_ms, "output", output[:earlier_bytes]))
                output = output[earlier_bytes:]
            ordered.append(Line(message.at_ms, message.kind, message.text))
            previous_ms = message.at_ms
        if output:
            ordered.append(Line(max(taken.received_ms, previous_ms), "output", output))
        return ordered

    def _complete_lines(self, at_ms: int, data: bytes, count_max: int) -> list[Line]:
        *lines, rest = (self._incomplete + data).rsplit(b"\n", count_max + 1)
        if len(lines) > count_max:
            self.dropped_bytes += len(lines.pop(0))
        if lines or not self._incomplete:
            self._incomplete_since_ms = monotonic_ms()
        *full_pieces, self._incomplete = _pieces(rest)
        return [Line(at_ms, "output", piece) for line in (*lines, *full_pieces) for piece in _pieces(line)]

    def _flush(self, at_ms: int) -> list[Line]:
        text, self._incomplete = self._incomplete + self._filter.flush(), b""
        lines = text.removesuffix(b"\n").split(b"\n") if text else []
        return [Line(at_ms, "output", piece) for line in lines for piece in _pieces(line)]

    def _newest(self, lines: list[Line], limit_bytes: int) -> list[Line]:
        """Return the markers and the newest lines within the limit, with a marker for what was dropped."""
        first_kept = len(lines)
        for line in reversed(lines):
            cost = len(line.text) + RECORD_OVERHEAD_BYTES
            if cost > limit_bytes:
                break
            limit_bytes -= cost
            self._allowed_bytes -= cost
            first_kept -= 1
        older, kept = lines[:first_kept], lines[first_kept:]
        dropped_bytes = self.dropped_bytes + sum(len(line.text) + 1 for line in older if line.kind != "cluster")
        self.dropped_bytes, self.is_flooding = 0, dropped_bytes > 0
        markers = [line for line in older if line.kind == "cluster"]
        if dropped_bytes:
            text = f"about {units.rounded(dropped_bytes, 'B')} of output were dropped, because it came too fast"
            markers.append(Line(kept[0].at_ms if kept else wall_ms(), "cluster", text.encode()))
        return markers + kept


def _pieces(line: bytes) -> list[bytes]:
    if len(line) <= LINE_BYTES_MAX:
        return [line]
    return [line[start : start + LINE_BYTES_MAX] for start in range(0, len(line), LINE_BYTES_MAX)]
