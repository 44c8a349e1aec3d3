"""Load balancing under network faults and maintenance: stalls, lost heartbeats, a small MTU, draining, renames."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

import pytest

from cluster_cli.lab import hiccups
from cluster_cli.lab.lab import NETWORK, Lab, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE
from tests.lab.nlb_farm import FARM, VIP, Farm, open_farm

pytestmark = [pytest.mark.suite("services"), pytest.mark.safety]

HOSTS: Final = ("NODE1", "NODE2", "NODE3")
DROP_HEARTBEATS: Final = (
    "add table bridge lossy; add chain bridge lossy pass { type filter hook forward priority 0; };"
    " add rule bridge lossy pass ether type 0x886f drop"
)
DROP_CLIENTS: Final = f"add rule bridge lossy pass ip daddr {VIP} drop"
CLIENTS: Final = 60
LIST_FILTERS: Final = (
    "import socket; from clussvc.system.packet_filter.hook import attached_filters;"
    " print(attached_filters(socket.if_nametoindex('eth0')))"
)
COUNT_ANSWERS: Final = f"""
import json, select, socket, sys
clients = [socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in range(30)]
answers = {{client: [] for client in clients}}
for client in clients:
    client.sendto(b"?", ("{VIP}", 80))
while ready := select.select(clients, [], [], 0.5 if all(answers.values()) else float(sys.argv[1]))[0]:
    for client in ready:
        answers[client].append(client.recv(64).decode())
print(json.dumps(list(answers.values())))
"""


@pytest.fixture(scope="module")
def formed(directory: Path) -> Iterator[Farm]:
    with Lab(directory=directory, nodes=3) as lab:
        farm = open_farm(ConsistentCluster(lab), LONG_LEASE, HOSTS, needs_quorum=True)
        farm.nlb("rule", FARM, "add", "All 80 UDP Multiple None")
        yield farm


@pytest.fixture
def farm(formed: Farm) -> Farm:
    formed.wait_converged(*HOSTS)
    return formed


def datagram_answers(farm: Farm, timeout_s: float) -> list[list[str]]:
    """Return the hosts that answered each of 30 datagrams. ``timeout_s`` limits the wait for a missing answer."""
    args = farm.lab.enter_client(sys.executable, "-c", COUNT_ANSWERS, str(timeout_s))
    answers: list[list[str]] = json.loads(subprocess.run(args, capture_output=True, check=True, timeout=30).stdout)
    return answers


def set_mtu(farm: Farm, mtu: int) -> None:
    for node in farm.lab.nodes:
        farm.lab.node_ip(node, f"link set eth0 mtu {mtu}")
    farm.lab.switch_ip(*(f"link set {node.port} mtu {mtu}" for node in farm.lab.nodes))


@pytest.mark.skipif(shutil.which("nft") is None, reason="nft is missing; see script/setup-system --tests")
def test_one_host_serves_while_the_switch_drops_heartbeats(farm: Farm) -> None:
    """No datagram is ever answered twice. The fault is recorded as an event, and the serving host diagnoses it."""

    def served_by(timeout_s: float = 0.5) -> set[str]:
        answers = datagram_answers(farm, timeout_s)
        assert all(len(each) <= 1 for each in answers), answers
        return {each[0] if each else "nobody" for each in answers}

    farm.lab.on_switch("nft", DROP_HEARTBEATS)
    try:
        for _ in range(40):
            if len(hosts := served_by()) == 1 and hosts != {"nobody"}:
                break
        (server,) = hosts
        assert {server} == served_by(timeout_s=10) == set(farm.answers(60))
        # Until a client arrives, a host reports that it may be isolated. Rewording its warning is not a new event.
        eventually(lambda: "takes no traffic: " in farm.cluster.command("events"), "the event is recorded")
        eventually(lambda: "heartbeats between it" in farm.cluster.command("explain", FARM), "the cause is shown")
        assert "EtherType 0x886F" in farm.nlb_output("diagnose", on=farm.lab.named(server))
    finally:
        farm.lab.on_switch("nft", "delete table bridge lossy")
    farm.wait_converged(*HOSTS)
    assert set(HOSTS) == set(farm.answers())
    # The hosts clear their warnings through the log, after they have converged.
    eventually(lambda: "No problems were found" in farm.nlb_output("diagnose", on=farm.lab[1]), "the farm is healthy")
    eventually(lambda: "no longer reports" in farm.cluster.command("events"), "the warning is cleared")


@pytest.fixture(scope="module")
def sticky(formed: Farm) -> Farm:
    """The farm with Single affinity, and with a map that differs from the one that new hosts would compute."""
    formed.nlb("rule", FARM, "set", "All 80 TCP Multiple Single", "/resource:Web")
    formed.wait_converged(*HOSTS)
    formed.cluster.command("group", FARM, "/offline", "/node:NODE2", "/wait:60")
    formed.cluster.command("group", FARM, "/online", "/wait:60")
    return formed


def has_left(farm: Farm, node) -> bool:
    (own,) = (host for host in farm.status(node)["hosts"] if host["here"])
    return (own["state"], own["members"]) == ("converging", [])


def stall_segment(farm: Farm) -> None:
    """Drop heartbeats and client traffic until all hosts have left. The nodes keep their leases."""
    farm.lab.on_switch("nft", f"{DROP_HEARTBEATS}; {DROP_CLIENTS}")
    try:
        eventually(lambda: all(has_left(farm, node) for node in farm.lab.nodes), "all leave")
    finally:
        farm.lab.on_switch("nft", "delete table bridge lossy")


def stall_network(farm: Farm) -> None:
    """Forward nothing for longer than the lease and the lifetime of the virtual addresses."""
    with hiccups.stalled_network(farm.lab):
        eventually(lambda: all(VIP not in node.run("ip", "address").stdout for node in farm.lab.nodes), "all freeze")


@pytest.mark.skipif(shutil.which("nft") is None, reason="nft is missing; see script/setup-system --tests")
@pytest.mark.parametrize("stall", [stall_segment, stall_network])
def test_clients_keep_their_hosts_and_connections_through_a_stall(sticky: Farm, stall: Callable[[Farm], None]) -> None:
    farm = sticky
    farm.wait_converged(*HOSTS)
    eventually(lambda: set(farm.answers(CLIENTS)) == set(HOSTS), "all hosts serve")
    processes, before = [farm.host_process(node) for node in farm.lab.nodes], farm.clients("connect", CLIENTS)

    with farm.idle_connections(CLIENTS) as answers:
        stall(farm)
        farm.wait_converged(*HOSTS)

    assert before == answers
    assert before == farm.clients("connect", CLIENTS)
    assert processes == [farm.host_process(node) for node in farm.lab.nodes]


def test_a_stalled_host_process_is_replaced_although_its_node_is_up(farm: Farm) -> None:
    """The stalled process cannot answer the others' claim, and its filter has stopped by then."""
    stalled = farm.host_process(farm.lab[1])
    os.kill(stalled, signal.SIGSTOP)
    try:
        farm.wait_converged("NODE2", "NODE3")
        assert {"NODE2", "NODE3"} == set(farm.answers(60))
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(stalled, signal.SIGCONT)


def test_hosts_work_with_an_mtu_of_1280(farm: Farm) -> None:
    """The MTU is lowered on running hosts, and a host starts with it. A lower MTU is reported as the cause of a
    failure.
    """
    processes = [farm.host_process(node) for node in farm.lab.nodes]
    set_mtu(farm, 1280)
    try:
        farm.cluster.command("group", FARM, "/offline", "/node:NODE2", "/wait:60")
        farm.wait_converged("NODE1", "NODE3")
        farm.lab.node_ip(farm.lab[2], "link set eth0 mtu 1279")
        assert "The MTU of eth0 is 1279" in farm.lab[1].cluster("group", FARM, "/online", "/wait:60").stdout
        eventually(
            lambda: "The MTU of eth0 is 1279" in farm.nlb_output("diagnose", on=farm.lab[1]),
            "diagnose reports the cause",
        )
        farm.lab.node_ip(farm.lab[2], "link set eth0 mtu 1280")
        farm.cluster.command("group", FARM, "/online")
        farm.wait_converged(*HOSTS)
        assert set(HOSTS) == set(farm.answers())
        assert processes[::2] == [farm.host_process(node) for node in farm.lab.nodes[::2]]
    finally:
        set_mtu(farm, 1500)


def test_an_instance_drains_before_its_server_stops(farm: Farm) -> None:
    """The drain comes first even without a dependency between the two resources."""
    farm.cluster.command("res", FARM, "/priv", "DrainSeconds=60")
    downloads = farm.drip(30, 40)
    farm.cluster.command("group", FARM, "/offline", "/node:NODE2", "/wait:60")
    assert set(HOSTS) == set(downloads.complete())
    farm.cluster.command("group", FARM, "/online", "/wait:60")


def test_draining_a_node_drains_its_host_until_it_is_resumed(farm: Farm) -> None:
    farm.cluster.command("res", FARM, "/priv", "DrainSeconds=60")
    downloads = farm.drip(30, 40)
    farm.cluster.command("node", "NODE3", "/drain", "/wait:60")
    assert {"NODE1", "NODE2"} == set(farm.answers(60))
    assert set(HOSTS) == set(downloads.complete())
    farm.cluster.command("node", "NODE3", "/resume")
    farm.wait_converged(*HOSTS)
    eventually(lambda: set(farm.answers()) == set(HOSTS), "NODE3 serves again")


def test_a_rule_follows_its_renamed_resource_which_cannot_be_deleted(farm: Farm) -> None:
    farm.nlb("rule", FARM, "set", "All 80 TCP Multiple None", "/resource:Web")
    farm.cluster.command("res", "Web", "/rename:Site")
    assert "resource=Site" in farm.cluster.command("res", FARM, "/priv")
    assert set(HOSTS) == set(farm.answers())
    refused = farm.lab[1].cluster("res", "Site", "/delete")
    assert refused.returncode != 0
    assert "'All 80-80 TCP' of 'FARM'" in refused.stderr
    assert set(HOSTS) == set(farm.answers())


def test_applying_an_export_keeps_the_desired_host_states(farm: Farm, tmp_path: Path) -> None:
    farm.nlb("stop", f"{VIP}:NODE3")
    saved = tmp_path / "cluster.yaml"
    saved.write_text(farm.cluster.command("/export"))
    farm.nlb("start", f"{VIP}:NODE3")
    farm.nlb("stop", f"{VIP}:NODE2")
    assert "Nothing needs to be changed" in farm.lab[1].cluster(f"/apply:{saved}", "/yes").stdout
    assert "HostStates" not in saved.read_text()
    farm.wait_converged("NODE1", "NODE3")
    farm.nlb("start", f"{VIP}:NODE2")


def test_a_removed_failover_address_is_restored_without_a_restart(farm: Farm) -> None:
    """The dependent program keeps running, and the removal is recorded as an event."""
    address, command, owner = f"{NETWORK}.220", farm.cluster.command, farm.lab[2]
    command("group", "DB", "/create")
    command("res", "IP", "/create", "/group:DB", "/type:IP Address", "/priv", f"Address={address}", "SubnetMask=24")
    command("res", "App", "/create", "/group:DB", "/type:Generic Application", "/priv", "CommandLine=sleep 1000")
    command("res", "App", "/adddep:IP")
    command("group", "DB", f"/online:{owner.name}", "/wait:60")
    program = owner.run("pgrep", "-x", "sleep").stdout

    farm.lab.node_ip(owner, f"address delete {address}/24 dev eth0")

    eventually(lambda: f"{address} was removed from eth0" in command("events"), "the event is recorded")
    assert {owner.name} == set(farm.clients("connect", 5, 0, address=address))
    assert program and program == owner.run("pgrep", "-x", "sleep").stdout


def test_deleting_the_farm_needs_a_confirmation_and_leaves_nothing(farm: Farm) -> None:
    """This ends the module's farm, so it is the last test. Open downloads complete first."""
    farm.cluster.command("res", FARM, "/priv", "DrainSeconds=60")
    refused = farm.run("delete", FARM, "/all")
    assert refused.returncode == 1223 & 0xFF, refused
    assert "is serving clients on NODE1, NODE2, NODE3" in refused.stderr
    assert set(HOSTS) == set(farm.answers(60))

    downloads = farm.drip(30, 40)
    assert "The group FARM was deleted" in farm.nlb("delete", FARM, "/all", "/yes")
    assert set(HOSTS) == set(downloads.complete())
    assert FARM not in farm.cluster.command("group") + farm.cluster.command("res")
    assert "There is no load-balanced cluster" in farm.nlb("health")
    for node in farm.lab.nodes:
        shown = node.run("ip", "address").stdout
        assert "eth0" in shown and VIP not in shown, shown
        assert "[]" == node.run(sys.executable, "-c", LIST_FILTERS).stdout.strip()
