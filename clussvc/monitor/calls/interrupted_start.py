"""The planned stop of a resource that is still starting.

A start may never finish, so it is interrupted unless it finishes at once. Its service is then asked to stop, in the way
that ``ResourceType.stop_during_start`` declares. The termination that follows undoes changes and verifies the stop.
"""

from __future__ import annotations

from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.stops import with_time_advice
from clussvc.monitor.calls.pool import Call
from clussvc.monitor.entry_points import (
    LATE_RETURN_MS,
    MAY_STILL_RUN,
    QUERY_TIMEOUT_MS,
    EntryPoints,
    retry_until_known,
)
from clussvc.monitor.resource_slot import ResourceSlot, TypeInstance
from clussvc.plugin.sdk.errors import describe_error
from clussvc.system import cancellation
from clussvc.system.syscalls import monotonic_ms

FINISH_MS: Final = 1_000
"""How long any start may continue. Most finish by then, and a new process has installed its signal handlers."""
WAIT_STEP_MS: Final = 10
"""A wait is divided into steps, because a call can be aborted only between them."""


def stop_during_start(entry: EntryPoints, slot: ResourceSlot, start: Call) -> None:
    """Stop the resource whose online call is ``start``. Unless ``slot.has_started``, a termination must follow."""
    handle = slot.handle
    has_returned = _returns(start, 0 if handle.is_waiting else FINISH_MS)
    if not has_returned and _manner(slot) == "finish":
        has_returned = _returns(start, handle.pending_timeout_ms)
    if not has_returned:
        start.abort()
        runs_command = handle.interrupt_command_of(start)
        _returns(start, handle.pending_timeout_ms // 2 if runs_command else LATE_RETURN_MS)
    handle.still_busy()
    if slot.has_started:
        entry.offline(slot)
    elif slot.instance is not None and slot.instance.stop_during_start != "finish":
        _stop_unfinished(slot, slot.instance)
    elif slot.instance is not None and not has_returned:
        handle.report_kill(with_time_advice("its start did not finish in time, and cannot be interrupted cleanly"))


def _manner(slot: ResourceSlot) -> str:
    """Return the type's present ``stop_during_start``. It is fetched from a worker while that still exists."""
    if slot.handle.hosted is not None:
        slot.handle.hosted.refresh()
    return "" if slot.instance is None else slot.instance.stop_during_start


def _stop_unfinished(slot: ResourceSlot, instance: TypeInstance) -> None:
    handle = slot.handle
    handle.begin_stop()
    if instance.stop_during_start == "offline":
        try:
            retry_until_known(instance.offline, QUERY_TIMEOUT_MS)
        except Exception as error:
            if isinstance(error, ClusterError) and error.code in MAY_STILL_RUN:
                raise
            # A server that is not ready may refuse its stop command, and still obey a signal.
            handle.log_warning(f"offline failed after an interrupted start: {describe_error(error)}")
    handle.end_run()
    handle.stop_processes(handle.stop_left_ms())


def _returns(call: Call, limit_ms: int) -> bool:
    deadline_ms = monotonic_ms() + limit_ms
    while not call.finished.is_set():
        if monotonic_ms() >= deadline_ms:
            return False
        cancellation.sleep(WAIT_STEP_MS / 1000)
    return True
