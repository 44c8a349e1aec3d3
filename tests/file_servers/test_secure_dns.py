"""Secure DNS updates of a Network Name in a real Active Directory domain that accepts no other updates."""

from __future__ import annotations

import itertools
import json
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster_cli.lab.cluster import run_cli
from cluster_cli.lab.lab import NETWORK, Lab, eventually
from tests.lab.cluster import Cluster
from tests.lab.dns_server import NameServer
from tests.lab.domain_controller import AD, REVERSE_ZONE, DomainController

ZONE = AD.dns_name
WAIT_S = 90.0
_numbers = itertools.count(1)


@pytest.fixture(scope="module")
def cluster(domain_lab: Lab) -> Cluster:
    cluster = Cluster(domain_lab)
    cluster.form("loopback")
    domain_lab.servers[0].dns("zonecreate", REVERSE_ZONE)
    return cluster


class Server:
    """A group with an address and a name, and a computer account whose keytab both nodes can read."""

    def __init__(self, cluster: Cluster, dc: DomainController) -> None:
        number = next(_numbers)
        self.cluster, self.dc = cluster, dc
        self.name, self.address = f"FS{number}", f"{NETWORK}.{200 + number}"
        self.host, self.resource = f"fs{number}.{ZONE}", f"{self.name} Name"
        self.keytab = f"/srv/shared/{self.name}/krb5.keytab"
        self.files = cluster.lab.directory / "shared" / self.name
        self.files.mkdir()
        dc.tool("computer", "create", self.name)
        self.change_password()
        self.export_keytab()
        cluster.command("group", self.name, "/create")
        self.add("IP", "IP Address", f"Address={self.address}", "SubnetMask=255.255.255.0")
        values = (f"Name={self.name}", f"DnsSuffix={ZONE}", "SecureUpdates=1", f"Keytab={self.keytab}")
        self.add("Name", "Network Name", *values)
        cluster.command("res", self.resource, f"/adddep:{self.name} IP")

    def add(self, suffix: str, kind: str, *values: str) -> None:
        words = ("/create", f"/group:{self.name}", f"/type:{kind}", "/priv", *values)
        self.cluster.command("res", f"{self.name} {suffix}", *words)

    def change_password(self) -> None:
        self.dc.tool("user", "setpassword", f"{self.name}$", "--random-password")

    def export_keytab(self) -> None:
        self.dc.tool("domain", "exportkeytab", f"{self.keytab}.new", f"--principal={self.name}$")
        self.dc.check("mv", f"{self.keytab}.new", self.keytab)

    def set(self, *values: str) -> None:
        self.cluster.command("res", self.resource, "/priv", *values)

    def online(self, *values: str) -> None:
        if values:
            self.set(*values)
        self.cluster.command("group", self.name, "/online:NODE1", "/wait:120")

    def fails(self, *values: str) -> str:
        """Start the group, whose name must fail, and return the output."""
        self.cluster.command("res", self.resource, "/prop", "RestartAction=0")
        self.set(*values)
        done = run_cli(self.cluster.lab[1].socket, ["res", self.resource, "/online", "/wait:120"])
        assert done.returncode
        return " ".join((done.stdout + done.stderr).split())

    def move(self, node: str = "NODE2") -> None:
        self.cluster.command("group", self.name, f"/moveto:{node}", "/wait:120")

    def warnings(self) -> str:
        (found,) = self.cluster.query("res", self.resource, on=self.cluster.lab[1])
        return json.dumps(found["warnings"]) if found.get("warnings") else ""

    def wait_warning(self, text: str) -> str:
        """Wait for a warning, and check that the group has stayed online."""
        self._wait(lambda: text in self.warnings(), f"a warning contains {text!r}")
        assert "Online" == self.cluster.group(self.name, on=self.cluster.lab[1]).state
        return self.warnings()

    def wait_record(self, name: str, kind: str, *expected: str) -> None:
        self._wait(lambda: self.dc.query(name, kind) == list(expected), f"{name} has the {kind} records {expected}")

    def wait_published(self, *, replacing: list[str] | None = None) -> list[str]:
        """Wait for a mark other than ``replacing`` and for the end of all warnings. Return the mark."""
        self._wait(lambda: self.dc.query(self.host, "TXT") not in ([], replacing), "the name has a new mark")
        self._wait(lambda: not self.warnings(), "there is no warning")
        assert [self.address] == self.dc.query(self.host)
        return self.dc.query(self.host, "TXT")

    def _wait(self, predicate, what: str) -> None:
        try:
            eventually(predicate, what, timeout_s=WAIT_S)
        except AssertionError as error:
            raise AssertionError(f"{error}; warnings: {self.warnings()}") from None


@pytest.fixture
def servers(cluster: Cluster, dc: DomainController) -> Iterator[list[Server]]:
    made: list[Server] = []
    yield made
    dc.restore()
    print(cluster.command("events", "/limit:30"))  # pytest shows this if the test has failed.
    for each in made:
        cluster.command("group", each.name, "/offline", "/wait:120")


@pytest.fixture
def server(cluster: Cluster, dc: DomainController, servers: list[Server]) -> Server:
    servers.append(Server(cluster, dc))
    return servers[0]


def test_the_records_are_published_kept_in_a_move_and_removed(server: Server, dc: DomainController) -> None:
    server.add("IPv6", "IPv6 Address", "Address=fd77::21", "PrefixLength=64", "Network=eth0")
    server.cluster.command("res", server.resource, f"/adddep:{server.name} IPv6")
    server.online("RequireDNS=1", "PublishPTRRecords=1", "Aliases=files,www", "Services=_smb._tcp 445 path=/a;b")

    target = f"{server.host}."
    expected = {
        (server.host, "A"): [server.address],
        (server.host, "AAAA"): ["fd77::21"],
        (server.address, "PTR"): [target],
        (f"files.{ZONE}", "CNAME"): [target],
        (f"www.{ZONE}", "CNAME"): [target],
        (f"_smb._tcp.{ZONE}", "SRV"): [f"0 0 445 {target}"],
        (f"{server.name}._smb._tcp.{ZONE}", "TXT"): ['"path=/a;b"'],
    }
    assert expected == {asked: dc.query(*asked) for asked in expected}
    server.wait_warning("the PTR record of fd77::21 was not changed")  # The domain has no such reverse zone.
    mark = dc.query(server.host, "TXT")

    server.move()
    assert mark != dc.query(server.host, "TXT")
    assert expected == {asked: dc.query(*asked) for asked in expected}

    server.cluster.command("group", server.name, "/offline", "/wait:120")
    assert {()} == {tuple(dc.query(*asked)) for asked in (*expected, (server.host, "TXT"))}

    server.online()  # The directory still holds the names, as tombstones.
    assert expected == {asked: dc.query(*asked) for asked in expected}
    server.set("Aliases=www,shop")
    server.wait_record(f"shop.{ZONE}", "CNAME", target)
    assert [] == dc.query(f"files.{ZONE}", "CNAME")
    eventually(lambda: not list(server.cluster.lab.directory.rglob("kerberos-*")), "the tickets are destroyed")
    assert server.cluster.lab[1].run("klist", "-s").returncode


def test_a_changed_password_is_a_warning_until_the_keytab_is_replaced(server: Server) -> None:
    server.online()
    mark = server.wait_published()

    server.change_password()
    server.move()
    assert "join the domain again" in server.wait_warning("the keys are out of date")

    server.export_keytab()
    server.wait_published(replacing=mark)


def test_a_missing_or_damaged_keytab_is_named(server: Server, dc: DomainController) -> None:
    dc.check("rm", server.keytab)
    server.online()
    server.wait_warning("does not exist: join the domain first")
    server.export_keytab()
    server.wait_published()

    dc.check("sh", "-c", f"echo text >{server.keytab}")
    server.move()
    server.wait_warning("is not a keytab")


def test_the_name_of_another_computer_is_refused(server: Server, dc: DomainController) -> None:
    assert f"the name dc1.{ZONE} is already in use (A {dc.address})" in server.fails("Name=DC1")
    assert [dc.address] == dc.query(dc.host_name)


def test_a_record_made_by_hand_is_kept_until_the_administrator_deletes_it(server: Server, dc: DomainController) -> None:
    dc.dns("add", ZONE, server.name, "A", server.address)
    server.online()
    assert "delete it from the directory" in server.wait_warning(f"refuses the update by {server.name}$@")
    assert [] == dc.query(server.host, "TXT")

    dc.dns("delete", ZONE, server.name, "A", server.address)
    server.wait_published()


def test_records_of_other_accounts_do_not_block_the_name(server: Server, servers: list[Server], dc) -> None:
    server.online("RequireDNS=1", "Services=_ftp._tcp 21")
    servers.append(second := Server(server.cluster, dc))
    dc.dns("add", ZONE, "byhand", "CNAME", second.host)
    dc.dns("add", ZONE, "printer", "A", "10.77.0.99")

    second.online("RequireDNS=1", "Services=_ftp._tcp 21", "Aliases=byhand,printer,mine")

    warnings = second.wait_warning(f"_ftp._tcp.{ZONE} is not published")
    second.wait_warning(f"printer.{ZONE} is already in use")
    assert "byhand" not in warnings
    assert [f"{second.host}."] == dc.query(f"mine.{ZONE}", "CNAME")
    second.cluster.command("group", second.name, "/offline", "/wait:120")
    assert [] == dc.query(second.host) == dc.query(f"mine.{ZONE}", "CNAME")
    assert [f"{second.host}."] == dc.query(f"byhand.{ZONE}", "CNAME")
    assert [f"0 0 21 {server.host}."] == dc.query(f"_ftp._tcp.{ZONE}", "SRV")


def test_records_that_were_scavenged_return(server: Server, dc: DomainController) -> None:
    server.online("RequireDNS=1")

    dc.dns("delete", ZONE, server.name, "A", server.address)

    server.wait_record(server.host, "A", server.address)


@pytest.mark.parametrize("outage", ["stop", "mute"])
def test_an_outage_of_the_controller_is_a_warning(server: Server, dc: DomainController, outage: str) -> None:
    server.online()
    mark = server.wait_published()

    getattr(dc, outage)()
    server.move()
    server.wait_warning("check that a domain controller is running")
    server.move("NODE1")

    dc.restore()
    server.wait_published(replacing=mark)
    assert "NODE1" == server.cluster.group(server.name, on=server.cluster.lab[1]).node


def test_a_required_name_does_not_start_without_a_controller(server: Server, dc: DomainController) -> None:
    dc.stop()

    assert f"the DNS server {dc.address} does not answer" in server.fails("RequireDNS=1", f"DnsServers={dc.address}")


@pytest.mark.skipif(shutil.which("faketime") is None, reason="needs the package faketime")
def test_a_clock_that_is_too_far_off_is_named(server: Server, dc: DomainController) -> None:
    """By default MIT Kerberos adopts the controller's time, and Samba then accepts the update."""
    (server.files / "krb5.conf").write_text("[libdefaults]\nkdc_timesync = 0\n")
    dc.stop()
    dc.start(clock_offset_s=900)

    server.online()

    server.wait_warning("synchronize them with NTP")


def test_a_late_update_of_the_former_owner_is_refused(server: Server, dc: DomainController) -> None:
    """NODE1's update is held back, and reaches the server after NODE2 has published the name."""
    first = server.cluster.lab[1]
    server.online("RequireDNS=1")
    server.move()
    server.set("RequireDNS=0")
    holder = (
        '#!/bin/sh\ncp -r "${3%/*}" /srv/shared/held.new && mv /srv/shared/held.new /srv/shared/held\nexec sleep 600'
    )
    first.run("sh", "-c", 'printf "%s\\n" "$0" | install /dev/stdin /usr/local/bin/nsupdate', holder)
    try:
        server.move("NODE1")
        eventually((first.directory.parent / "shared/held").exists, "NODE1 has prepared its update")
        mark = dc.query(server.host, "TXT")
        server.move()
    finally:
        first.run("rm", "/usr/local/bin/nsupdate")
    mark = server.wait_published(replacing=mark)

    assert not [each for each in first.processes() if each.argv[0] == "sleep"]
    late = first.run("env", "KRB5CCNAME=/srv/shared/held/tickets", "nsupdate", "-g", "/srv/shared/held/update")
    assert "update failed: NXRRSET" in late.stderr
    assert mark == dc.query(server.host, "TXT")


def test_a_relative_keytab_is_read_from_the_disk_of_the_group(server: Server, dc: DomainController) -> None:
    """The keytab's own krb5.conf applies. The disk stays until the records are removed."""
    cluster = server.cluster
    (server.files / "krb5.conf").write_text(f"[realms]\n{AD.realm} = {{\nkdc = {dc.address}\n}}\n")
    dc.check("mkfs.ext4", "-qF", "-d", str(server.files), "/srv/shared/disk", "64M")
    server.add("Disk", "Physical Disk", "Disk=/srv/shared/disk", "MountPoint=/mnt/files")
    server.set("Keytab=krb5.keytab", "RequireDNS=1")
    assert "the name depends on no Physical Disk" in run_cli(cluster.lab[1].socket, ["validate", server.name]).stdout
    cluster.command("res", server.resource, f"/adddep:{server.name} Disk")
    second = cluster.lab[2]
    second.run(
        "sh", "-c", "mv /etc/krb5.conf /etc/krb5.old; printf '[libdefaults]\\ndns_lookup_kdc=no\\n' >/etc/krb5.conf"
    )
    try:
        server.online()
        mark = server.wait_published()
        server.move()
        server.wait_published(replacing=mark)
        cluster.command("group", server.name, "/offline", "/wait:120")
    finally:
        second.run("mv", "/etc/krb5.old", "/etc/krb5.conf")

    assert [] == dc.query(server.host)


def test_a_controller_with_capital_letters_is_named(server: Server, dc: DomainController) -> None:
    def rename(host: str) -> None:
        change = f"dn: CN=DC1,CN=Servers,CN=Default-First-Site-Name,CN=Sites,CN=Configuration,{AD.base_dn}\n"
        change += f"changetype: modify\nreplace: dNSHostName\ndNSHostName: {host}\n"
        dc.check("sh", "-c", 'echo "$0" | ldbmodify -H /var/lib/samba/private/sam.ldb', change)
        dc.stop()
        dc.start()

    rename(f"DC1.{ZONE}")
    try:
        server.online()
        server.wait_warning("change its attribute dNSHostName to lower case")
    finally:
        rename(dc.host_name)
    server.wait_published()


@pytest.mark.skipif(NameServer.missing(), reason="needs the package bind9")
def test_bind_accepts_the_updates_that_its_policy_grants(server: Server, dc: DomainController, tmp_path: Path) -> None:
    dc.tool("user", "create", "bind", "--random-password")
    dc.tool("spn", "add", "DNS/ns.corp.test", "bind")
    dc.tool("domain", "exportkeytab", "/etc/bind.keytab", "--principal=DNS/ns.corp.test")
    bind = NameServer(tmp_path, dc.address, 5300, dc.enter())
    settings = (tmp_path / "named.conf").read_text()
    settings = settings.replace("options {", 'options { tkey-gssapi-keytab "/etc/bind.keytab";')
    (tmp_path / "named.conf").write_text(settings.replace("grant cluster", f'grant "{server.name}$@{AD.realm}"', 1))
    values = ("DnsSuffix=corp.test", f"DnsServers={dc.address}:5300", "Aliases=files", "PublishPTRRecords=1")
    with bind:
        server.online("RequireDNS=1", *values)
        assert [server.address] == bind.query(f"{server.name}.corp.test")
        assert bind.query("files.corp.test", "CNAME")
        server.wait_warning(f"refuses the update by {server.name}$@")  # The reverse zone has no such grant.

        server.cluster.command("group", server.name, "/offline", "/wait:120")
        assert [] == bind.query(f"{server.name}.corp.test") == bind.query("files.corp.test", "CNAME")
