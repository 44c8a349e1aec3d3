"""Load-balancing scenarios in which broken links stay broken, while a host dies, joins or drains.

The seeds enumerate all patterns of one-way cuts between two to four hosts, up to symmetry, with each disturbance. Host
ids, timing and the hosts that are disturbed are random. Seeds beyond one round repeat it, and every third round draws
patterns of five to seven hosts instead.

* **served during a fault**: exactly one host accepts each bucket, and it receives client traffic.
* **cheapest remedy**: if all hosts have a round trip to each other by some path, all of them serve.
* **stable during a fault**: after that, no host converges, leaves or joins again.
* **fault reported**: a host that does not serve, or needs a relay, names a link, and only links that are broken.
"""

from __future__ import annotations

from dataclasses import replace
from functools import cache
from itertools import combinations, permutations

from clussvc.model.ids import HostId
from clussvc.nlb.config.port_rule import RuleScope
from clussvc.nlb.protocol.arbitration import REPEAT_MS
from clussvc.nlb.protocol.messages import Control, HostsOnline, HostView, RuleState
from tests.simulation.balancing.checker import Violation
from tests.simulation.balancing.scenario import PROBES, ArbitrationRunner, Scenario
from tests.simulation.balancing.segment import MS

FIRST_LASTING_SEED = 3_000_001
STABLE_MS = 2_500
DISTURBANCES = ("dies", "joins", "drainstops", "drains its rules")

Cuts = tuple[tuple[int, int], ...]


@cache
def patterns() -> list[tuple[int, Cuts]]:
    """Return the number of hosts and the cut links of every pattern."""
    distinct = []
    for size in (2, 3, 4):
        links, seen = list(permutations(range(size), 2)), set[frozenset[tuple[int, int]]]()
        for cuts in (cuts for count in range(len(links)) for cuts in combinations(links, count + 1)):
            if frozenset(cuts) not in seen:
                distinct.append((size, cuts))
                seen |= {frozenset((ids[one], ids[other]) for one, other in cuts) for ids in permutations(range(size))}
    return distinct


class LastingFaultRunner(ArbitrationRunner):
    """The runner of one pattern with one disturbance."""

    def __init__(self, scenario: Scenario) -> None:
        number, disturbance = divmod(scenario.seed - FIRST_LASTING_SEED, len(DISTURBANCES))
        round_number, index = divmod(number, len(patterns()))
        size, cuts = patterns()[index] if round_number % 3 < 2 else (5 + index % 3, ())
        # The losses of the links on a relayed path add up, and must stay within the hosts' tolerance.
        super().__init__(
            replace(scenario, hosts=size, period_ms=max(scenario.period_ms, 100), loss=min(scenario.loss, 0.02))
        )
        links, ids = list(permutations(range(size), 2)), self.random.sample(sorted(self.hosts), size)
        cuts = cuts or tuple(self.random.sample(links, self.random.randint(1, len(links))))
        self._cuts = {(ids[sender], ids[receiver]) for sender, receiver in cuts}
        self._disturbance = DISTURBANCES[disturbance]
        self._started = set(self.hosts)

    def _run(self) -> int:
        segment = self.segment
        for host in self.hosts.values():
            self._first_start(host)
        victim = self.random.choice(sorted(self.hosts))
        if self._disturbance == "joins":
            self._command(victim, Control.STOP)
        segment.run(self.scenario.settle_ms * MS // 2)
        for sender, receiver in self._cuts:
            segment.cut(sender, receiver, both_ways=False)
        deaf = [host for host in self.hosts if all((other, host) in self._cuts for other in set(self.hosts) - {host})]
        segment.without_clients = {host for host in deaf if self.random.random() < 0.5}
        self.log(f"frames are lost (from, to): {sorted(self._cuts)}; no clients: {segment.without_clients}")
        if self.random.random() < 0.5:
            self._demand_service(self._started)
        else:
            self._let_fault_last()
        self._disturb(victim)
        self._demand_service(self._started if self._disturbance == "joins" else self._started - {victim})
        return self._recover()

    def _disturb(self, victim: HostId) -> None:
        self.log(f"host {victim} {self._disturbance}")
        if self._disturbance == "dies":
            self.segment.crash(self.segment.sim_hosts[victim])
            self._started.discard(victim)
            if self.random.random() < 0.5:  # Otherwise only the process has died.
                self.up.discard(victim)
                self.later(200, 800, self.spread_membership)
        elif self._disturbance == "drains its rules":
            self.set_rules(self.segment.sim_hosts[victim], RuleState.DRAINING, RuleScope())
        else:
            self._command(victim, Control.START if self._disturbance == "joins" else Control.DRAINSTOP)

    def _command(self, host: HostId, command: Control) -> None:
        segment, sim_host = self.segment, self.segment.sim_hosts[host]
        segment.perform(sim_host, sim_host.machine.control(command, sim_host.clock(segment.now_us))[1])
        self._started = self._started | {host} if command is Control.START else self._started - {host}
        for other in segment.sim_hosts.values():
            segment.post(other, HostsOnline(hosts=frozenset(self._started)))

    def _demand_service(self, willing: set[HostId]) -> None:
        """Run until the hosts have been in order, without any change, for longer than claims take to be repeated."""
        segment, since_us, histories = self.segment, self.segment.now_us, None
        limit_us = since_us + (self.scenario.settle_ms + 3 * REPEAT_MS) * MS + 10 * segment.claim_delay_us_max
        while willing - segment.without_clients and segment.now_us < since_us + STABLE_MS * MS:
            segment.run(segment.now_us + 500 * MS)
            views = self._views()
            before, histories = histories, [view.history[-1] for view in views.values()]
            try:
                self._check_service(views)
                if histories != before:
                    raise Violation("stable during a fault", f"the hosts keep changing: {histories}")
                for view in views.values():
                    self._check_report(view)
            except Violation:
                since_us = segment.now_us
                if since_us > limit_us:
                    raise

    def _views(self) -> dict[HostId, HostView]:
        hosts = self.segment.sim_hosts
        return {host: hosts[host].machine.view(hosts[host].clock(self.segment.now_us)) for host in self._started}

    def _check_service(self, views: dict[HostId, HostView]) -> None:
        states = {host: f"{view.state} {view.members} {view.because}" for host, view in views.items()}
        # The invariant checker rules out that two hosts accept the same bucket.
        working = views.keys() - self.segment.without_clients
        taken = [self.checker.taken(self.segment.sim_hosts[host]) for host in working]
        for port in PROBES:
            if sum(ports.get(port, 0).bit_count() for ports in taken) != self.scenario.buckets:
                raise Violation("served during a fault", f"buckets of port {port} are not served: {states}")
        if any(view.maps and not view.state.startswith("converged") for view in views.values()):
            raise Violation("served during a fault", f"a serving host has not converged: {states}")
        if self._all_have_round_trips() and not all(view.maps for view in views.values()):
            raise Violation("cheapest remedy", f"a host does not serve: {states}")

    def _all_have_round_trips(self) -> bool:
        links = set(permutations(self._started, 2))
        paths = links - self._cuts
        for via in self._started:
            paths |= {(one, other) for one, other in links if {(one, via), (via, other)} <= paths}
        return paths == links

    def _check_report(self, view: HostView) -> None:
        named = {link for link in view.broken_links if set(link) <= self._started}
        relayed = {(member, view.host) for member in view.members} & self._cuts
        is_reported = relayed <= named if view.maps else named and self.segment.sim_hosts[view.host].machine.isolation
        if not is_reported or not named <= self._cuts:
            raise Violation("fault reported", f"host {view.host} is {view.state} ({view.because}) and names {named}")
