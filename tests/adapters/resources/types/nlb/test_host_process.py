"""The NLB host process with a neighbour on a virtual cable: facts, refusals, traffic and cleanup."""

from __future__ import annotations

import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.ids import HostId, ResourceId
from clussvc.nlb.config.parameters import ClusterParameters, InterfaceAddress
from clussvc.nlb.mac import OperationMode
from clussvc.nlb.protocol.heartbeat import MembershipHeartbeat, encode, frame
from clussvc.resources.types.nlb.host.control_socket import HostConnection
from clussvc.resources.types.nlb.nic import interface as nic
from clussvc.resources.types.nlb.nic import sysctl
from clussvc.system.net.rtnetlink import links
from tests.adapters.resources.types.nlb.cable import THERE_MAC, Cable, SnoopingCable, TapCable
from tests.adapters.resources.types.nlb.conftest import HAS_TC_HOOK
from tests.waiting import wait_until

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.skipif(
        os.geteuid() != 0 or shutil.which("ip") is None, reason="network namespaces need root and the ip command"
    ),
]

RESOURCE = ResourceId("farm")
KEY = "ab" * 32
PRIVATE = {
    "ClusterIPAddress": "192.0.2.10",
    "ClusterNetworkMask": "255.255.255.0",
    "HostParameters": ["NODE1 priority=1", "NODE2 priority=2"],
    "PortRules": ["All 80 TCP Multiple None"],
    "AliveMsgPeriod": 20,
    # A host that stalls for this many periods drops its map, so they must outlast the stalls of a busy machine.
    "AliveMsgTolerance": 100,
}


def facts(**private: Any) -> dict[str, Any]:
    return {
        "ask": "facts",
        "node": "NODE1",
        "private": PRIVATE | private,
        "up": ["NODE1"],
        "online": [],
        "key": KEY,
        "seed": "cd" * 32,
        "team": None,
    }


def prepare(
    cable: Cable,
    directory: Path,
    mode: str = "unicast",
    *,
    igmp_version: int = 2,
    interface: str = "eth0",
) -> None:
    """Apply the kernel settings that the resource type applies before it starts the process."""
    address = InterfaceAddress(address=IPv4Address("192.0.2.10"), prefix=24)
    cluster = ClusterParameters(address=address, mode=OperationMode(mode), igmp_version=igmp_version)

    def hold() -> None:
        link = nic.find_link(interface, address.address)
        sysctl.acquire_settings(directory, interface, sysctl.settings_for(link, links(), cluster))

    cable.here.call(hold)


class Process:
    """A host process at one end of the cable."""

    def __init__(self, cable: Cable, directory: Path, interface: str = "eth0", resource: ResourceId = RESOURCE) -> None:
        self.cable, self.directory, self.resource = cable, directory, resource
        (directory / "monitor").mkdir(exist_ok=True)
        self.log = (directory / f"log-{resource}").open("wb")
        self.popen: subprocess.Popen[bytes] = cable.here.call(
            subprocess.Popen,
            [
                sys.executable,
                "-m",
                "clussvc.resources.types.nlb.host.main",
                "--resource",
                resource,
                "--interface",
                interface,
            ],
            env={**os.environ, "CLUSSVC_RUN": str(directory / "monitor")},
            stdout=self.log,
            stderr=self.log,
            start_new_session=True,  # As under a monitor. Otherwise other tests' services starve it of CPU.
        )
        wait_until(self.listens, "the process does not listen")

    def listens(self) -> bool:
        try:
            HostConnection(self.directory, self.resource).close()
        except ClusterError:
            return False
        return True

    def ask(self, **request: Any) -> dict[str, Any]:
        connection = HostConnection(self.directory, self.resource)
        try:
            return connection.request(request)
        finally:
            connection.close()

    def send(self, request: dict[str, Any]) -> dict[str, Any]:
        return self.ask(**request)

    def end(self) -> None:
        self.popen.kill()
        self.popen.wait()
        self.log.close()


@pytest.fixture
def cable() -> Iterator[Cable]:
    with Cable() as made:
        yield made


@pytest.fixture
def process(cable: Cable, tmp_path: Path) -> Iterator[Process]:
    made = Process(cable, tmp_path)
    yield made
    made.end()


def test_host_takes_no_traffic_before_it_has_facts(process: Process) -> None:
    """It reports what it is waiting for, and refuses requests that need a host."""
    health = process.ask(ask="health")

    assert not health["ready"]
    assert "has not sent" in health["waits_for"]
    assert "has not sent" in process.ask(ask="status")["refused"]
    assert not process.cable.filter_modes()


REFUSED = (
    (facts() | {"node": "NODE9"}, "NODE9 is not named in HostParameters"),
    (facts(PortRules=["All 80 TCP Multiple", "All 70-90 TCP Single"]), "overlap"),
    (facts(ClusterIPAddress="nonsense"), "nonsense"),
    (facts(BucketCount=61), "BucketCount"),
)


def test_invalid_facts_are_refused_until_valid_ones_arrive(process: Process) -> None:
    for sent, expected in REFUSED:
        assert expected in process.send(sent)["refused"]
        assert expected in process.ask(ask="health")["waits_for"]
    assert process.send(facts()) == {"ok": True}
    wait_until(lambda: process.ask(ask="health")["ready"], "the host is not ready")


def test_malformed_requests_are_refused(process: Process, tmp_path: Path) -> None:
    for line in (b"nonsense\n", b"[]\n", b'{"ask": "everything"}\n', b"\xff\xfe\n", b'{"ask": ["facts"]}\n'):
        connection = HostConnection(tmp_path, RESOURCE)
        connection._socket.sendall(line)
        assert "refused" in json.loads(connection._socket.recv(1000))
        connection.close()
    assert process.send(facts()) == {"ok": True}


def test_single_host_converges_and_refuses_bad_input(process: Process) -> None:
    """It becomes the default host, answers queries, counts forged and malformed frames, and keeps its mode."""
    process.send(facts())
    wait_until(lambda: process.ask(ask="status")["hosts"][0]["state"] == "default", "it does not converge")

    explained = process.ask(ask="explain", protocol="tcp", client="192.0.2.2:4000", server="192.0.2.10:80", flags="syn")
    assert (explained["verdict"], explained["host"]) == ("accept", 1)
    for protocol in ("udp", "icmp", "gre", "ipsec"):
        answer = process.ask(ask="explain", protocol=protocol, client="192.0.2.2:1", server="192.0.2.10:80", flags="")
        assert answer["verdict"] == "accept"
    wrong = process.ask(ask="explain", protocol="tcp", client="192.0.2.2", server="192.0.2.10:80", flags="")
    assert "needs a port" in wrong["refused"]
    assert process.ask(ask="connections") == {"count": 0, "connections": []}

    forged = encode(
        MembershipHeartbeat(host=HostId(2), cluster=IPv4Address("192.0.2.10").packed, boot=1, seq=1), b"x" * 32
    )
    wire = process.cable.there.call(socket.socket, socket.AF_PACKET, socket.SOCK_RAW, 0)
    wire.bind(("eth0", 0))
    source = bytes.fromhex(THERE_MAC.replace(":", ""))
    for payload in (forged, forged[:1000], forged[:100]):
        wire.send(frame(b"\xff" * 6, source, payload))
    wire.close()
    wait_until(lambda: sum(process.ask(ask="status")["refused_frames"].values()) >= 3, "they are not counted")
    assert [1] == [host["id"] for host in process.ask(ask="status")["hosts"]]

    assert "next brought online" in process.send(facts(OperationMode="multicast"))["refused"]
    health = process.ask(ask="health")
    assert "next brought online" in health["parameters_trouble"]
    # The host continues unchanged, which is not a failure.
    assert (True, "") == (health["ready"], health["trouble"])
    assert process.send(facts()) == {"ok": True}
    notes = process.ask(ask="notes", after=0)["notes"]
    assert 5 == notes[0]["id"]
    assert [] == process.ask(ask="notes", after=notes[-1]["number"])["notes"]


def test_addresses_and_rules_can_change_while_running(process: Process) -> None:
    """A rule and its address may be removed in one change, even while hosts still filter by the previous rules."""
    more = [f"192.0.2.{number}/24" for number in range(100, 163)]
    process.send(facts(VirtualIPAddresses=more, PortRules=["192.0.2.162 80 TCP Multiple", "All 80 TCP Multiple"]))
    wait_until(lambda: process.ask(ask="status")["hosts"][0]["state"] == "default", "it does not converge")
    for private in (
        facts(),
        facts(VirtualIPAddresses=more[:1], PortRules=["192.0.2.100 80 TCP Multiple"], BucketCount=960),
        facts(VirtualIPAddresses=more, PortRules=[f"192.0.2.{number} 80 TCP Single" for number in range(100, 132)]),
        facts(),
    ):
        assert {"ok": True} == process.send(private)
        wait_until(lambda: process.ask(ask="status")["hosts"][0]["state"] == "default", "it does not converge")
        rules = process.ask(ask="status")["rules"]
        assert len(private["private"]["PortRules"]) == len(rules)
    assert process.popen.poll() is None


def test_possibly_isolated_host_waits_for_client_traffic(process: Process) -> None:
    """Another host is online but sends no heartbeats. This host takes no traffic until a client frame arrives."""

    def has_state(state: str) -> bool:
        for claim in process.ask(ask="outbox")["claims"]:
            process.ask(ask="verdict", verdict="granted", **claim["receipt"])
        return process.ask(ask="status")["hosts"][0]["state"] == state

    def has_left() -> bool:
        return process.ask(ask="status")["hosts"][0]["members"] == []

    both = {"up": ["NODE1", "NODE2"], "sharing": ["NODE1", "NODE2"]}
    process.send(facts() | both)
    wait_until(lambda: has_state("converging") and has_left(), "it founds a cluster")
    assert "no heartbeats from host 2, which should be online" in process.ask(ask="status")["hosts"][0]["because"]
    server = process.cable.here.call(socket.create_server, ("192.0.2.10", 80))
    with ThreadPoolExecutor(1) as pool:
        connecting = pool.submit(process.cable.there.call, socket.create_connection, ("192.0.2.10", 80), 15)
        wait_until(lambda: has_state("default"), "it ignores the client")
        client = connecting.result()
    for each in (client, server):
        each.close()

    # A host that an administrator has stopped is not expected.
    process.send(facts(HostStates=["NODE1 stop"]) | both)
    wait_until(lambda: has_state("stopped"), "it does not stop")
    process.send(facts(HostStates=["NODE2 stop"]) | both)
    wait_until(lambda: has_state("default"), "it waits for a stopped host")


def test_desired_states_in_the_facts_are_applied(process: Process) -> None:
    process.send(facts())
    for command, state in (("stop", "stopped"), ("start", "default"), ("suspend", "suspended"), ("start", "default")):
        process.send(facts(HostStates=[f"NODE1 {command}"]))
        wait_until(
            lambda state=state: process.ask(ask="status")["hosts"][0]["state"] == state, f"{command}: not {state}"
        )  # type: ignore[misc]
    process.send(facts(HostStates=['NODE1 disable "All 80-80 TCP"']))
    assert process.ask(ask="status")["rules"][0]["state"] == "disabled"
    process.send(facts(PortRules=["All 80 TCP Multiple None resource=Web"]))
    rule = process.ask(ask="status")["rules"][0]
    assert rule["state"] == "draining"
    assert "'Web'" in rule["because"]


def test_a_rule_follows_the_probe_of_its_server(process: Process) -> None:
    """The rule is drained until the server answers, and again when the server dies or returns an error."""
    probed = facts(PortRules=["All 80 TCP Multiple None probe=http:/health interval=100 fall=2"])

    def rule() -> dict[str, Any]:
        found: dict[str, Any] = process.ask(ask="status")["rules"][0]
        return found

    process.send(probed)
    wait_until(lambda: process.ask(ask="status")["hosts"][0]["state"] == "default", "it does not converge")
    wait_until(lambda: "the connection is refused" in rule()["because"], "the probe does not fail")
    assert ("draining", 0) == (rule()["state"], rule()["weight"])
    (finding,) = process.ask(ask="status")["findings"]
    assert "'All 80-80 TCP': the probe http:/health of port 80 fails on NODE1 (the connection is refused)" in finding

    health = process.directory / "health"
    health.touch()
    server = process.cable.here.call(
        subprocess.Popen,
        [sys.executable, "-m", "http.server", "80", "--bind", "192.0.2.10", "--directory", str(process.directory)],
        stderr=subprocess.DEVNULL,
    )
    try:
        wait_until(lambda: rule()["state"] == "enabled", "the server is not found")
        assert [] == process.ask(ask="status")["findings"]
        health.unlink()
        wait_until(lambda: rule()["state"] == "draining", "an error is taken for an answer")
        assert "the status is 404" in rule()["because"]
        # A served rule stays served while its new probe runs for the first time.
        health.touch()
        wait_until(lambda: rule()["state"] == "enabled", "the server is not found again")
        process.send(facts(PortRules=["All 80 TCP Multiple None probe=tcp interval=100"]))
        assert "enabled" == rule()["state"]
    finally:
        server.kill()
        server.wait()
    wait_until(lambda: rule()["state"] == "draining", "a dead server is not noticed")
    sent = [note["text"] for note in process.ask(ask="notes", after=0)["notes"] if "probe" in note["text"]]
    assert [
        "Port rule 'All 80-80 TCP' is served again: its probe succeeds.",
        "Port rule 'All 80-80 TCP' takes no new clients here: its probe fails (the status is 404).",
        "Port rule 'All 80-80 TCP' is served again: its probe succeeds.",
        "Port rule 'All 80-80 TCP' takes no new clients here: its probe fails (the connection is refused).",
    ] == sent
    process.send(facts())
    assert "enabled" == rule()["state"]


def test_host_drains_before_going_offline_if_drain_seconds_is_set(process: Process) -> None:
    """Facts that arrive meanwhile do not start it again."""
    process.send(facts())
    wait_until(lambda: process.ask(ask="health")["ready"], "the host is not ready")
    assert process.ask(ask="drain")["limit_s"] == 0
    assert process.ask(ask="status")["hosts"][0]["state"] == "default"
    process.send(facts(DrainSeconds=30))
    assert process.ask(ask="drain")["limit_s"] == 30
    process.send(facts(DrainSeconds=30, HostStates=["NODE1 start"]))
    wait_until(lambda: process.ask(ask="health")["drained"], "the host does not drain")
    assert process.ask(ask="status")["hosts"][0]["state"] == "stopped"


def test_only_a_planned_stop_drains_if_drain_seconds_is_not_set(process: Process) -> None:
    process.send(facts())
    assert 0 == process.ask(ask="drain", planned=True)["limit_s"]
    process.send(facts() | {"drains": True})
    assert 0 == process.ask(ask="drain", planned=False)["limit_s"]
    assert 5 == process.ask(ask="drain", planned=True)["limit_s"]


def test_connections_stay_tracked_through_a_suspension_but_not_through_a_stop(process: Process) -> None:
    """The filter would otherwise drop their packets in every bucket that another host has used meanwhile."""
    process.send(facts())
    wait_until(lambda: process.ask(ask="health")["ready"], "it does not converge")
    with (
        process.cable.here.call(socket.create_server, ("192.0.2.10", 80)),
        process.cable.there.call(socket.create_connection, ("192.0.2.10", 80), 30) as client,
    ):
        port = str(client.getsockname()[1])

        assert {"ok": True} == process.ask(ask="suspend")
        assert port in str(process.ask(ask="connections"))
        process.send(facts(HostStates=["NODE1 stop"]))
        assert port not in str(process.ask(ask="connections"))


def test_a_second_cluster_on_an_interface_fails_at_once(process: Process, tmp_path: Path) -> None:
    process.send(facts())
    second = Process(process.cable, tmp_path, resource=ResourceId("second"))
    try:
        refused = second.send(facts(ClusterIPAddress="192.0.2.20"))["refused"]

        assert "Another NLB cluster already uses eth0" in refused and "VirtualIPAddresses" in refused
        assert refused == second.ask(ask="health")["failed"]
    finally:
        second.end()


def test_drain_waits_for_an_open_connection(process: Process) -> None:
    """The neighbour opens a real connection through the filter just before the drain starts."""
    process.send(facts(DrainSeconds=30))
    wait_until(lambda: process.ask(ask="status")["hosts"][0]["state"] == "default", "it does not converge")
    server = process.cable.here.call(socket.create_server, ("192.0.2.10", 80))
    client = process.cable.there.call(socket.create_connection, ("192.0.2.10", 80), 10)
    accepted, _ = server.accept()
    accepted.settimeout(30)
    process.send(facts(DrainSeconds=30, HostStates=["NODE1 drainstop"]))
    client.sendall(b"still here")
    assert accepted.recv(100) == b"still here"
    begun_s = time.monotonic()
    while time.monotonic() < begun_s + 0.5:
        assert not process.ask(ask="health")["drained"]
        time.sleep(0.1)
    # The time of the drainstop counts when the resource goes offline.
    assert process.ask(ask="drain")["spent_s"] >= 0.5
    client.sendall(b"and here")
    assert accepted.recv(100) == b"and here"
    # The server exits. The client is idle, and does not notice.
    accepted.close()
    server.close()
    wait_until(lambda: process.ask(ask="health")["drained"], "the host is not drained when the connection has ended")
    client.close()


def test_drain_does_not_wait_for_the_timeout_of_closed_connections(process: Process) -> None:
    process.send(facts(DrainSeconds=30, TCPConnectionTimeout=3600))
    wait_until(lambda: process.ask(ask="status")["hosts"][0]["state"] == "default", "it does not converge")
    with process.cable.here.call(socket.create_server, ("192.0.2.10", 80)) as server:
        process.cable.there.call(socket.create_connection, ("192.0.2.10", 80), 10).close()
        server.accept()[0].close()
        assert "closing" in str(process.ask(ask="connections"))

        process.ask(ask="drain")

        wait_until(lambda: process.ask(ask="health")["drained"], "the closed connection still counts", limit_s=4)


def test_the_state_of_its_group_closes_the_rules_of_a_host(process: Process) -> None:
    """A rule with its own check ignores readiness."""
    rules = ["All 80 TCP Multiple", "All 81 TCP Multiple resource=Web"]

    def reasons(**state: Any) -> list[str]:
        process.send(facts(PortRules=rules) | {"online": ["Web"]} | state)
        return [rule["because"] for rule in process.ask(ask="status")["rules"]]

    assert ["Not ready.", ""] == reasons(unready="Not ready.")
    assert ["", ""] == reasons()


@pytest.mark.skipif(not Path("/dev/net/tun").exists(), reason="adapters of which a test is the cable need /dev/net/tun")
@pytest.mark.parametrize(("mode", "filter_mode"), [("unicast", "native"), ("multicast", "native"), ("unicast", "auto")])
def test_native_mode_serves_real_connections(mode: str, filter_mode: str, tmp_path: Path) -> None:
    with TapCable() as cable:
        # The kernel must not answer for the virtual address with the interface's own MAC address.
        prepare(cable, tmp_path, mode)
        process = Process(cable, tmp_path)
        try:
            assert process.send(facts(FilterMode=filter_mode, OperationMode=mode)) == {"ok": True}
            wait_until(lambda: process.ask(ask="status")["hosts"][0]["state"] == "default", "it does not converge")
            assert " xdp " in cable.ip("link", "show", "eth0")
            server = cable.here.call(socket.create_server, ("192.0.2.10", 80))
            client = cable.there.call(socket.create_connection, ("192.0.2.10", 80), 10)
            accepted, _ = server.accept()
            client.sendall(b"through the driver")
            assert b"through the driver" == accepted.recv(100)
            for each in (client, accepted, server):
                each.close()
            link_address = {"unicast": "02:bf:c0:00:02:0a", "multicast": "03:bf:c0:00:02:0a"}[mode]
            assert link_address in cable.ip("neighbour", "show", "192.0.2.10", on=cable.there)
            packets = process.ask(ask="status")["packets"]
            assert packets["by_reason"]["bucket-owner"] >= 1
            assert packets["by_rule"]["All 80-80 TCP"]["accepted"] >= 3
            assert "FilterMode" in process.send(facts(FilterMode="generic", OperationMode=mode))["refused"]
        finally:
            process.end()


@pytest.mark.skipif(shutil.which("tshark") is None, reason="tshark is missing; see script/setup-system --tests")
@pytest.mark.parametrize(("version", "asked_in", "kind"), [(1, 2, "0x12"), (2, 2, "0x16"), (3, 3, "0x22")])
def test_host_joins_its_group_in_every_igmp_version(version: int, asked_in: int, kind: str, tmp_path: Path) -> None:
    """The switch learns the membership, and tshark sees a report of that version."""
    with SnoopingCable(asked_in) as cable:
        prepare(cable, tmp_path, "igmp", igmp_version=version)
        process = Process(cable, tmp_path)
        try:
            process.send(facts(OperationMode="igmp", IGMPVersion=version))
            wait_until(lambda: ["port"] == cable.members("239.255.2.10"), "the switch does not learn the member")
            captured = cable.here.call(
                subprocess.run,
                [
                    *("tshark", "-i", "eth0", "-f", "igmp and src host 192.0.2.1", "-c", "1", "-a", "duration:15"),
                    *("-T", "fields", "-e", "igmp.version", "-e", "igmp.type", "-e", "igmp.maddr"),
                ],
                capture_output=True,
                text=True,
                timeout=60,
            )
            assert [str(version), kind, "239.255.2.10"] == captured.stdout.split(), captured.stderr
        finally:
            process.end()


def test_snooping_switch_forwards_solicitations_for_virtual_addresses(tmp_path: Path) -> None:
    with SnoopingCable() as cable:
        wait_until(lambda: ["port"] == cable.members("ff02::1:ff00:1"), "the switch does not listen")
        # The switch floods until its first query has been answered.
        wait_until(lambda: not cable.lets_through("ff02::1:ff00:99"), "the switch sends to all")
        process = Process(cable, tmp_path)
        try:
            process.send(facts(VirtualIPAddresses=["2001:db8::10/64"]))
            wait_until(lambda: cable.lets_through("ff02::1:ff00:10"), "the switch does not learn the member")
            assert ["port"] == cable.members("ff02::1:ff00:10")
        finally:
            process.end()


def test_interface_added_later_does_not_answer_for_the_cluster(tmp_path: Path) -> None:
    with SnoopingCable() as cable:
        prepare(cable, tmp_path)
        process = Process(cable, tmp_path)
        try:
            process.send(facts())
            cable.add_interface("eth1")
            wait_until(lambda: cable.who_answers("192.0.2.10") == {"02:bf:c0:00:02:0a"}, "another card answers")
        finally:
            process.end()


@pytest.mark.parametrize("mode", ["generic", "auto"])
def test_clusters_on_stacked_interfaces_come_online_in_any_order(mode: str, tmp_path: Path) -> None:
    """The kernel attaches no XDP program below another, so the upper host detaches briefly. Both then serve."""
    with Cable() as cable:
        cable.ip("link", "add", "above", "link", "eth0", "type", "macvlan", "mode", "bridge")
        cable.ip("address", "add", "192.0.2.21/24", "dev", "above")
        cable.ip("link", "set", "above", "up")
        prepare(cable, tmp_path, "multicast", interface="above")
        upper = Process(cable, tmp_path, "above", ResourceId("upper"))
        lower = Process(cable, tmp_path, "eth0", ResourceId("lower"))
        try:
            upper_facts = facts(ClusterIPAddress="192.0.2.20", OperationMode="multicast", FilterMode=mode)
            assert {"ok": True} == upper.send(upper_facts)
            prepare(cable, tmp_path)
            assert {"ok": True} == lower.send(facts(FilterMode=mode))
            for process, name, vip in ((upper, "above", "192.0.2.20"), (lower, "eth0", "192.0.2.10")):
                wait_until(lambda process=process: process.ask(ask="health")["ready"], "a host is not ready")
                assert cable.filter_modes(name)
                server = cable.here.call(socket.create_server, (vip, 80))
                client = cable.there.call(socket.create_connection, (vip, 80), 10)
                client.close()
                server.close()
                assert process.ask(ask="status")["packets"]["by_reason"]["bucket-owner"] >= 1
        finally:
            upper.end()
            lower.end()


def test_host_that_stepped_aside_reattaches_after_a_timeout(tmp_path: Path) -> None:
    """A request for an interface that is not below the host's own is refused."""
    with Cable() as cable:
        cable.ip("link", "add", "above", "link", "eth0", "type", "macvlan", "mode", "bridge")
        cable.ip("link", "set", "above", "up")
        process = Process(cable, tmp_path, "above")
        try:
            process.send(facts(OperationMode="multicast", FilterMode="generic"))
            below = cable.here.call(socket.if_nametoindex, "eth0")
            connection = HostConnection(tmp_path, RESOURCE)
            assert {"aside": False} == connection.request({"ask": "step_aside", "below": 1})
            assert {"aside": True} == connection.request({"ask": "step_aside", "below": below})
            assert "" == process.ask(ask="health")["trouble"]
            assert "xdp" not in cable.ip("link", "show", "above")
            wait_until(lambda: "xdp" in cable.ip("link", "show", "above"), "it stays aside")
            connection.close()
        finally:
            process.end()


def test_macvlan_interface_is_refused_in_unicast_mode(cable: Cable) -> None:
    """Except in passthru mode, it receives only unicast frames for its own MAC address."""
    for name, mode in (("shared", "bridge"), ("whole", "passthru")):
        cable.ip("link", "add", name, "link", "eth0", "type", "macvlan", "mode", mode)
        cable.ip("link", "set", name, "up")
        address = IPv4Address("192.0.2.10")
        assert name == cable.here.call(nic.find_link, name, address, OperationMode.MULTICAST).name
        if name == "whole":
            assert name == cable.here.call(nic.find_link, name, address, OperationMode.UNICAST).name
        else:
            with pytest.raises(ClusterError, match="OperationMode=multicast") as refused:
                cable.here.call(nic.find_link, name, address, OperationMode.UNICAST)
            assert "link-unfit" == refused.value.code
        cable.ip("link", "delete", name)


def test_native_mode_is_refused_on_veth(process: Process) -> None:
    """A veth pair accepts the filter but then loses the accepted frames. The resource fails with that cause."""
    refused = process.send(facts(FilterMode="native"))["refused"]

    assert "eth0 is a virtual Ethernet pair" in refused
    assert "FilterMode=generic" in process.ask(ask="health")["waits_for"]
    assert not process.cable.filter_modes()
    assert refused == process.ask(ask="health")["failed"]


@pytest.mark.skipif(not HAS_TC_HOOK, reason="the tc hook needs Linux 6.6")
def test_the_default_is_the_tc_hook(process: Process) -> None:
    assert process.send(facts()) == {"ok": True}
    assert ["tc"] == process.cable.filter_modes()


def test_generic_mode_works_on_veth(process: Process) -> None:
    assert process.send(facts(FilterMode="generic")) == {"ok": True}
    assert "xdpgeneric" in process.cable.ip("link", "show", "eth0")


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_nothing_is_left_behind(process: Process, number: signal.Signals) -> None:
    """The filter and memberships end with the process. The virtual address is removed at once, or expires."""
    process.send(facts())
    wait_until(lambda: process.ask(ask="health")["ready"], "the host is not ready")
    assert process.cable.filter_modes()
    assert "192.0.2.10/32" in process.cable.ip("address", "show", "dev", "lo")
    process.popen.send_signal(number)
    assert process.popen.wait(20) == (0 if number is signal.SIGTERM else -signal.SIGKILL)
    assert not process.cable.filter_modes()
    if number is signal.SIGTERM:
        assert "192.0.2.10" not in process.cable.ip("address", "show", "dev", "lo")
    wait_until(lambda: "192.0.2.10" not in process.cable.ip("address", "show", "dev", "lo"), "the address stays")
