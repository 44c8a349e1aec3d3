"""What a node says of addresses that the log does not have, and which words of others it believes."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest

from clussvc.events import PeerMoved
from clussvc.membership.whereabouts import Home
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.service.whereabouts import Mover, hear
from tests.unit.global_update.world import three_nodes

N1, N2 = NodeId(1), NodeId(2)


@pytest.fixture
def config() -> Config:
    found = three_nodes().config
    assert found is not None
    return found


def trouble(config: Config, home: Home) -> str:
    return Mover(N1, home, tls=None, config=lambda: config, is_member=lambda: True, reached=dict).trouble


def test_a_second_address_needs_the_new_level(config: Config) -> None:
    """At level 0 the node says what to do; where nothing is wrong for the others, it says nothing."""
    known = config.nodes[N1]
    home = Home(addresses=known.addresses, port=known.port, admin_port=known.admin_port)

    assert not trouble(config, home)
    assert not trouble(config, replace(home, admin_port=9))
    assert trouble(config, replace(home, addresses=(*home.addresses, "198.51.100.1"))).endswith("'cluster /upgrade'")


def test_where_a_node_says_that_it_is(config: Config) -> None:
    """Passed on if it can be so; else the answer says why not."""
    heard: list[PeerMoved] = []

    def said(addresses: object, port: object = 7) -> str:
        text = json.dumps({"addresses": addresses, "port": port}).encode()
        return hear(config, N2, text, heard.append).decode()

    first = config.nodes[N1]
    assert "is the address of node NODE1" in said(first.addresses, first.port)
    assert "malformed" in said(["NODE2"])
    assert "malformed" in said(7)
    assert "1..65535" in said(["198.51.100.2"], 70_000)
    assert "1 to 16 addresses" in said([])
    assert "malformed" in hear(config, N2, b"\xff", heard.append).decode()
    assert hear(None, N2, b"", heard.append)
    assert [] == heard

    assert "" == said(["198.51.100.2"])
    assert [PeerMoved(node=N2, home=Home(addresses=("198.51.100.2",), port=7))] == heard
