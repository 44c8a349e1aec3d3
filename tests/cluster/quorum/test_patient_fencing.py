"""Fencing that is not required, on real nodes: a short gap, a slow first level, and fabric fencing."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster_cli.lab.lab import eventually
from tests.lab.cluster import Cluster

AGENT = r"""#!/bin/sh
# Test fence agent that switches nothing. It records each power action with its plug and the node that ran it.
while IFS= read -r line; do
    case "$line" in action=*) action=${line#action=};; plug=*) plug=${line#plug=};; esac
done
case "$0" in *fabric) flags='on_target="1" automatic="1"';; esac
directory=${0%/*}
case "$action" in
    off | on) [ -e "$directory/$plug.broken" ] && { sleep 3; echo "the device does not answer" >&2; exit 1; }
        echo "$action" > "$directory/$plug.state"; echo "$action $plug $(hostname)" >> "$directory/actions";;
    status) ! grep -q off "$directory/$plug.state" || exit 2;;
    metadata) echo "<resource-agent><parameters><parameter name='plug' /></parameters><actions>
        <action name='on' $flags /><action name='off' /><action name='status' /></actions></resource-agent>";;
esac
"""


class Devices:
    """The fence devices of NODE1."""

    def __init__(self, cluster: Cluster, directory: Path) -> None:
        self._cluster, self.directory = cluster, directory
        self.names: list[str] = []
        directory.mkdir()
        (directory / "actions").touch()

    def add(self, name: str, *properties: str) -> None:
        agent = self.directory / f"fence_{name}"
        agent.write_text(AGENT)
        agent.chmod(0o755)
        self.names.append(name)
        self._cluster.command(
            *("fence", name, "/create", "/node:NODE1", f"/agent:{agent}"),
            *("/prop", f"Order={len(self.names)}", *properties, "/priv", f"plug={name}"),
        )
        self._cluster.wait_caught_up()

    def actions(self) -> list[list[str]]:
        return [line.split() for line in (self.directory / "actions").read_text().lower().splitlines()]


@pytest.fixture
def devices(cluster: Cluster, request: pytest.FixtureRequest) -> Iterator[Devices]:
    made = Devices(cluster, cluster.lab.directory / request.node.name)
    yield made
    for name in made.names:
        cluster.command("fence", name, "/delete", on=cluster.lab[2])
    cluster.command("/prop", "FencingDelay=5", on=cluster.lab[2])


def wait_for_status(cluster: Cluster, text: str) -> None:
    eventually(lambda: text in cluster.lab[2].cluster("status").stdout, f"the status shows '{text}'", timeout_s=60)


def test_groups_fail_over_at_once_and_a_node_that_returns_is_not_fenced(cluster: Cluster, devices: Devices) -> None:
    first, second, _ = cluster.lab.nodes
    cluster.command("/prop", "FencingDelay=600")
    devices.add("power", "Action=off")
    first.mute()
    cluster.wait_group(second.name, on=second)
    wait_for_status(cluster, "NODE1 will be fenced unless it returns")
    first.heal()
    cluster.wait_all_up()

    assert [] == devices.actions()


def test_every_level_is_tried_after_the_node_was_declared_down(cluster: Cluster, devices: Devices) -> None:
    first, second, _ = cluster.lab.nodes
    for name in ("board", "fallback"):
        devices.add(name, "Action=off")
        (devices.directory / f"{name}.broken").touch()
    first.mute()
    wait_for_status(cluster, "NODE1 could not be fenced")
    (devices.directory / "fallback.broken").unlink()
    eventually(lambda: "NODE1 was fenced" in cluster.command("events", on=second), "it is fenced", timeout_s=60)

    assert [["off", "fallback"]] == [action[:2] for action in devices.actions()]


def test_a_fabric_device_stays_off_until_the_node_unfences_itself(cluster: Cluster, devices: Devices) -> None:
    first = cluster.lab[1]
    devices.add("fabric")
    eventually(devices.actions, "the node registers with the new device")
    first.mute()
    eventually(lambda: devices.actions()[-1][0] == "off", "the node is cut off", timeout_s=60)
    (devices.directory / "fabric.broken").touch()
    first.heal()
    wait_for_status(cluster, "NODE1 could not be unfenced")
    assert "off" == devices.actions()[-1][0]
    (devices.directory / "fabric.broken").unlink()
    eventually(lambda: devices.actions()[-1][0] == "on", "the node is unfenced", timeout_s=60)

    assert {"node1"} == {node for action, _, node in devices.actions() if action == "on"}
