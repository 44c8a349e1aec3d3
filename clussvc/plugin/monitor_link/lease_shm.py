"""Lease expiry in a few bytes of memory shared by the service and one monitor.

Extending the lease over the connection would make the deadman depend on the monitor's main loop, which may have five
hundred commands queued on a busy machine. It would also wake four threads ten times a second. Instead the service
writes the expiry to shared memory, and the deadman reads it when its timer expires. A *gap* occurs when a lease expires
before the next one is written. The first lease, a lease after a gap and a shortened lease are also sent as commands,
because the timer has to be set.

The 64-bit word that holds the expiry also counts the gaps, so that an interrupted lease does not appear continuous.
The expiry is a time of CLOCK_BOOTTIME. Further words let the monitor disregard any slewing of that clock since the
expiry was written.
"""

from __future__ import annotations

import ctypes
import mmap
import os
from typing import Final

from clussvc.model.waits import Waits
from clussvc.system.clock import boottime_lead_ms, steady_ms
from clussvc.system.syscalls import boottime_ms, memfd_create

_GAP_BITS: Final = 16
_UNTIL_BITS: Final = 64 - _GAP_BITS


class SharedLease:
    """The shared lease, mapped into this process. Each word has one process that writes it, from any thread."""

    def __init__(self, descriptor: int) -> None:
        """Map the memory behind the descriptor, which stays open."""
        memory = mmap.mmap(descriptor, mmap.PAGESIZE)
        self._word = ctypes.c_uint64.from_buffer(memory)
        self._budget = ctypes.c_uint64.from_buffer(memory, 8)
        self._lead = ctypes.c_int64.from_buffer(memory, 16)
        self._lead_is_for = ctypes.c_uint64.from_buffer(memory, 24)
        self._released = ctypes.c_int64.from_buffer(memory, 32)
        self._sysrq = ctypes.c_bool.from_buffer(memory, 40)
        self._pause = ctypes.c_uint64.from_buffer(memory, 48)
        self._heartbeat = ctypes.c_uint64.from_buffer(memory, 56)
        self._common_time = ctypes.c_uint64.from_buffer(memory, 64)

    def write(self, gaps: int, until_ms: int) -> None:
        """Store the expiry (CLOCK_BOOTTIME) and the number of gaps so far (modulo 65536)."""
        # An aligned eight-byte store is atomic on every 64-bit machine.
        self._word.value = (gaps % (1 << _GAP_BITS)) << _UNTIL_BITS | max(until_ms, 0)
        self._lead.value = boottime_lead_ms()
        self._lead_is_for.value = self._word.value

    def now_ms(self) -> int:
        """Return what CLOCK_BOOTTIME would show if it had not been slewed since the expiry was written."""
        if 0 != self._lead_is_for.value == self._word.value:
            return steady_ms() + self._lead.value
        return boottime_ms()

    def mark_released(self) -> None:
        """Record that the deadman has made everything harmless. A stalled service reads the report much later."""
        self._released.value = steady_ms()

    @property
    def released_ms(self) -> int:
        """The time of the last ``mark_released`` on the steady clock, or 0."""
        return self._released.value

    def read(self) -> tuple[int, int]:
        """Return the number of gaps and the expiry."""
        word = self._word.value
        return word >> _UNTIL_BITS, word & ((1 << _UNTIL_BITS) - 1)

    @property
    def budget_ms(self) -> int:
        """The release budget: how long termination may take after the lease expires. 0 until it has been set."""
        return self._budget.value

    @budget_ms.setter
    def budget_ms(self, value: int) -> None:
        self._budget.value = max(value, 0)

    @property
    def waits(self) -> Waits:
        """The timeouts of the timing profile."""
        return Waits(pause_ms=self._pause.value, heartbeat_ms=self._heartbeat.value)

    @waits.setter
    def waits(self, value: Waits) -> None:
        self._pause.value = max(value.pause_ms, 0)
        self._heartbeat.value = value.heartbeat_ms

    @property
    def common_time_ms(self) -> int:
        """See :mod:`clussvc.quorum.membership.common_time`."""
        return self._common_time.value

    @common_time_ms.setter
    def common_time_ms(self, value: int) -> None:
        self._common_time.value = value

    @property
    def uses_sysrq(self) -> bool:
        """Whether ``cluster self-fence`` has armed sysrq."""
        return self._sysrq.value

    @uses_sysrq.setter
    def uses_sysrq(self, value: bool) -> None:
        self._sysrq.value = value


def make_lease_memory() -> int:
    """Return the descriptor of new shared memory that holds no lease."""
    descriptor = memfd_create("clussvc-lease")
    os.ftruncate(descriptor, mmap.PAGESIZE)
    return descriptor
