"""Load-balancing scenarios in which the hosts' sequence numbers pass 2^32, and their uptimes 2^32 ms.

That first happens in a healthy cluster, which must not notice it, and then among random faults.
"""

from __future__ import annotations

from clussvc.nlb.config.parameters import HostParameters
from clussvc.nlb.protocol.heartbeat import SHORT_SEQ_MAX
from tests.simulation.balancing.checker import Violation
from tests.simulation.balancing.segment import SimHost
from tests.simulation.balancing.stalls import StallRunner

FIRST_AGED_SEED = 4_000_001
LEFT_MAX = 5
"""The most heartbeats that an aged host sends before the limit."""


class AgedRunner(StallRunner):
    """The runner for scenarios whose hosts have been running for years."""

    def _first_start(self, host: HostParameters) -> None:
        self.segment.uptime_ms = 2**32 - 10_000
        super()._first_start(host)

    def _stall(self) -> None:
        """Let some or all hosts pass the limit, instead of stalling them."""
        current = [sim_host for _, sim_host in sorted(self.segment.sim_hosts.items())]
        chosen = self.random.sample(current, self.random.choice((1, len(current))))
        maps, boots = self._maps(), [sim_host.machine._local.boot for sim_host in chosen]
        self._all_stall = True
        for sim_host in chosen:
            self._age(sim_host)
        self._run_for((LEFT_MAX + 10) * self.scenario.period_ms)
        self._converge(rule="sequence limit")
        self._all_stall = False
        rejoined = [sim_host.machine._local.boot != boot for sim_host, boot in zip(chosen, boots, strict=True)]
        if any(rejoined) or self._maps() != maps:
            raise Violation("sequence limit", "a host has rejoined, or buckets have changed their owners")

    def connect(self) -> None:
        """Also age a host, since this precedes every random fault."""
        super().connect()
        sim_host = self.pick_host()
        if sim_host is not None:
            self._age(sim_host)

    def _age(self, sim_host: SimHost) -> None:
        local = sim_host.machine._local
        local.seq = max(local.seq, (local.seq | SHORT_SEQ_MAX) - self.random.randint(0, LEFT_MAX))
        self.log(f"host {local.id} is at sequence number {local.seq:#x}")
