"""ResetConnections with real TCP clients, on the nodes' segment and behind a router."""

import contextlib
import shutil

import pytest

from cluster_cli.lab.lab import eventually
from cluster_cli.lab.routed import RoutedLab
from tests.lab.cluster import Cluster
from tests.lab.idle_clients import SERVER, IdleClients, create_group, wait_known
from tests.lab.metrics import metric

IPV4, IPV6, WITHOUT, ROUTED = "10.77.1.50", "fd77:1::50", "10.77.1.51", "192.0.2.50"
ON = "ResetConnections=1"
FIREWALL = """add table inet wall; add chain inet wall c {{ type filter hook {} priority 0; }}
add rule inet wall c meta l4proto tcp ct state invalid drop"""
SILENCE_S = 3
"""How long a client is watched to show that nothing arrives. It covers several rounds of tickles."""


@pytest.fixture(scope="module")
def formed(directory):
    with RoutedLab(directory=directory, sites=(3,), ipv6=True) as lab:
        cluster = Cluster(lab)
        cluster.form("loopback")
        lab.near, lab.far = lab.add_host("near", "10.77.1.200"), lab.add_host("far", "10.77.0.200")
        addresses = {
            "IP": (IPV4, "SubnetMask=24", ON),
            "IPv6": (IPV6, ON),
            "Without": (WITHOUT, "SubnetMask=24"),
            "Routed": (ROUTED, "SubnetMask=32", ON),
        }
        create_group(cluster, addresses)
        yield cluster


@pytest.fixture
def cluster(formed):
    (formed.lab.directory / "gate").unlink(missing_ok=True)
    formed.reset()
    formed.command("group", "WEB", "/prop", "FailoverDelay=0")
    return formed


@pytest.fixture
def connect(cluster):
    """A function that opens connections, and waits until all nodes know them if their resource is named."""
    with contextlib.ExitStack() as stack:

        def connect(machine, address, name="", count=1, **options):
            known = metric(cluster.lab, cluster.lab[2], "address_connections", resource=name) if name else 0
            clients = stack.enter_context(IdleClients(machine, address, count, **options))
            if name:
                wait_known(cluster, name, known + count)
            return clients

        for node in cluster.lab.nodes:
            for name in ("IP", "IPv6", "Routed"):
                eventually(
                    lambda node=node, name=name: metric(cluster.lab, node, "address_connections", resource=name) == 0,
                    f"{node.name} has forgotten the connections of earlier tests",
                    timeout_s=90,
                )
        yield connect


def crash(cluster, node):
    node.crash()
    other = next(each for each in cluster.lab.nodes if each.up)
    eventually(lambda: cluster.node_states(other).get(node.name) == "Down", f"{node.name} is down")
    return other


def wait_starting(cluster, on):
    """Wait until the addresses are online and the server waits at its gate. Return the owner."""
    eventually(lambda: cluster.resource_states(on).get(SERVER) == "Online Pending", "the server is starting")
    return cluster.lab.named(cluster.group(on=on).node)


def test_a_crash_resets_the_clients_of_the_addresses_that_have_the_option(cluster, connect):
    lab = cluster.lab
    lab.router.check("ip", "route", "replace", ROUTED, "via", lab[1].address)
    waiting = [connect(lab.near, IPV4, "IP", 300), connect(lab.far, IPV4, "IP")]
    waiting += [connect(lab.near, IPV6, "IPv6"), connect(lab.far, IPV6, "IPv6")]
    control, routed = connect(lab.near, WITHOUT), connect(lab.far, ROUTED, "Routed")

    owner = cluster.owner(on=crash(cluster, lab[1]))

    assert [300, 1, 1, 1] == [len(each.resets()) for each in waiting]
    assert [] == control.resets(SILENCE_S)
    assert 301 <= metric(lab, owner, "address_connections_tickled_total", resource="IP")
    assert 0 == metric(lab, owner, "address_connections_warning", resource="IP")
    assert "connections.reset" in (owner.data / "service.log").read_text()
    # A router or a load balancer that follows late is covered by the repetitions.
    assert [] == routed.resets(0)
    lab.router.check("ip", "route", "replace", ROUTED, "via", owner.address)
    assert routed.resets()


@pytest.mark.skipif(shutil.which("nft") is None, reason="needs the package nftables")
def test_firewalls_pass_the_reset_and_a_new_connection_from_the_same_port(cluster, connect):
    lab = cluster.lab
    walls = {lab.router: "forward", lab[2]: "input", lab[3]: "input"}
    for machine, hook in walls.items():
        assert 0 == machine.run("nft", FIREWALL.format(hook)).returncode
    try:
        old = [connect(lab.far, IPV4, "IP", port=700), connect(lab.far, IPV6, "IPv6", port=701)]
        other = connect(lab.near, IPV4, "IP")
        owner = cluster.owner(on=crash(cluster, lab[1]))
        assert all(each.resets() for each in (*old, other))
        for each in old:
            each.sockets[0].close()
        new = [connect(lab.far, IPV4, port=700), connect(lab.far, IPV6, port=701)]

        sent = metric(lab, owner, "address_tickle_packets_total", resource="IP")
        eventually(lambda: metric(lab, owner, "address_tickle_packets_total", resource="IP") > sent, "a further round")
        for each in new:
            each.echo()
    finally:
        for machine in walls:
            machine.run("nft", "delete table inet wall")


def test_the_reset_waits_for_the_server_and_survives_a_second_crash(cluster, connect):
    lab = cluster.lab
    clients = connect(lab.near, IPV4, "IP")
    (lab.directory / "gate").touch()
    second = wait_starting(cluster, crash(cluster, lab[1]))
    assert [] == clients.resets(SILENCE_S)
    lab[1].boot()
    lab[1].start_service()
    cluster.wait_all_up()

    wait_starting(cluster, crash(cluster, second))
    (lab.directory / "gate").unlink()

    assert clients.resets()


@pytest.fixture
def sole_owner(cluster):
    """Keep the group from failing over. A FailoverDelay would not, because a reboot ends the wait."""
    others = cluster.lab.nodes[1:]
    for node in others:
        cluster.command("res", SERVER, f"/removeowner:{node.name}")
    yield
    for node in others:
        cluster.command("res", SERVER, f"/addowner:{node.name}")


def test_a_rebooted_owner_gets_its_own_connections_back(cluster, connect, sole_owner):
    lab = cluster.lab
    clients = connect(lab.near, IPV4, "IP")
    crash(cluster, lab[1])
    lab[1].boot()
    lab[1].start_service()

    assert lab[1] is cluster.owner(on=lab[2])
    assert clients.resets()


def test_a_restarted_service_gets_the_list_again(cluster, connect):
    lab = cluster.lab
    clients = connect(lab.near, IPV6, "IPv6")
    for node in lab.nodes[1:]:
        node.stop_service()
        node.wait_service_exit()
        node.start_service()
        cluster.wait_all_up()
    wait_known(cluster, "IPv6", 1)
    crash(cluster, lab[1])

    assert clients.resets()


def test_a_suspended_group_keeps_its_connections(cluster, connect):
    lab = cluster.lab
    cluster.command("group", "WEB", "/prop", "FailoverDelay=120")
    waiting = [connect(lab.near, IPV4, "IP"), connect(lab.far, IPV6, "IPv6")]
    lab[1].mute()
    cluster.wait_nodes({"NODE1": "Down", "NODE2": "Up", "NODE3": "Up"}, on=lab[2])
    lab[1].heal()
    cluster.wait_all_up()
    cluster.wait_group("NODE1", on=lab[1])

    assert [] == waiting[0].resets(SILENCE_S)
    for each in waiting:
        each.echo()


def test_the_option_applies_at_once_and_a_move_resets_a_server_that_keeps_running(cluster, connect):
    """The address moves alone, as in front of a proxy that runs on every node. Nothing closes its connections."""
    lab, address = cluster.lab, "10.77.1.52"
    cluster.command("group", "ALONE", "/create")
    values = f"Address={address}", "SubnetMask=24"
    cluster.command("res", "Alone", "/create", "/group:ALONE", "/type:IP Address", "/priv", *values)
    cluster.command("group", "ALONE", "/online:NODE1", "/wait:60")
    try:
        clients = connect(lab.near, address)
        cluster.command("res", "Alone", "/priv", ON)
        wait_known(cluster, "Alone", 1)
        clients.echo()
        assert "restart pending" not in cluster.command("res", "Alone").casefold()
        young = connect(lab.near, address)

        cluster.command("group", "ALONE", "/moveto:NODE2", "/wait:60")

        assert clients.resets() and young.resets()
    finally:
        cluster.command("group", "ALONE", "/offline", "/wait:60")
        cluster.command("res", "Alone", "/delete")
        cluster.delete_group("ALONE")


@pytest.mark.skipif(shutil.which("nft") is None, reason="needs the package nftables")
def test_a_failure_to_send_is_only_a_warning(cluster, connect):
    lab = cluster.lab
    connect(lab.near, IPV4, "IP")
    rule = "add table inet wall; add chain inet wall c { type filter hook output priority 0; ct state invalid drop; }"
    try:
        for node in lab.nodes[1:]:
            assert 0 == node.run("nft", rule).returncode
        owner = cluster.owner(on=crash(cluster, lab[1]))

        eventually(lambda: metric(lab, owner, "address_connections_warning", resource="IP") == 1, "there is a warning")
        assert "some tickle ACKs cannot be sent" in owner.cluster("validate").stdout
        assert "Online" == cluster.group(on=owner).state
    finally:
        for node in lab.nodes[1:]:
            node.run("nft", "delete table inet wall")
