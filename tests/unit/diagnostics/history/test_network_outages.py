"""Outages of a client network, from the reports of the nodes to the downtime. Times are in seconds."""

from dataclasses import replace

import pytest

from clussvc.diagnostics.history.event_index import EventIndex
from clussvc.diagnostics.history.past import describe_outage
from clussvc.model.objects.networks import Interface
from clussvc.model.outages.network import CUT_OFF, ONE_PEER, RECONNECTED, with_delay
from clussvc.quorum.membership.interface_reports import InterfaceReporter
from clussvc.state.nodes.connectivity import LinkStatus
from clussvc.state.updates import ReportInterfaces
from tests.unit.diagnostics.history.test_outages import history
from tests.unit.state.world import N1, N2, N3, three_nodes

CUT = (106, CUT_OFF, "LAN", with_delay("it reaches no other node there", 6_000))
BACK = (122, RECONNECTED, "LAN", with_delay("its fault is no longer reported", 1_000))
MOVE = [
    (107, "group.moving", "WEB", "A has lost LAN"),
    (107, "resource.offline", "App"),
    (107, "group.moved", "WEB", "", "B"),
    (108, "resource.online", "App", "", "B"),
]


def outages(*events):
    return EventIndex(history(*events)).history("WEB", ["App"], {"LAN": ["App"]}).outages


@pytest.mark.parametrize(
    ("events", "sentence"),
    [
        ([CUT, BACK], "WEB was down for about 21.0 s."),
        ([CUT, *MOVE, BACK], "WEB was down for about 8.0 s."),
        ([CUT], "WEB has been down for 100.0 s so far; its owner is still cut off."),
        ([(106, CUT_OFF, "LAN", "no ping target replies"), BACK], "WEB was down for at least 15.0 s."),
        ([(106, CUT_OFF, "LAN", with_delay(ONE_PEER, 6_000)), BACK], "WEB may have been down for up to 21.0 s."),
        ([CUT, (110, "node.up", "A"), (111, "resource.online", "App")], "WEB was down for about 11.0 s."),
        (
            [CUT, (110, "resource.failed", "App"), (111, "resource.online", "App"), BACK],
            "WEB was down for about 21.0 s.",
        ),
    ],
    ids=["stays", "moves", "lasts", "undated", "two nodes", "node rejoins", "restart meanwhile"],
)
def test_a_group_is_down_while_its_owner_is_cut_off(events, sentence):
    (outage,) = outages(*events)
    assert sentence in describe_outage("WEB", outage, 200_000)
    assert not outage.planned


def test_other_nodes_and_other_networks_cause_no_outage():
    assert outages((*CUT, "B"), (106, CUT_OFF, "Backup", "the link is down")) == []


def test_the_history_gets_the_node_that_is_cut_off_and_the_time_of_its_last_heartbeat():
    world = three_nodes()

    def report(node, *silent, **delays):
        member = world.config.nodes[node]
        interface = Interface(position=0, address=member.addresses[0], silent=silent)
        update = ReportInterfaces(node=node, incarnation=member.incarnation, interfaces=(interface,), **delays)
        return [(e.name, e.node, e.because) for e in world.send(update).records if e.name in (CUT_OFF, RECONNECTED)]

    assert report(N1, N2, N3, silent_ms=6_000) == [(CUT_OFF, "NODE1", CUT[3])]
    assert report(N2, N1) == report(N3, N1) == []
    assert report(N1, restored_ms=1_000) == [(RECONNECTED, "NODE1", BACK[3])]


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
