"""The template bgp against a real BIRD router, with IPv4, IPv6 and a password, and one node in each of 3 subnets."""

import os
import signal

import pytest

from cluster_cli.lab.lab import eventually
from cluster_cli.lab.routed import RoutedLab
from tests.lab.bgp_router import BgpRouter
from tests.lab.cluster import Cluster
from tests.sites.addresses.support import SERVER, add_server, begin, closed_gate, wait_served, wait_server

ADDRESSES = FOUR, SIX = "192.0.2.50", "2001:db8::50"
PASSWORD = "correct horse; #1 {battery}"
BFD_INTERVAL_MS = 500
"""The default would end sessions on a busy test machine."""


@pytest.fixture(scope="module")
def formed(directory):
    with RoutedLab(directory=directory, sites=(1, 1, 1), ipv6=True) as lab:
        cluster, router = Cluster(lab), BgpRouter(lab, password=PASSWORD, bfd_interval_ms=BFD_INTERVAL_MS)
        cluster.form("loopback")
        cluster.command(
            *("group", "WEB", "/create", "/template:bgp", f"address={FOUR}/32", f"second_address={SIX}/128"),
            *(*router.template_values, f"password={PASSWORD}", f"bfd_interval={BFD_INTERVAL_MS}"),
        )
        add_server(cluster, "WEB IP", "WEB Second IPv6")
        cluster.command("group", "WEB", "/online", "/wait:60")
        yield cluster, router


@pytest.fixture
def router(formed):
    return formed[1]


@pytest.fixture
def cluster(formed):
    cluster, router = formed
    router.birdc("enable", "all")
    cluster.reset()
    eventually(lambda: session_states(cluster) == {"Online"}, "all nodes have their sessions", timeout_s=90)
    cluster.reset()
    wait_announced(router, cluster.lab[1])
    return cluster


def wait_announced(router, *nodes):
    what = f"only {[each.name for each in nodes]} announce the addresses"
    eventually(lambda: all(router.announcers(each) == [*nodes] for each in ADDRESSES), what, timeout_s=60)


def status(cluster, *words):
    return " ".join(cluster.lab[2].cluster(*words or ("status",)).stdout.split())


def wait_status(cluster, text):
    eventually(lambda: text in status(cluster), f"the status has {text!r}", timeout_s=60)


def wait_moved(cluster, router):
    eventually(lambda: cluster.group(on=cluster.lab[2]).node in ("NODE2", "NODE3"), "the group moves", timeout_s=60)
    owner = cluster.owner(on=cluster.lab[2])
    wait_announced(router, owner)
    for address in ADDRESSES:
        wait_served(cluster.lab, owner, address)


def session_states(cluster):
    (session,) = cluster.query("res", "BGP Session", on=cluster.lab[2])
    return {each["state"] for each in session["instances"]}


def birds(node):
    return [each.pid for each in node.processes() if each.argv[0].endswith("bird")]


def test_the_addresses_are_announced_only_while_the_server_runs(cluster, router):
    lab = cluster.lab
    with closed_gate(cluster):
        begin(cluster, "res", SERVER, "/offline")
        wait_server(cluster, "Offline Pending")
        wait_announced(router)
    wait_server(cluster, "Offline")
    with closed_gate(cluster):
        begin(cluster, "res", SERVER, "/online")
        wait_server(cluster, "Online Pending")
        assert FOUR in lab[1].run("ip", "address", "show", "lo").stdout
        assert router.announcers(FOUR) == []
    wait_announced(router, lab[1])

    cluster.command("group", "WEB", "/moveto:NODE3", "/wait:60")
    wait_announced(router, lab[3])
    for address in ADDRESSES:
        wait_served(lab, lab[3], address)


def test_clients_follow_a_crash(cluster, router):
    cluster.lab[1].crash()

    wait_moved(cluster, router)


def test_a_node_without_its_lease_withdraws_the_routes_and_resumes(cluster, router):
    """The router still reaches the node."""
    lab = cluster.lab
    cluster.command("group", "WEB", "/prop", "FailoverDelay=120")
    server = {each.pid for each in lab[1].processes() if "NODE1" in each.argv and "-Sc" in each.argv}
    cluster.command("group", "BGP", "/prop", "SuspendTimeout=150")
    before = birds(lab[1])
    for site in (2, 3):
        lab.cut_link(1, site)
    try:
        wait_announced(router)
        eventually(lambda: "Administrative shutdown" in router.birdc("show", "protocols"), "NODE1 closes its sessions")
    finally:
        for site in (2, 3):
            lab.heal_link(1, site)

    wait_served(lab, lab[1], FOUR)
    assert server and server <= {each.pid for each in lab[1].processes()}
    assert birds(lab[1]) == before
    cluster.command("group", "WEB", "/prop", "FailoverDelay=0")


def test_the_routes_end_with_the_addresses_if_only_bird_is_left_running(cluster, router):
    node = cluster.lab[1]
    for pid in (node.service(), *node.monitors()):
        os.kill(pid, signal.SIGSTOP)

    wait_moved(cluster, router)
    assert birds(node)


def test_the_group_leaves_a_node_whose_session_is_dead(cluster, router):
    router.birdc("disable", "NODE1_ipv6")

    wait_moved(cluster, router)
    wait_status(cluster, "no BGP session is established with fd77:1::1")
    assert "WEB Route cannot run on NODE1: no BGP session is established" in status(cluster, "validate")


def test_the_service_keeps_running_while_no_node_has_a_session(cluster, router):
    server = {each.pid for each in cluster.lab[1].processes() if "NODE1" in each.argv and "-Sc" in each.argv}
    router.birdc("disable", '"NODE*"')

    wait_status(cluster, "clients may not reach the group")
    eventually(lambda: "Online" not in session_states(cluster), "all checks have failed")
    assert cluster.group(on=cluster.lab[2]).state == "Online"
    router.birdc("enable", '"NODE2*"')
    eventually(lambda: "Online" in session_states(cluster), "NODE2 is the first to have its sessions again")
    router.birdc("enable", '"NODE*"')
    eventually(lambda: session_states(cluster) == {"Online"}, "all nodes have their sessions")
    wait_served(cluster.lab, cluster.lab[1], FOUR)
    assert server <= {each.pid for each in cluster.lab[1].processes()}


def test_a_killed_bird_leaves_no_stale_route_and_announces_again(cluster, router):
    (pid,) = birds(cluster.lab[1])
    os.kill(pid, signal.SIGKILL)

    eventually(lambda: birds(cluster.lab[1]) not in ([], [pid]) and router.established() == 6, "BIRD is back")
    eventually(lambda: router.announcers(FOUR) == [cluster.owner(on=cluster.lab[2])], "the owner announces")
    capabilities = router.birdc("show", "protocols", "all", "NODE1_ipv4").partition("Neighbor capabilities")[2]
    assert "4-octet AS" in capabilities
    assert "restart" not in capabilities.lower()


def test_a_router_without_bfd_is_reported(cluster, router):
    rules = "add table inet t; add chain inet t c { type filter hook input priority 0; udp dport 3784 drop; }"
    cluster.lab[3].run("nft", rules).check_returncode()
    try:
        wait_status(cluster, "the BFD session with 10.77.3.1")
    finally:
        cluster.lab[3].run("nft", "delete table inet t")


def test_a_second_group_shares_the_speaker(cluster, router):
    before = [birds(node) for node in cluster.lab.nodes]
    cluster.command(
        "group", "DNS", "/create", "/template:bgp", "address=192.0.2.53/32", "program=sleep 1000", "user=root"
    )
    cluster.command("group", "DNS", "/online:NODE1", "/wait:60")

    eventually(lambda: router.announcers("192.0.2.53") == [cluster.lab[1]], "NODE1 announces the second address")
    cluster.command("group", "DNS", "/offline", "/wait:60")
    eventually(lambda: not router.announcers("192.0.2.53"), "the second address is withdrawn")
    assert router.announcers(FOUR) == [cluster.lab[1]]
    assert before == [birds(node) for node in cluster.lab.nodes]


def test_the_password_is_a_secret_and_can_be_changed_without_a_restart(cluster, router):
    lab, before = cluster.lab, birds(cluster.lab[1])
    cluster.command("res", "BGP Speaker", "/priv", "Password=wrong horse")
    eventually(lambda: router.established() == 0, "the sessions end")
    wait_status(cluster, "the BGP session with 10.77.1.1")
    cluster.command("res", "BGP Speaker", "/priv", f"Password={PASSWORD}")
    eventually(lambda: router.established() == 6, "the sessions are back", timeout_s=90)

    assert birds(lab[1]) == before
    shown = [cluster.command(*words) for words in (("res", "BGP Speaker", "/priv"), ("events",), ("/export",))]
    shown += [node.log.read_text() for node in lab.nodes]
    assert not [each for each in shown if "horse" in each]
    assert lab[1].run("stat", "-c", "%a %U", "/run/clussvc-bgp/bird.conf").stdout == "640 root\n"
