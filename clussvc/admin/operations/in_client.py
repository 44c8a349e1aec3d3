"""Runs an operation in a client, if its arguments are too large for the Raft log. The record is only in memory."""

from __future__ import annotations

import contextlib
import os
import signal
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any, Final, cast

from clussvc import api
from clussvc.admin.client import UNREACHABLE, ClusterClient, CommandRefused
from clussvc.admin.connecting.endpoints import RECONNECT_PAUSE_S, RECONNECT_S, TRANSIENT
from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.jobs import only_reads
from clussvc.api.engine.kind import find_kind
from clussvc.api.engine.runner import run_to_end
from clussvc.api.requests import Change, Query, R
from clussvc.model.errors import ClusterError
from clussvc.model.operations import Operation, Progress
from clussvc.model.security.risks import ALL
from clussvc.model.win32 import Win32
from clussvc.system.syscalls import wall_ms

_STATUS_OF_ERROR: Final = {"connection-lost": Win32.RPC_S_CALL_FAILED} | dict.fromkeys(
    UNREACHABLE, Win32.EPT_S_NOT_REGISTERED
)


class ClientConnection:
    """Sends requests through a client, and repeats queries for up to ``reconnect_s`` while no node answers."""

    def __init__(self, client: ClusterClient, reconnect_s: float = 0.0) -> None:
        self._client, self._reconnect_s = client, reconnect_s
        self._lost_s: float | None = None

    def call(self, query: Query[R]) -> R:
        """Run a query. Raises Failed."""
        return cast("R", self._send(query, TRANSIENT))

    def now_s(self) -> float:
        """Return the monotonic time."""
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        """Pause."""
        time.sleep(seconds)

    def new_id(self) -> str:
        """Return 24 random hexadecimal digits."""
        return os.urandom(12).hex()

    def _send(self, request: Any, repeat_after: tuple[str, ...], **options: Any) -> Any:
        while True:
            try:
                result = self._client.send(request, **options)
            except CommandRefused as refused:
                failed = Failed(refused.report.status, refused.report.message, refused.report.code)
            except ClusterError as error:
                failed = Failed(_STATUS_OF_ERROR.get(error.code, 1), error.message, error.code)
            else:
                self._lost_s = None
                return result
            if failed.code not in repeat_after:
                raise failed
            self._lost_s = self._lost_s or self.now_s()
            if self.now_s() - self._lost_s >= self._reconnect_s:
                raise failed
            self.sleep(RECONNECT_PAUSE_S)


class ClientDriver(ClientConnection):
    """Runs one operation in this process. Nothing is locked, and a killed process leaves the operation unfinished."""

    def __init__(self, client: ClusterClient, operation: Operation, reason: str, show: Callable[[str], None]) -> None:
        super().__init__(client, RECONNECT_S)
        self._operation, self._reason, self._show = replace(operation, started_ms=wall_ms()), reason, show
        self._cancelled_by = ""

    def run(self) -> Operation:
        """Run the operation to its end. SIGINT, SIGTERM and SIGHUP cancel it; a second SIGINT abandons it."""
        notes = [*self._client.notes]
        with self._cancelled_by_signals():
            run_to_end(self, find_kind(api.find(*self._operation.kind.split("."))), traceback.print_exc)
        self._client.notes[:] = notes  # The new ones describe intermediate steps.
        return self.record()

    def record(self) -> Operation:
        """Return the current record."""
        return replace(self._operation, cancelled_by=self._cancelled_by)

    def commit(self, progress: Progress, change: Change | None = None) -> None:
        """Make the change, and then keep the progress. Raises Failed."""
        if change is not None:
            # The client itself repeats a change that may have been sent. The plan's risks were accepted.
            self._send(change, (*UNREACHABLE, "no-configuration", "no-quorum"), reason=self._reason, accept=[ALL])
        has_new_line = progress.line_count > self._operation.progress.line_count
        self._operation = self._operation.with_progress(progress, wall_ms())
        if has_new_line:
            with contextlib.suppress(OSError):  # After SIGHUP, the terminal is gone.
                self._show(progress.lines[-1])

    def redact(self, value: Any) -> Any:
        """Return the value as it is, because only its author sees the record."""
        return value

    def job_only_reads(self, name: str) -> bool:
        """Return whether a job changes nothing."""
        return only_reads(name, None)

    @contextlib.contextmanager
    def _cancelled_by_signals(self) -> Iterator[None]:
        def cancel(number: int, _frame: object) -> None:
            if self._cancelled_by and number == signal.SIGINT:
                raise KeyboardInterrupt
            self._cancelled_by = signal.Signals(number).name

        with contextlib.ExitStack() as handlers:
            if threading.current_thread() is threading.main_thread():
                for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
                    if signal.getsignal(number) is not signal.SIG_IGN:
                        handlers.callback(signal.signal, number, signal.signal(number, cancel))
            yield
