"""A node whose addresses were changed in its configuration file, with real processes on loopback."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.adapters.service.test_daemon import Machine, free_port, token_for
from tests.waiting import wait_until

ELSEWHERE = "203.0.113.9"
"""An address that this machine does not have."""


@pytest.fixture
def pair(tmp_path: Path) -> Iterator[tuple[Machine, Machine]]:
    port = free_port()
    pair = Machine(tmp_path, 1, port), Machine(tmp_path, 2, port)
    yield pair
    for machine in pair:
        machine.end()


def use(machine: Machine, *addresses: str) -> None:
    """Write these addresses to the node configuration file."""
    text = machine.config.read_text()
    listed = ", ".join(f'"{address}"' for address in addresses)
    machine.config.write_text(re.sub(r"^addresses = .*$", f"addresses = [{listed}]", text, flags=re.MULTILINE))


def interfaces(machine: Machine) -> dict[tuple[str, str], str]:
    """Return the state of each interface, by node and address."""
    return {(one["node"], one["address"]): one["state"] for one in machine.ask("netinterface") or ()}


def test_the_others_find_a_node_at_its_new_addresses(pair: tuple[Machine, Machine]) -> None:
    """The node changes its address before it has ever taken part, and neither of the two nodes can act alone.

    One new address creates a second network. Another is not assigned yet, and is used once it is.
    """
    one, two = pair
    assert one.create().returncode == 0
    one.start()
    one.wait_up()
    assert two.join(token_for(one, "NODE2")).returncode == 0
    use(two, "127.0.0.22", "127.0.1.22", ELSEWHERE)

    two.start()
    two.wait_up("NODE1", "NODE2")

    wanted = {("NODE1", "127.0.0.1"): "Up", ("NODE2", "127.0.0.22"): "Up", ("NODE2", "127.0.1.22"): "Up"}
    wait_until(lambda: interfaces(one) == wanted | {("NODE2", ELSEWHERE): "Failed"}, f"{interfaces(one)}")
    shown = two.cluster("node").stderr
    assert f"the machine does not have the address {ELSEWHERE} from its configuration file" in shown
    assert "but its configuration file has" not in shown
    assert "configuration file was changed" not in shown

    use(two, "127.0.0.22")
    assert "file was changed; that takes effect when the service is restarted" in two.cluster("node").stderr
    use(two, "NODE2")
    assert "the service could not be started again" in two.cluster("node").stderr
