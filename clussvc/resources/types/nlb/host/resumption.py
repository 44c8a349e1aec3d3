"""Decides when an NLB host whose resource has been resumed may rejoin its cluster.

The facts that the host has are from before the suspension, so it waits for current ones. The other resources of its
group resume one by one. If it rejoined before a resource that a port rule follows, it would get no buckets for that
rule, and later not its former ones.
"""

from __future__ import annotations

from typing import Final

RESOURCES_WAIT_MS: Final = 1_000
"""How long a resumed host waits for the resources that its rules follow."""


class Resumption:
    """The suspension of one host, from ``suspend`` until it may rejoin. Times are on the boot-time clock."""

    def __init__(self) -> None:
        self.suspended = False
        """Whether the host must stay out of the cluster."""
        self._resumed_ms: int | None = None
        self._followed: frozenset[str] = frozenset()

    @property
    def wants_facts(self) -> bool:
        """Whether the service should send the facts even if they have not changed."""
        return self._resumed_ms is not None

    def suspend(self, followed: frozenset[str]) -> None:
        """Begin a suspension. ``followed`` are the online resources that port rules follow."""
        self._followed = self._followed if self.suspended else followed
        self.suspended, self._resumed_ms = True, None

    def resume(self, now_ms: int) -> None:
        """Record that the monitor has resumed the resource."""
        if self.suspended:
            self._resumed_ms = now_ms

    def ends_with(self, read_ms: int, followed: frozenset[str]) -> bool:
        """End the suspension if facts that the service read at this time permit it. Return whether it has ended."""
        if self._resumed_ms is None or read_ms < self._resumed_ms:
            return False
        if not self._followed <= followed and read_ms < self._resumed_ms + RESOURCES_WAIT_MS:
            return False
        self.suspended, self._resumed_ms = False, None
        return True
