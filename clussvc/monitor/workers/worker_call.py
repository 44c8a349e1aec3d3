"""One request to a worker, which is killed if the request is no longer wanted and does not return."""

from __future__ import annotations

import contextlib
import select
import signal
import threading
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.causes import WorkerEnded
from clussvc.monitor.calls.pool import Call
from clussvc.monitor.workers.channel import ChannelClosedError
from clussvc.monitor.workers.server_messages import END_WITH_STACKS, MEMORY_BYTES_MAX, Exited
from clussvc.monitor.workers.supervisor import Worker
from clussvc.system.syscalls import monotonic_ms

GRACE_MS: Final = 50
"""How long a call that was given up may run. One that was waiting in the handle needs that time only to unwind, and its
worker then keeps its state for ``terminate``.
"""
EXIT_NOTICE_MS: Final = 500
"""How long a worker whose channel has broken, or that writes its stacks, may take to end by itself."""
WORKER_ENDED: Final = "worker-ended"


class WorkerCall:
    """A request, made for a call of the monitor or for a thread that has none."""

    def __init__(self, worker: Worker, call: Call | None, limit_ms: int | None = None) -> None:
        """After ``limit_ms``, the worker is killed whatever happens to the call."""
        self.worker = worker
        self.call = call
        self.is_in_worker = True
        """False while the monitor answers a request of the worker."""
        self.finished = threading.Event()
        self._kill_at_ms = None if limit_ms is None else monotonic_ms() + limit_ms

    @property
    def is_given_up(self) -> bool:
        """Whether the worker will be killed unless the request returns at once."""
        return self.call is not None and self.call.is_given_up

    def run(self, name: str, *arguments: object) -> Any:
        """Return the result. Raises the request's error, or ClusterError(``worker-ended``) once the worker is gone."""
        try:
            with self.worker.channel() as channel:
                return channel.call(name, arguments, {}, self._wait)
        except ChannelClosedError:
            if self.worker.await_exit(EXIT_NOTICE_MS) is None:
                self.worker.send_signal(signal.SIGKILL)
            notice = self.worker.await_exit()
            assert notice is not None
            raise ClusterError(WORKER_ENDED, describe_exit(self.worker, notice)) from None
        finally:
            self.finished.set()

    def _wait(self, descriptor: int) -> None:
        self.is_in_worker = True
        if self.call is not None and self._kill_at_ms is None:
            _is_readable(descriptor, None, self.call.give_up_descriptor())
        if self.is_given_up and self._kill_at_ms is None:
            self._kill_at_ms = monotonic_ms() + GRACE_MS
        if self._kill_at_ms is not None:
            left_ms = self._kill_at_ms - monotonic_ms()
            if left_ms <= 0 or not _is_readable(descriptor, left_ms):
                has_timed_out = self.call is not None and self.call.timed_out
                self.worker.kill(END_WITH_STACKS if has_timed_out else signal.SIGKILL)
                raise ChannelClosedError
        self.is_in_worker = False


def _is_readable(descriptor: int, limit_ms: int | None, *others: int) -> bool:
    poller = select.poll()
    for watched in (descriptor, *others):
        poller.register(watched, select.POLLIN)
    return any(ready == descriptor for ready, _ in poller.poll(limit_ms))


def describe_exit(worker: Worker, notice: Exited) -> WorkerEnded:
    """Return why a worker has ended."""
    name = ""
    if notice.status < 0:
        name = f"signal {-notice.status}"
        with contextlib.suppress(ValueError):
            name = signal.Signals(-notice.status).name
    return WorkerEnded(
        status=max(notice.status, 0),
        signal=name,
        was_aborted=worker.was_killed,
        memory_limit_mib=MEMORY_BYTES_MAX >> 20 if notice.was_too_large else 0,
        refusal=notice.refusal,
    )
