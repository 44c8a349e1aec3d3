"""Runs the health probes of an NLB host, connecting the probe state machine to real connections."""

from __future__ import annotations

import selectors
from collections.abc import Callable, Iterable
from functools import partial

from clussvc.nlb.config.port_rule import PortRule
from clussvc.nlb.mac import Address
from clussvc.nlb.probe_health import HealthChange, ProbeHealth
from clussvc.resources.types.nlb.host.probe_connection import ProbeConnection


class ProbeRunner:
    """Non-blocking probe runner for the host process's loop. Each rule has at most one probe in flight."""

    def __init__(self, selector: selectors.BaseSelector, changed: Callable[[HealthChange], None]) -> None:
        """Create the runner. ``changed`` is called when a rule starts or stops being served here."""
        self._selector = selector
        self._changed = changed
        self.health = ProbeHealth()
        self._address: Address | None = None
        self._connections: dict[str, ProbeConnection] = {}

    def watch(self, rules: Iterable[PortRule], address: Address, now: int) -> None:
        """Set the rules. Rules for all virtual addresses are probed at ``address``."""
        self._address = address
        self._cancel(self.health.watch(rules, now))

    def tick(self, now: int) -> None:
        """Cancel the probes that have timed out, and start those that are due."""
        late, changes = self.health.expire(now)
        self._cancel(late)
        for change in changes:
            self._changed(change)
        assert self._address is not None
        for rule in self.health.begin(now):
            assert rule.probe is not None
            connection = self._connections[rule.title] = ProbeConnection(
                self._selector, partial(self._on_probe_done, rule.title)
            )
            connection.start(rule.vip or self._address, rule.probed_port, rule.probe.path)

    def close(self) -> None:
        """Cancel all probes."""
        self._cancel(tuple(self._connections))

    def _cancel(self, titles: Iterable[str]) -> None:
        for title in titles:
            connection = self._connections.pop(title, None)
            if connection is not None:
                connection.cancel()

    def _on_probe_done(self, title: str, reason: str) -> None:
        self._connections.pop(title, None)
        change = self.health.finish(title, reason)
        if change is not None:
            self._changed(change)
