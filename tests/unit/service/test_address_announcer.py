"""Address announcements: the warning about changed addresses, and the validation of peers' announcements."""

from __future__ import annotations

import json

import pytest

from clussvc.core.events import PeerMoved
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.quorum.membership.peer_addresses import Endpoint
from clussvc.service.workers.address_announcer import AddressAnnouncer, handle_announcement
from tests.unit.state.world import three_nodes

N1, N2 = NodeId(1), NodeId(2)


@pytest.fixture
def config() -> Config:
    found = three_nodes().config
    assert found is not None
    return found


def trouble(config: Config, home: Endpoint) -> str:
    return AddressAnnouncer(N1, home, tls=None, config=lambda: config, is_member=lambda: True, reached=dict).problem


def test_announcements_are_validated(config: Config) -> None:
    """A valid one is passed to the core; otherwise the reply gives the reason."""
    heard: list[PeerMoved] = []

    def said(addresses: object, port: object = 7) -> str:
        text = json.dumps({"addresses": addresses, "port": port}).encode()
        return handle_announcement(config, N2, text, heard.append).decode()

    first = config.nodes[N1]
    assert "is the address of node NODE1" in said(first.addresses, first.port)
    assert "malformed" in said(["NODE2"])
    assert "malformed" in said(7)
    assert "1..65535" in said(["198.51.100.2"], 70_000)
    assert "1 to 16 addresses" in said([])
    assert "malformed" in handle_announcement(config, N2, b"\xff", heard.append).decode()
    assert handle_announcement(None, N2, b"", heard.append)
    assert [] == heard

    assert "" == said(["198.51.100.2"])
    assert [PeerMoved(node=N2, endpoint=Endpoint(addresses=("198.51.100.2",), port=7))] == heard
