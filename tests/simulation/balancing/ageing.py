"""Load-balancing scenarios in which the hosts' sequence numbers pass 2^32, and their uptimes 2^32 ms.

That first happens in a healthy cluster, which must not notice it, and then among random faults. With every second seed,
host 1 reads only 32 bits of a sequence number, as release 0.4.0 does. The others then rejoin.
"""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.ids import HostId
from clussvc.nlb.config.parameters import HostParameters
from clussvc.nlb.protocol.heartbeat import SHORT_SEQ_MAX
from clussvc.nlb.protocol.messages import HeartbeatReceived, NlbEvent
from tests.simulation.balancing.checker import Violation
from tests.simulation.balancing.scenario import Scenario
from tests.simulation.balancing.segment import SimHost
from tests.simulation.balancing.stalls import StallRunner

FIRST_AGED_SEED = 4_000_001
LEFT_MAX = 5
"""The most heartbeats that an aged host sends before the limit."""


class AgedRunner(StallRunner):
    """The runner for scenarios whose hosts have been running for years."""

    def __init__(self, scenario: Scenario) -> None:
        super().__init__(scenario)
        self._older = HostId(1) if scenario.seed % 2 == 0 else None
        self._post, self.segment.post = self.segment.post, self._post_between_releases

    def _post_between_releases(self, sim_host: SimHost, event: NlbEvent) -> None:
        if isinstance(event, HeartbeatReceived):
            heartbeat = event.heartbeat
            if heartbeat.host == self._older:
                event = replace(event, heartbeat=replace(heartbeat, reads_long_seq=False))
            elif sim_host.host.host == self._older:
                event = replace(event, heartbeat=replace(heartbeat, seq=heartbeat.seq & SHORT_SEQ_MAX))
        self._post(sim_host, event)

    def _first_start(self, host: HostParameters) -> None:
        self.segment.uptime_ms = 2**32 - 10_000
        super()._first_start(host)

    def _stall(self) -> None:
        """Let some or all hosts pass the limit, instead of stalling them."""
        current = [sim_host for host, sim_host in sorted(self.segment.sim_hosts.items()) if host != self._older]
        chosen = self.random.sample(current, self.random.choice((1, len(current))))
        maps, boots = self._maps(), [sim_host.machine._local.boot for sim_host in chosen]
        self._all_stall = self._older is None
        for sim_host in chosen:
            self._age(sim_host)
        self._run_for((LEFT_MAX + 10) * self.scenario.period_ms)
        self._converge(rule="sequence limit")
        self._all_stall = False
        rejoined = [sim_host.machine._local.boot != boot for sim_host, boot in zip(chosen, boots, strict=True)]
        if self._older is not None:
            if not all(rejoined):
                raise Violation("sequence limit", "a host sends numbers that the earlier release takes for replays")
        elif any(rejoined) or self._maps() != maps:
            raise Violation("sequence limit", "a host has rejoined, or buckets have changed their owners")

    def connect(self) -> None:
        """Also age a host, since this precedes every random fault."""
        super().connect()
        sim_host = self.pick_host()
        if sim_host is not None and sim_host.host.host != self._older:
            self._age(sim_host)

    def _age(self, sim_host: SimHost) -> None:
        local = sim_host.machine._local
        local.seq = max(local.seq, (local.seq | SHORT_SEQ_MAX) - self.random.randint(0, LEFT_MAX))
        self.log(f"host {local.id} is at sequence number {local.seq:#x}")
