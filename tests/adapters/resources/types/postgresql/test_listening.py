"""What clients meet at the port of a PostgreSQL server: another program that holds it, and a standby."""

# ruff: noqa: F811 -- fixtures are imported

from __future__ import annotations

import os
import socket
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import ProviderSpec
from clussvc.plugin.sdk.sockets.listening import require_listening
from tests.adapters.resources.conftest import Driver, wait_until
from tests.adapters.resources.types.postgresql.test_replication import home, is_standby  # noqa: F401
from tests.adapters.resources.types.postgresql.test_safety import FAILED, ONLINE, Node, node  # noqa: F401
from tests.adapters.resources.types.postgresql.test_shared_disk import (  # noqa: F401
    database,
    driver,
    folder,
    needs_postgresql,
    new_data,
)
from tests.ports import free_port

pytestmark = [pytest.mark.suite("adapters"), needs_postgresql]


def test_a_replica_fails_while_another_program_holds_its_port_at_one_address(node: Node) -> None:
    with socket.create_server(("127.0.0.1", node.home.port)):
        report = node.start_copy()
    assert FAILED is report.state
    assert f"(pid {os.getpid()})" in report.detail and "systemctl disable --now" in report.detail
    assert ONLINE is node.start_copy().state


def test_a_server_on_a_shared_disk_fails_if_its_second_address_is_taken(driver: Driver, folder: Path) -> None:
    wanted = database(folder)
    second = ProviderSpec(name="Second", type="IP Address", private={"Address": "127.0.0.3"})
    with socket.create_server(("127.0.0.3", wanted.private["Port"])):
        report = driver.online(replace(wanted, providers=(*wanted.providers, second)))
    assert FAILED is report.state
    assert f"(pid {os.getpid()})" in report.detail


def test_an_address_that_was_taken_only_during_the_start_is_noticed() -> None:
    port = free_port()
    with socket.create_server(("127.0.0.1", port)):
        require_listening(os.getpid(), port, ["127.0.0.1", "192.0.2.1", "2001:db8::1"], "")  # The node lacks two.
        with pytest.raises(ClusterError, match=f"does not listen on port {port} at 127.0.0.3"):
            require_listening(os.getpid(), port, ["127.0.0.1", "127.0.0.3"], "")


def test_clients_of_the_primary_s_address_are_refused_and_not_rejected_until_the_promotion(node: Node) -> None:
    def is_refused(address: str = "127.0.0.1", source: str = "127.0.0.1") -> bool:
        try:
            socket.create_connection((address, node.home.port), 5, (source, 0)).close()
        except ConnectionRefusedError:
            return True
        return False

    node.copy = replace(node.copy, peer_addresses=(("NODE2", "fd00::2"), ("NODE2", "127.0.0.2")))
    assert ONLINE is node.start_copy().state
    assert is_refused()
    assert not is_refused(source="127.0.0.2"), "replicas connect during the promotion"
    assert not is_refused(address="127.0.0.3"), "other nodes query the standby at the node's own address"

    assert ONLINE is node.promote().state
    assert node.connects("postgres")

    node.stop(node.leader)
    wait_until(lambda: is_standby(node), "it is a standby again")
    assert is_refused()
    node.set(Readable=1)
    wait_until(lambda: node.connects("postgres"), "a readable standby admits clients")

    node.set(Readable=0)
    wait_until(is_refused, "it refuses them again")
    node.stop(node.copy)
    with socket.create_server(("127.0.0.1", node.home.port)):
        assert not is_refused(), "nothing is left of a stopped replica"
