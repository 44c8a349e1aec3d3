"""The reports and the events that date the outage of a client network."""

from dataclasses import replace

from clussvc.model.objects.networks import Interface
from clussvc.model.outages.network import CUT_OFF, RECONNECTED
from clussvc.quorum.membership.interface_reports import InterfaceReporter
from clussvc.state.nodes.connectivity import LinkStatus
from clussvc.state.updates import ReportInterfaces
from tests.unit.state.world import N1, N2, N3, three_nodes


def test_the_history_gets_the_node_that_is_cut_off_and_the_time_of_its_last_heartbeat():
    world = three_nodes()

    def report(node, *silent, **delays):
        member = world.config.nodes[node]
        interface = Interface(position=0, address=member.addresses[0], silent=silent)
        update = ReportInterfaces(node=node, incarnation=member.incarnation, interfaces=(interface,), **delays)
        return [
            (e.name, e.node, e.message.delay_ms) for e in world.send(update).records if e.name in (CUT_OFF, RECONNECTED)
        ]

    assert report(N1, N2, N3, silent_ms=6_000) == [(CUT_OFF, "NODE1", 6_000)]
    assert report(N2, N1) == report(N3, N1) == []
    assert report(N1, restored_ms=1_000) == [(RECONNECTED, "NODE1", 1_000)]


def test_a_report_dates_a_silence_and_its_end():
    config, reporter = three_nodes().config, InterfaceReporter(N1)
    links, everybody = {0: LinkStatus()}, {(N2, 0), (N3, 0)}
    healthy = Interface(position=0, address=config.nodes[N1].addresses[0])
    silent = replace(healthy, silent=(N2, N3))
    reporter.update(links, everybody, 1_000)
    reporter.update(links, (), 50_000)
    assert reporter.delays_ms(config, (silent,), 51_000) == (1_000 + config.timing.lease_ms, 0)

    config = replace(config, nodes={**config.nodes, N1: replace(config.nodes[N1], interfaces=(silent,))})
    reporter.update(links, everybody, 60_000)
    assert reporter.delays_ms(config, (healthy,), 61_500) == (0, 1_500)
