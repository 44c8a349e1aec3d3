"""Groups with one address for each subnet, on three nodes in three subnets, with BIND."""

import pytest

from cluster_cli.lab.cluster import CommandFailed
from cluster_cli.lab.lab import CLIENT_ADDRESS, eventually
from cluster_cli.lab.routed import RoutedLab
from tests.lab.cluster import Cluster
from tests.lab.dns_server import KEY, NameServer

pytestmark = pytest.mark.skipif(NameServer.missing(), reason="needs the packages bind9 and bind9-dnsutils")

ADDRESSES = {f"NODE{site}": f"10.77.{site}.50" for site in (1, 2, 3)}


class Site:
    """The cluster, its DNS server, and the group WEB."""

    def __init__(self, cluster, dns):
        self.cluster, self.lab, self.dns, self.command = cluster, cluster.lab, dns, cluster.command

    def create(self, addresses):
        given = ",".join(f"{each}/24" for each in addresses)
        self.command(
            "group",
            "WEB",
            "/create",
            "/node:NODE1",
            "/template:application",
            "user=root",
            f"address={given}",
            "program=sleep 9999",
        )
        named = ("Name=www", "DnsSuffix=corp.test", f"DnsServers={CLIENT_ADDRESS}", f"TsigKey={KEY}")
        self.command("res", "Name", "/create", "/group:WEB", "/type:Network Name", "/priv", *named)
        either = " or ".join(f"[WEB IP {number}]" for number in range(1, len(addresses) + 1))
        self.command("res", "Name", f"/setdep:{either}")

    def wait_name(self, *addresses):
        eventually(lambda: self.dns.query("www.corp.test") == list(addresses), f"the name resolves to {addresses}")

    def wait_served(self, *nodes):
        def owner():
            group = self.cluster.group("WEB", on=self.lab[1])
            return group and group.state == "Online" and group.node in nodes and group.node

        eventually(owner, f"WEB is online on one of {nodes}")
        self.wait_name(ADDRESSES[owner()])

    def fail_for_good(self, resource):
        self.command("res", resource, "/prop", "RestartThreshold=0", "RetryPeriodOnFailure=3600000")
        self.command("res", resource, "/fail")

    def health(self):
        lines = self.lab[1].cluster("/health").stdout.splitlines()
        return next(line.split()[-1] for line in lines if line.startswith("WEB  "))


@pytest.fixture(scope="module")
def formed(directory):
    with (
        RoutedLab(directory=directory, sites=(1, 1, 1)) as lab,
        NameServer(directory / "named", CLIENT_ADDRESS, 53, lab.enter_client()) as dns,
    ):
        cluster = Cluster(lab)
        cluster.form("loopback")
        yield Site(cluster, dns)


@pytest.fixture
def site(formed):
    yield formed
    print(formed.command("events", "/object:WEB"), formed.health())
    formed.command("group", "WEB", "/offline", "/wait:60")
    for name in ("Name", "WEB Program", "WEB IP 1", "WEB IP 2", "WEB IP 3"):
        formed.command("res", name, "/delete")
    formed.command("group", "WEB", "/delete")


def test_foreign_addresses_count_for_nothing(site):
    site.create(ADDRESSES.values())
    site.command("group", "WEB", "/online", "/wait:60")
    for node in ("NODE2", "NODE3", "NODE1"):
        site.command("group", "WEB", f"/moveto:{node}", "/wait:60")
        site.wait_served(node)

    states = site.cluster.resource_states(on=site.lab[1])
    assert [states[f"WEB IP {number}"] for number in (1, 2, 3)] == ["Online", "Offline", "Offline"]
    assert "cannot run" not in site.command("validate", "WEB")
    assert site.health() == "ok"
    assert "failed" not in site.command("events", "/object:WEB IP 2")
    assert "not used on NODE1" in site.command("explain", "WEB IP 2")
    status = site.lab[1].cluster("status").stdout
    assert ADDRESSES["NODE1"] in status and ADDRESSES["NODE2"] not in status


def test_wrong_dependency_of_a_stopped_resource_does_not_disturb_the_group(site):
    site.create(ADDRESSES.values())
    site.command("res", "WEB Program", "/online", "/wait:60")
    wrong = ("res", "Name", "/setdep:[WEB IP 1] and [WEB IP 2]")
    with pytest.raises(CommandFailed, match="could not run on any node"):
        site.command(*wrong)

    site.command(*wrong, "/yes")

    assert "in the dependency of Name" in site.lab[1].cluster("validate", "WEB").stdout
    states = site.cluster.resource_states(on=site.lab[1])
    assert [states[each] for each in ("WEB Program", "WEB IP 1", "WEB IP 2")] == ["Online", "Online", "Offline"]
    assert "failed" not in site.command("events", "/object:WEB IP 2")


def test_group_fails_over_when_its_local_address_fails_for_good(site):
    site.create(ADDRESSES.values())
    site.command("group", "WEB", "/online", "/wait:60")

    site.fail_for_good("WEB IP 1")

    site.wait_served("NODE2", "NODE3")
    assert site.health() == "degraded"


def test_each_address_may_have_its_own_possible_owner(site):
    site.create(ADDRESSES.values())
    for number, own in enumerate(ADDRESSES, 1):
        for other in ADDRESSES.keys() - {own}:
            site.command("res", f"WEB IP {number}", f"/removeowner:{other}")

    site.command("group", "WEB", "/online", "/wait:60")
    site.command("group", "WEB", "/moveto:NODE3", "/wait:60")

    site.wait_served("NODE3")


def test_name_drops_a_failed_address_and_the_group_stays(site):
    site.create(["10.77.1.50", "10.77.1.51", "10.77.2.50"])
    site.command("group", "WEB", "/online", "/wait:60")
    site.wait_name("10.77.1.50", "10.77.1.51")

    site.fail_for_good("WEB IP 2")

    site.wait_served("NODE1")
    assert site.health() == "degraded"
    assert "WEB IP 1 cannot run on NODE3" in site.lab[1].cluster("validate", "WEB").stdout
    site.fail_for_good("WEB IP 1")
    site.wait_served("NODE2")
