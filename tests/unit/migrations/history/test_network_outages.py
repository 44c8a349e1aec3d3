"""Outages of a client network, converted from the events of 0.5.0. Times are in seconds."""

import pytest

from clussvc.migrations.history.event_index import EventIndex
from clussvc.migrations.history.sentences import CUT_OFF, RECONNECTED, UNLOCATED
from tests.unit.migrations.history.events import described, history, with_delay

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
        ([CUT, BACK], "WEB was down for 21 s."),
        ([CUT, *MOVE, BACK], "WEB was down for 8 s."),
        ([CUT], "WEB has been down for 100 s so far."),
        ([(106, CUT_OFF, "LAN", "no ping target replies"), BACK], "WEB was down for at least 15 s."),
        ([(106, CUT_OFF, "LAN", with_delay(UNLOCATED[0], 6_000)), BACK], "WEB may have been down for up to 21 s."),
        ([CUT, (110, "node.up", "A"), (111, "resource.online", "App")], "WEB was down for 11 s."),
        (
            [CUT, (110, "resource.failed", "App"), (111, "resource.online", "App"), BACK],
            "WEB was down for 21 s.",
        ),
    ],
    ids=["stays", "moves", "lasts", "undated", "two nodes", "node rejoins", "restart meanwhile"],
)
def test_a_group_is_down_while_its_owner_is_cut_off(events, sentence):
    (outage,) = outages(*events)
    assert sentence in described(history(*events), 200_000, addresses={"LAN": ("App",)})
    assert not outage.planned


def test_other_nodes_and_other_networks_cause_no_outage():
    assert outages((*CUT, "B"), (106, CUT_OFF, "Backup", "the link is down")) == []
