"""Load balancing on four machines, with real frames, clients from thousands of addresses, and hosts that join and
leave.
"""

from __future__ import annotations

import os
import re
import shutil
import signal
import time
from collections.abc import Iterator
from functools import partial
from operator import itemgetter
from pathlib import Path
from typing import Final

import pytest

from clussvc.model.service_log.lines import stamp
from cluster_cli import nlb_main
from cluster_cli.lab.lab import NETWORK, Lab, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE
from tests.lab.cluster import can_act
from tests.lab.metrics import METRICS_PORT, metric
from tests.lab.nlb_farm import FARM, HOST_PROCESS, VIP, Farm, open_farm

GROUP: Final = "239.255.0.210"
"""The multicast group of the cluster address in igmp mode."""
VIP6: Final = "fd00:77::210"
DB_VIP: Final = f"{NETWORK}.220"
needs_tshark = pytest.mark.skipif(
    shutil.which("tshark") is None, reason="tshark is missing; see script/setup-system --tests"
)
HOSTS: Final = ("NODE1", "NODE2", "NODE3")
CLIENTS: Final = 900


@pytest.fixture(scope="module")
def formed(directory: Path) -> Iterator[Farm]:
    """Four nodes, of which three are hosts."""
    with Lab(directory=directory, nodes=4) as lab:
        farm = open_farm(ConsistentCluster(lab), LONG_LEASE, HOSTS)
        farm.cluster.command("/priv", f"MetricsPort={METRICS_PORT}")
        yield farm


@pytest.fixture
def farm(formed: Farm) -> Farm:
    """The farm with its three hosts converged, even if the previous test has failed while one was stopped."""
    if any(host["desired"] != "started" for host in formed.health(formed.lab[1])["hosts"]):
        formed.nlb("start", VIP)
    formed.wait_converged(*HOSTS)
    return formed


def test_clients_are_spread_evenly(farm: Farm) -> None:
    """Every client gets a response, and each host's share is within four standard deviations of a third. Every host
    counts the packets that it accepted and dropped.
    """
    answers = farm.answers(CLIENTS)

    assert set(HOSTS) == set(answers), answers
    assert all(abs(answers[name] - CLIENTS / 3) < 4 * (CLIENTS * (1 / 3) * (2 / 3)) ** 0.5 for name in HOSTS), answers
    for number, name in enumerate(HOSTS, 1):
        output = farm.nlb("queryport", "80", on=farm.lab[number])
        counted = re.search(r"^  Packets: Accepted=(\d+), Dropped=(\d+)$", output, re.MULTILINE)
        assert counted is not None, output
        assert int(counted[1]) > answers[name] and int(counted[2]) > CLIENTS - answers[name], output


def test_hosts_stay_converged_during_key_rotation(farm: Farm) -> None:
    """A host that starts afterwards, with only the new keys, converges with the others and hashes the same way."""
    downloads = farm.drip(30, 40)
    farm.cluster.command("/rotatekeys")
    assert set(HOSTS) == set(downloads.complete())
    farm.cluster.command("group", FARM, "/offline", "/node:NODE2", "/wait:60")
    farm.cluster.command("group", FARM, "/online", "/wait:60")
    farm.wait_converged(*HOSTS)
    eventually(lambda: set(HOSTS) == set(farm.answers()), "all clients are answered")


def test_every_line_of_an_nlb_exe_script_succeeds(farm: Farm, capsys: pytest.CaptureFixture[str]) -> None:
    """Each line of ``old_nlb_script.txt`` succeeds on NODE2 and prints the text after the bar."""
    wrong, rule = [], f"{VIP} 8080 TCP Multiple None"
    farm.nlb("rule", FARM, "add", rule)
    for node in farm.lab.nodes[:3]:
        shown = partial(farm.nlb_output, "queryport", f"{VIP}:8080", on=node)
        eventually(lambda shown=shown: "  Packets:" in shown(), "the host has the rule")
    farm.wait_converged(*HOSTS)
    for line in Path(__file__).with_name("old_nlb_script.txt").read_text().replace("VIP", VIP).splitlines():
        args, _, expected = line.partition(" | ")
        if args.startswith("queryport"):
            # It shows the state of the host process, which receives a change after the command has returned.
            farm.wait_applied("NODE2")
        code = nlb_main.execute(tuple(args.split()), json=False, socket_path=str(farm.lab[2].socket))
        output = "".join(capsys.readouterr())
        wrong += [f"{line}\n{output}"] if code or expected not in output else []
    farm.nlb("rule", FARM, "remove", f"{VIP} 8080-8080 TCP")
    assert not wrong, "\n".join(wrong)


def test_clients_are_spread_by_weight(farm: Farm) -> None:
    """A host with a fifth of the others' weight gets an eleventh of the clients. With weight 0 it gets none."""
    farm.nlb("weight", FARM, "NODE3", "80", "10")
    eventually(lambda: 0.03 < farm.answers(300)["NODE3"] / 300 < 0.17, "NODE3 has an eleventh")
    farm.nlb("weight", FARM, "NODE3", "80", "0")
    eventually(lambda: farm.answers()["NODE3"] == 0, "NODE3 gets no clients")
    farm.nlb("weight", FARM, "NODE3", "80", "equal")
    eventually(lambda: farm.answers()["NODE3"] > 30, "NODE3 has its share again")


def test_a_host_drains_for_maintenance(farm: Farm) -> None:
    """Its downloads continue while new clients go to other hosts. It then stops without having interrupted any."""
    downloads = farm.drip(30, 80)
    with farm.idle_connections(30):  # They keep the host draining even if the downloads end first.
        farm.nlb("drainstop", f"{VIP}:NODE2")
        eventually(lambda: set(farm.answers(60)) == {"NODE1", "NODE3"}, "new clients avoid NODE2")
        assert "draining" == farm.states(farm.lab[2])["NODE2"]
    assert set(HOSTS) == set(downloads.complete())
    eventually(lambda: farm.states(farm.lab[2])["NODE2"] == "stopped", "NODE2 stops when it has been drained")
    eventually(lambda: farm.states(farm.lab[1])["NODE2"] == "stopped", "others know that it has stopped")

    downloads = farm.drip(30, 40)
    farm.nlb("start", f"{VIP}:NODE2")
    farm.wait_converged(*HOSTS)
    # Established downloads survive a join.
    assert {"NODE1", "NODE3"} == set(downloads.complete())
    assert set(HOSTS) == set(farm.answers())


def test_drainstop_waits_for_the_last_connection(farm: Farm) -> None:
    """A wait that runs out leaves the host draining. One that succeeds leaves it stopped."""
    with farm.idle_connections(30) as answers:
        eventually(lambda: farm.health(farm.lab[1])["hosts"][1]["connections"], "NODE2 has counted connections")
        late = farm.run("drainstop", f"{VIP}:NODE2", "/wait:0")
        assert late.returncode == 997 & 0xFF, late
        assert re.search(r"is still draining, with [1-9]\d* open", late.stdout + late.stderr), late
    assert set(HOSTS) == set(answers)

    farm.nlb("start", f"{VIP}:NODE2")
    farm.wait_converged(*HOSTS)
    downloads = farm.drip(30, 40)
    assert "has no open connections and is stopped" in farm.nlb("drainstop", f"{VIP}:NODE2", "/wait:60", on=farm.lab[4])
    assert "stopped" == farm.states(farm.lab[2])["NODE2"]
    assert set(HOSTS) == set(downloads.complete())
    assert "is stopped" in farm.nlb("drainstop", f"{VIP}:NODE2", "/wait:60")
    farm.nlb("start", f"{VIP}:NODE2")


def test_stopped_hosts_show_in_the_health_the_history_and_the_metrics(farm: Farm) -> None:
    """NODE4, which answers the queries, is not a host."""
    asked = farm.lab[4]
    value = partial(metric, farm.lab, asked)
    eventually(lambda: farm.health(asked)["exit"] == 0, "the farm is healthy")
    assert [20, 20, 20] == [host["rules"][0]["buckets"] for host in farm.health(asked)["hosts"]]
    assert 1 == value("nlb_health", health="ok")
    assert 20 == metric(farm.lab, farm.lab[2], "nlb_buckets")
    assert 0 < metric(farm.lab, farm.lab[2], "nlb_packets_total", rule="All 80-80 TCP", verdict="accepted")
    since = stamp(time.time_ns() // 1_000_000)
    events = partial(farm.cluster.command, "events", f"/object:{FARM}", f"/since:{since}", on=asked)

    assert not farm.run("stop", f"{VIP}:NODE2", on=asked).stderr
    shown = farm.run("health", on=asked)
    assert shown.returncode == 1, shown
    assert "serves on 2 of 3 hosts" in shown.stdout and "nlb start FARM NODE2" in shown.stdout, shown
    assert (1, 0) == (value("nlb_health", health="degraded"), value("nlb_host_serving", node="NODE2"))
    assert "FARM takes no clients on NODE2" in farm.cluster.command("/health", on=asked)

    assert "Warning: FARM would accept no new clients" in farm.run("stop", VIP, on=asked).stderr
    assert ("failed", 2) == itemgetter("health", "exit")(farm.health(asked))
    assert (1, 0) == (value("nlb_health", health="failed"), value("nlb_rule_serving_hosts"))
    assert "FARM accepts no new clients" in farm.nlb_output("diagnose", FARM, on=asked)
    report = asked.cluster("/health")
    assert report.returncode == 13 and "FARM accepts no new clients" in report.stdout, report

    farm.nlb("start", VIP, on=asked)
    farm.wait_converged(*HOSTS)
    assert "ok" == farm.health(asked)["health"]
    history = events("/kind:nlb.health")
    assert re.search("(?s)WARN.*2 of 3 hosts.*ERR.*FARM accepts no new clients.*3 of 3 hosts", history), history


def test_going_offline_waits_for_open_connections(farm: Farm) -> None:
    """With DrainSeconds, the resource goes offline only after all downloads have completed."""
    farm.cluster.command("res", FARM, "/priv", "DrainSeconds=60")
    (pattern,) = farm.cluster.query("res", FARM, on=farm.lab[1])
    instance = next(one["name"] for one in pattern["instances"] if one["node"] == "NODE2")
    downloads = farm.drip(30, 40)
    farm.cluster.command("res", instance, "/offline", "/wait:60")
    assert "NODE2" not in farm.answers(60)
    assert set(HOSTS) == set(downloads.complete())
    farm.cluster.command("res", FARM, "/priv", "DrainSeconds=0")
    farm.cluster.command("res", instance, "/online", "/wait:30")


def test_a_rule_drains_on_a_host_where_its_resource_is_offline(farm: Farm) -> None:
    """A host whose server is offline gets no clients until the server is back."""
    farm.nlb("rule", FARM, "set", "All 80 TCP Multiple None", "/resource:Web")
    assert set(HOSTS) == set(farm.answers())
    (web,) = farm.cluster.query("res", "Web", on=farm.lab[1])
    instance = next(one["name"] for one in web["instances"] if one["node"] == "NODE2")
    farm.cluster.command("res", instance, "/offline", "/wait:30")
    eventually(lambda: set(farm.answers(60)) == {"NODE1", "NODE3"}, "clients avoid NODE2")
    output = farm.nlb("queryport", "80", on=farm.lab[2])
    assert "rule is draining" in output
    assert "not ready on this node" in output
    farm.cluster.command("res", instance, "/online", "/wait:30")
    eventually(lambda: set(farm.answers(60)) == set(HOSTS), "NODE2 has clients again")


def test_a_rule_drains_on_a_host_where_its_probe_fails(farm: Farm) -> None:
    """With a probe instead of a resource, the host checks its server itself. Clients are served during the
    first check.
    """
    farm.nlb("rule", FARM, "set", "All 80 TCP Multiple None interval=200", "/probe:tcp")
    assert set(HOSTS) == set(farm.answers())
    (web,) = farm.cluster.query("res", "Web", on=farm.lab[1])
    instance = next(one["name"] for one in web["instances"] if one["node"] == "NODE2")
    farm.cluster.command("res", instance, "/offline", "/wait:30")
    eventually(lambda: set(farm.answers(60)) == {"NODE1", "NODE3"}, "clients avoid NODE2")
    assert "Its probe fails on this node: the connection is refused." in farm.nlb("queryport", "80", on=farm.lab[2])
    eventually(lambda: metric(farm.lab, farm.lab[4], "nlb_probe_failing", node="NODE2") == 1, "other nodes know")
    assert "the connection is refused" in farm.nlb_output("diagnose", FARM, on=farm.lab[4])
    events = farm.cluster.command("events", f"/object:{FARM}", "/since:2m", "/limit:1000", on=farm.lab[4])
    assert re.search("WARN.*NODE2.*the connection is refused", events), events
    farm.cluster.command("res", instance, "/online", "/wait:30")
    eventually(lambda: set(farm.answers(60)) == set(HOSTS), "NODE2 has clients again")
    eventually(lambda: farm.health(farm.lab[4])["health"] == "ok", "the warning is cleared")
    farm.nlb("rule", FARM, "set", "All 80 TCP Multiple None")


def test_a_killed_host_is_replaced_by_the_others(farm: Farm) -> None:
    """The other hosts take over its clients, and it converges again when it is brought back online."""
    farm.cluster.command("res", f"{FARM}", "/prop", "RestartAction=0")
    farm.cluster.wait_caught_up()
    os.kill(farm.host_process(farm.lab[3]), signal.SIGKILL)
    eventually(lambda: set(farm.answers(60)) == {"NODE1", "NODE2"}, "the other hosts serve all clients")
    farm.cluster.command("res", f"{FARM}", "/prop", "RestartAction=2")
    farm.cluster.command("group", FARM, "/online")
    farm.wait_converged(*HOSTS)


def test_a_host_with_a_frozen_service_takes_no_traffic_if_it_needs_quorum(farm: Farm) -> None:
    """A frozen service stops extending its monitor's lease, so the monitor suspends the host. The others
    take over.
    """
    farm.require_quorum("1")
    farm.lab[3].freeze_service()
    try:
        eventually(lambda: set(farm.answers(60)) == {"NODE1", "NODE2"}, "no client reaches NODE3")
        hosts = [one.pid for one in farm.lab[3].processes() if one.runs(HOST_PROCESS)]
        eventually(lambda: not any(map(can_act, hosts)), "the host is frozen")
        # The stopped filter drops all traffic. The address stays until its lifetime ends.
        show = ("ip", "address", "show", "dev", "lo")
        eventually(lambda: VIP not in farm.lab[3].run(*show).stdout, "the virtual address expires")
    finally:
        farm.lab[3].thaw()
    farm.wait_converged(*HOSTS)
    farm.require_quorum("auto")


def test_a_frozen_machine_stops_taking_traffic(farm: Farm) -> None:
    """Its kernel would keep accepting connections, but the lifetime of the virtual address expires."""
    farm.lab[3].freeze()
    try:
        eventually(lambda: set(farm.answers(60)) == {"NODE1", "NODE2"}, "no client reaches NODE3")
    finally:
        farm.lab[3].thaw()
    farm.wait_converged(*HOSTS)


def test_a_machine_dies_and_another_one_joins(farm: Farm) -> None:
    """The others take over the dead host's clients, and one command makes a fourth node a host."""
    farm.lab[3].crash()
    eventually(lambda: set(farm.answers(60)) == {"NODE1", "NODE2"}, "the other hosts serve all clients")
    farm.nlb("addhost", FARM, "NODE4")
    farm.wait_converged("NODE1", "NODE2", "NODE4")
    assert {"NODE1", "NODE2", "NODE4"} == set(farm.answers())
    farm.nlb("removehost", FARM, "NODE4")
    farm.restart(farm.lab[3])
    farm.wait_converged(*HOSTS)
    assert set(HOSTS) == set(farm.answers())


def test_failover_and_load_balanced_addresses_share_the_nodes(farm: Farm) -> None:
    """A failover address works beside the load-balanced one, and cannot be set to the same address."""
    farm.cluster.command("group", "DB", "/create")
    farm.cluster.command(
        *("res", "DB IP", "/create", "/group:DB", "/type:IP Address"),
        *("/priv", f"Address={DB_VIP}", "SubnetMask=255.255.255.0"),
    )
    farm.cluster.command("group", "DB", "/online:NODE1", "/wait:60")
    assert {"NODE1"} == set(farm.clients("connect", 20, 0, address=DB_VIP))
    farm.cluster.command("group", "DB", "/moveto:NODE2", "/wait:60")
    assert {"NODE2"} == set(farm.clients("connect", 20, 0, address=DB_VIP))
    assert set(HOSTS) == set(farm.answers())
    refused = farm.lab[1].cluster("res", "DB IP", "/priv", f"Address={VIP}")
    assert refused.returncode == 5057 & 0xFF
    assert FARM in refused.stderr
    farm.cluster.command("group", "DB", "/offline", "/wait:60")


def test_an_ipv6_virtual_address_is_added_online(farm: Farm) -> None:
    """Every host answers neighbour solicitations for the new address, and the hosts share its clients."""
    farm.lab.client_ip("address add fd00:77::100/64 dev eth0 nodad")
    for node in farm.lab.nodes:
        farm.lab.node_ip(node, f"address add fd00:77::{node.number}/64 dev eth0 nodad")
    farm.cluster.command("res", FARM, "/priv", f"VirtualIPAddresses={VIP6}/64")
    farm.wait_converged(*HOSTS)

    eventually(lambda: set(farm.answers(60, address=VIP6)) == set(HOSTS), "all hosts have clients over IPv6")
    assert set(HOSTS) == set(farm.answers())


@needs_tshark
def test_heartbeats_have_the_published_format(farm: Farm) -> None:
    """tshark, on a machine that is not a host, decodes every heartbeat and finds all hosts."""
    fields = ("msnlb.unique_host_id", "msnlb.cluster_ip", "msnlb.number_of_port_rules", "_ws.malformed")
    heard = farm.capture("NODE4", "ether proto 0x886f", *fields, frames=30)
    membership = [line for line in heard if line[2]]

    assert {("1", VIP, "1", ""), ("2", VIP, "1", ""), ("3", VIP, "1", "")} == set(map(tuple, membership))
    assert not any(line[3] for line in heard)


def test_multicast_mode(farm: Farm) -> None:
    """Clients are spread in the same way when the cluster's MAC address is a multicast address."""
    farm.change_mode("multicast")
    farm.wait_converged(*HOSTS)

    assert set(HOSTS) == set(farm.answers())


@needs_tshark
def test_an_igmp_snooping_bridge_forwards_only_to_hosts(farm: Farm) -> None:
    """Every host joins the multicast group, and other machines receive no client frames."""
    farm.change_mode("igmp")
    farm.wait_converged(*HOSTS)
    farm.lab.enable_igmp_snooping()
    eventually(lambda: {"p1", "p2", "p3"} == farm.lab.multicast_members(GROUP), "the hosts have joined")
    for node in farm.lab.nodes[:3]:
        # The Linux bridge looks up IPv4 frames by their IP address, which is not a group address; see the
        # documentation.
        farm.lab.on_switch("bridge", "link", "set", "dev", node.port, "mcast_router", "2")
    # A bridge floods until its first queries have completed.
    eventually(lambda: farm.foreign_frames("NODE4") == 0, "the bridge forwards only to members", timeout_s=60)

    assert set(HOSTS) == set(farm.answers())
    assert 0 == farm.foreign_frames("NODE4")
    assert farm.foreign_frames("NODE1") >= 20


@needs_tshark
def test_hosts_use_the_configured_igmp_version(farm: Farm) -> None:
    """A host answers the bridge's queries with version 1 reports. The previous test enabled the querier."""
    farm.change_mode("igmp", "IGMPVersion=1")
    farm.wait_converged(*HOSTS)
    output = farm.capture("NODE1", f"igmp and src host {farm.lab[1].address}", "igmp.type", frames=1)

    assert ["0x12"] == [types.split(",")[0] for (types,) in output]
