"""An autonomous farm in the load-balancing simulator. Its hosts get their facts by the service's own rules."""

from dataclasses import replace
from random import Random

import pytest

from clussvc.groups.autonomy import farms
from clussvc.model.config import Config
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.nlb.config.parameters import HostParameters
from clussvc.nlb.config.port_rule import DEFAULT_RULES
from clussvc.nlb.config.properties import TYPE_NAME
from clussvc.nlb.protocol.convergence import Convergence
from clussvc.nlb.protocol.isolation import IsolationDetector
from clussvc.nlb.protocol.messages import HostsConfigured, HostsOnline, NeighbourHeard, NodesUp
from tests.simulation.balancing.checker import InvariantChecker, Violation, settle_us
from tests.simulation.balancing.segment import MS, Segment, parameters
from tests.simulation.mutations.base import broken_by

CLUSTER = parameters(DEFAULT_RULES)
SEEDS = range(6)


class Farm:
    """Hosts whose node names are their numbers. Every second farm has no client traffic."""

    def __init__(self, seed, size):
        self.random = Random(seed)
        self.segment = Segment(random=self.random, delay_us_max=5 * MS, loss=0.05 * (seed % 3), duplicates=0.02)
        self.checker = InvariantChecker(self.segment, probes=(80,), buckets=60, settle_us=settle_us(self.segment, 100))
        self.segment.check = self.checker.check
        self.ids = frozenset(range(1, size + 1))
        self.deaf = set()
        nodes = {key: Node(id=key, name=str(key), addresses=(), port=1, up=True) for key in self.ids}
        self.config = Config(cluster="c", name="C", nodes=nodes)
        self.resource = Resource(id="r", name="FARM", type=TYPE_NAME, group="g")
        for key in sorted(self.ids):
            self._introduce(self.segment.add(HostParameters(node=str(key), host=key), CLUSTER))
        if seed % 2:
            self.segment.send_client_traffic(100 * MS)
        self._answer_solicitations()
        self.expect(self.ids)

    def _introduce(self, host):
        self.segment.post(host, HostsConfigured(hosts=self.ids))
        self.segment.post(host, HostsOnline(hosts=self.ids))

    def _answer_solicitations(self):
        for key, host in self.segment.sim_hosts.items():
            if host.machine.doubts_reception and key not in self.deaf:
                self.segment.post(host, NeighbourHeard())
        self.segment.at(self.segment.now_us + 100 * MS, self._answer_solicitations)

    def reboot(self, key):
        host = self.segment.sim_hosts[key]
        self.segment.restart(host, CLUSTER, host.host, quorum=True)
        self._introduce(host)

    def cut_off_node(self):
        """Cut one node off the cluster network, so that the others declare it down."""
        victim = self.random.choice(sorted(self.ids))
        self.segment.claims_lost = True
        down = replace(self.config.nodes[victim], up=False)
        self.config = replace(self.config, nodes={**self.config.nodes, victim: down})
        self.push_facts()
        return victim

    def push_facts(self):
        admitted = frozenset(map(int, farms.admitted_nodes(self.config, self.resource)))
        for node in self.config.nodes.values():
            if node.up:
                self.segment.post(self.segment.sim_hosts[node.id], NodesUp(hosts=admitted))

    def expect(self, serving, within_ms=2_000):
        self.segment.run(self.segment.now_us + within_ms * MS)
        owners = [[host.host.host for host in self.segment.accepting_hosts(80, bucket)] for bucket in range(60)]
        if sorted({tuple(hosts) for hosts in owners}) != [(key,) for key in sorted(serving)]:
            raise Violation("serving hosts", f"expected {sorted(serving)}, but the buckets have {owners}")


def down_to_the_last_host(seed):
    farm = Farm(seed, 2 + seed % 3)
    alive = farm.random.sample(sorted(farm.ids), len(farm.ids))
    while len(alive) > 1:
        farm.segment.crash(farm.segment.sim_hosts[alive.pop()])
        farm.expect(alive, within_ms=1_500)
    farm.segment.crash(farm.segment.sim_hosts[alive.pop()])
    for key in farm.random.sample(sorted(farm.ids), len(farm.ids)):
        farm.reboot(key)
        alive.append(key)
        farm.expect(alive)


def cut_off_and_then_stopped(seed):
    farm = Farm(seed, 3 + seed % 2)
    victim = farm.cut_off_node()
    farm.expect(farm.ids)
    if seed % 3:
        farm.resource = replace(farm.resource, private={"HostStates": (f"{victim} stop",)})
    else:
        farm.config = replace(farm.config, nodes={key: farm.config.nodes[key] for key in farm.ids - {victim}})
    # The host yields its buckets only when it hears that the others have taken them.
    farm.segment.healed_at_us = {frozenset((victim, other)): farm.segment.now_us for other in farm.ids}
    farm.push_facts()
    farm.expect(farm.ids - {victim})
    farm.expect(farm.ids - {victim}, within_ms=5_000)
    farm.segment.crash(farm.segment.sim_hosts[victim])
    farm.reboot(victim)
    farm.expect(farm.ids - {victim}, within_ms=5_000)


def one_host_cannot_receive(seed):
    farm = Farm(seed, 2 + seed % 2)
    victim = farm.cut_off_node()
    farm.deaf = farm.segment.without_clients = {victim}
    for other in farm.ids - {victim}:
        farm.segment.cut(other, victim, both_ways=False)
    farm.expect(farm.ids - {victim})
    farm.segment.heal()
    farm.expect(farm.ids)


@pytest.mark.parametrize("scenario", [down_to_the_last_host, cut_off_and_then_stopped, one_host_cannot_receive])
def test_every_bucket_has_one_host(scenario):
    for seed in SEEDS:
        scenario(seed)


MUTATIONS = {
    "a node that is down is dead": (
        cut_off_and_then_stopped,
        (farms, "admitted_nodes", lambda config, host: [node.name for node in config.nodes.values() if node.up]),
    ),
    "a stopped host is admitted": (cut_off_and_then_stopped, (farms, "is_stopped_host", lambda *_: False)),
    "the last host asks no neighbour": (down_to_the_last_host, (Convergence, "doubts_reception", False)),
    "every silence makes a last host": (
        one_host_cannot_receive,
        (IsolationDetector, "expected_peers", lambda *_: frozenset()),
    ),
}


@pytest.mark.parametrize("name", MUTATIONS)
def test_mutation_is_detected(name):
    scenario, change = MUTATIONS[name]
    with broken_by(change)(), pytest.raises(Violation):  # noqa: PT012 -- any seed may detect it
        for seed in SEEDS:
            scenario(seed)
