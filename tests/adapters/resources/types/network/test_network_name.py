"""Network Name with a real DNS server: BIND 9 on the loopback interface, with two zones."""

from __future__ import annotations

import socket
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from dns.rcode import Rcode
from dns.update import UpdateMessage

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import (
    OpenResource,
    ProviderSpec,
    ReloadFailed,
    ResourceLogged,
    ResourceSpec,
    TakeOffline,
    WarningChanged,
)
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.resources.types.network.dns.publisher import Publisher
from clussvc.resources.types.network.dns.records import VirtualServer, parse_tsig_key
from clussvc.resources.types.network.dns.zones import Zones
from clussvc.resources.types.network.network_name import VERIFY_S
from tests.adapters.resources.conftest import Driver, spec, wait_until
from tests.adapters.resources.suspending import BUDGET_MS, needs_freezer, suspendable
from tests.lab.dns_server import KEY, SECRET, NameServer

needs_server = pytest.mark.skipif(NameServer.missing(), reason="needs the packages bind9 and bind9-dnsutils")

ADDRESS = "10.77.0.9"
SIX = "fd77::9"


@pytest.fixture
def server(tmp_path: Path) -> Iterator[NameServer]:
    """Provide a running DNS server."""
    with NameServer(tmp_path / "named") as server:
        yield server


def named(at: str, name: str = "FS1", key: str = KEY, **more: object) -> ResourceSpec:
    """Return a Network Name that depends on an IPv4 and an IPv6 address."""
    known = ProviderSpec(name="ip", type="IP Address", private={"Address": ADDRESS})
    six = ProviderSpec(name="ip6", type="IPv6 Address", private={"Address": SIX}, stands_for="IP Address")
    private: dict[str, object] = {"DnsSuffix": "corp.test", "DnsServers": (at,), "TsigKey": key, "HostRecordTTL": 20}
    return replace(spec("fs1-name", "Network Name", Name=name, **{**private, **more}), providers=(known, six))


def where(server: NameServer) -> str:
    return f"{server.address}:{server.port}"


def log_text(driver: Driver) -> str:
    """Return everything that has been logged so far."""
    return "\n".join(report.text for report in driver.reports if isinstance(report, ResourceLogged))


def offline(driver: Driver, resource: ResourceSpec, reason: StateChangeReason) -> None:
    driver.send(TakeOffline(resource=resource.resource, epoch=1, reason=reason))
    assert "" == driver.wait_state(resource, ResourceState.OFFLINE).detail


@needs_server
def test_the_name_aliases_and_services_are_published(driver: Driver, server: NameServer) -> None:
    """A move keeps the records, so that no client caches a negative answer. An administrator's offline removes them."""
    offer = {"PublishPTRRecords": 1, "Aliases": ("files", "www"), "Services": ("_smb._tcp 445 path=/x",)}
    name = named(where(server), RequireDNS=1, **offer)

    assert ResourceState.ONLINE is driver.online(name).state

    expected = {
        ("fs1.corp.test", "A"): [ADDRESS],
        ("fs1.corp.test", "AAAA"): [SIX],
        ("files.corp.test", "CNAME"): ["fs1.corp.test."],
        ("www.corp.test", "CNAME"): ["fs1.corp.test."],
        ("_smb._tcp.corp.test", "SRV"): ["0 0 445 fs1.corp.test."],
        ("_smb._tcp.corp.test", "PTR"): ["fs1._smb._tcp.corp.test."],
        ("fs1._smb._tcp.corp.test", "TXT"): ['"path=/x"'],
        (ADDRESS, "PTR"): ["fs1.corp.test."],
    }
    # This server has no reverse zone for the IPv6 address, which causes only a warning.
    assert f"the PTR record of {SIX} was not changed: the DNS server 127.0.0.1 is not authoritative" in log_text(driver)
    assert expected == {asked: server.query(*asked) for asked in expected}

    offline(driver, name, StateChangeReason.MOVE)
    assert expected == {asked: server.query(*asked) for asked in expected}
    assert ResourceState.ONLINE is driver.online(name).state
    offline(driver, name, StateChangeReason.ADMINISTRATOR)
    assert {()} == {tuple(server.query(*asked)) for asked in expected}


@needs_server
def test_a_changed_alias_is_published_while_online(driver: Driver, server: NameServer) -> None:
    before = named(where(server), Aliases=("files",))
    assert ResourceState.ONLINE is driver.online(before).state

    driver.send(OpenResource(spec=named(where(server), Aliases=("www",))))

    wait_until(lambda: server.query("www.corp.test", "CNAME"), "the new alias is known")
    assert [] == server.query("files.corp.test", "CNAME")
    assert [ADDRESS] == server.query("fs1.corp.test")


@needs_server
@pytest.mark.parametrize("required", [0, 1])
def test_a_name_that_is_in_use_is_refused(driver: Driver, server: NameServer, required: int) -> None:
    """The name is refused regardless of RequireDNS, and the attempt leaves no records."""
    failed = driver.online(named(where(server), "taken", Aliases=("free",), RequireDNS=required))

    assert ResourceState.FAILED is failed.state
    assert "the name taken.corp.test is already in use (A 10.77.0.99)" in failed.detail
    assert ["10.77.0.99"] == server.query("taken.corp.test")
    assert [] == server.query("free.corp.test", "CNAME")


def change_by_hand(server: NameServer, name: str, kind: str, text: str = "") -> None:
    """Replace all records of a name, as an administrator would with nsupdate."""
    zones = Zones(server.address, server.port, parse_tsig_key(KEY))
    update = zones.update("corp.test")
    update.delete(name, kind)
    if text:
        update.add(name, 60, kind, text)
    assert Rcode.NOERROR == zones.send(update)


@needs_server
def test_a_taken_alias_is_a_warning_until_it_is_free(driver: Driver, server: NameServer) -> None:
    """The name and its other aliases are published. A wildcard in the zone does not make an alias taken."""
    change_by_hand(server, "*", "A", "10.77.0.98")
    assert ResourceState.ONLINE is driver.online(named(where(server), Aliases=("free", "taken"), RequireDNS=1)).state

    (warning,) = [each for each in driver.reports if isinstance(each, WarningChanged)]
    assert "the name taken.corp.test is already in use (A 10.77.0.99)" in warning.text
    assert ["10.77.0.99"] == server.query("taken.corp.test")
    assert ["fs1.corp.test."] == server.query("free.corp.test", "CNAME")
    change_by_hand(server, "taken", "A")
    assert "" == driver.wait(WarningChanged).text
    assert ["fs1.corp.test."] == server.query("taken.corp.test", "CNAME")


@needs_server
def test_an_alias_that_was_reassigned_is_left_alone(server: NameServer) -> None:
    ours = publisher(server, extras=("www",))
    ours.publish()
    change_by_hand(server, "www", "CNAME", "other.corp.test.")
    ours.publish()
    assert ["other.corp.test."] == server.query("www.corp.test", "CNAME")
    assert ["www"] == list(ours.taken_aliases)


@needs_server
def test_servers_that_are_set_while_it_is_online_are_used_at_once(driver: Driver, server: NameServer) -> None:
    """A later change that would keep the name offline on the next node is rejected."""
    assert ResourceState.ONLINE is driver.online(named(where(server), DnsServers=(), TsigKey="")).state
    driver.send(OpenResource(spec=named(where(server))))
    wait_until(lambda: server.query("fs1.corp.test") == [ADDRESS], "the name is published")

    driver.send(OpenResource(spec=named(where(server), key="cluster:AAAA", RequireDNS=1)))
    assert "another secret" in driver.wait(ReloadFailed).text
    driver.send(OpenResource(spec=named(where(server), "taken")))
    assert "the name taken.corp.test is already in use" in driver.wait(ReloadFailed).text


@needs_server
def test_wrong_records_are_corrected_while_it_is_online(driver: Driver, server: NameServer) -> None:
    assert ResourceState.ONLINE is driver.online(named(where(server), RequireDNS=1)).state
    change_by_hand(server, "fs1", "A", "10.77.1.201")
    wait_until(lambda: server.query("fs1.corp.test") == [ADDRESS], "the address is corrected")


@needs_server
def test_correct_records_need_no_update(server: NameServer) -> None:
    """Otherwise every verification would raise the serial number of the zone."""
    extras = (ADDRESS, SIX, "Files", "taken", "_smb._tcp 445 path=/X", "_ipp._tcp 631")
    ours = publisher(server, addresses=(ADDRESS, "FD77:0::9"), extras=extras)
    assert not ours.is_current()
    ours.publish()
    serial = server.query("corp.test", "SOA")
    assert ours.is_current()
    assert serial == server.query("corp.test", "SOA")


@needs_server
@pytest.mark.parametrize("late", ["first publication", "publication", "withdrawal"])
def test_a_late_update_of_a_former_owner_is_refused(
    server: NameServer, monkeypatch: pytest.MonkeyPatch, late: str
) -> None:
    """The group moves while the update is in transit, and the former owner does not retry."""
    owners, send = ["former"], Zones.send
    later = publisher(server, addresses=("10.77.0.10",))
    wanted = VirtualServer(identity="r1", name="fs1", suffix="corp.test", addresses=(ADDRESS,), extras=())
    former = Publisher(
        wanted,
        servers=[(server.address, server.port)],
        key=parse_tsig_key(KEY),
        ttl_s=20,
        is_owner=lambda: len(owners) == 1,
    )
    if late != "first publication":
        later.publish()

    def delayed(zones: Zones, update: UpdateMessage) -> Rcode:
        if len(owners) == 1:
            owners.append("later")
            later.publish()
        return send(zones, update)

    monkeypatch.setattr(Zones, "send", delayed)
    if late == "withdrawal":
        former.withdraw()
    else:
        with pytest.raises(ClusterError, match="no longer owns"):
            former.publish()
    assert ["10.77.0.10"] == server.query("fs1.corp.test")


@needs_server
def test_a_server_that_is_down_is_retried(driver: Driver, server: NameServer) -> None:
    """Without RequireDNS the name goes online with a warning. With it, the name fails with the reason."""
    server.stop()

    failed = driver.online(named(where(server), RequireDNS=1))
    assert ResourceState.FAILED is failed.state
    assert "the DNS server 127.0.0.1 does not answer" in failed.detail
    assert ResourceState.ONLINE is driver.online(named(where(server)), epoch=2).state
    assert 1 == log_text(driver).count("the next attempt follows in 5 s")

    server.start()
    wait_until(lambda: server.query("fs1.corp.test"), "the name is published after all")


def test_an_unresponsive_server_does_not_block_online_or_offline(driver: Driver) -> None:
    """The server accepts connections and never replies."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        name = named(f"127.0.0.1:{silent.getsockname()[1]}")
        begin_s = time.monotonic()
        assert ResourceState.ONLINE is driver.online(name).state
        assert time.monotonic() - begin_s < 5
        offline(driver, name, StateChangeReason.ADMINISTRATOR)


def test_without_a_dns_server_the_name_is_a_host_name_for_programs(driver: Driver, tmp_path: Path) -> None:
    """A name that is too long for NetBIOS causes a warning."""
    long = replace(named("unused", "FINANCE-DATABASE"), private={"Name": "FINANCE-DATABASE"})
    assert ResourceState.ONLINE is driver.online(long).state
    assert "clients that use NetBIOS know it as FINANCE-DATABAS" in log_text(driver)

    line = f"sh -c 'uname -n > {tmp_path}/told; exec sleep 1000'"
    app = spec("app", "Generic Application", CommandLine=line, UseNetworkName=1)
    assert "cluster res" in driver.online(app).detail
    known = ProviderSpec(name="name", type="Network Name", private={"Name": "FS1"})
    assert ResourceState.ONLINE is driver.online(replace(app, providers=(known,)), epoch=2).state
    wait_until(lambda: (tmp_path / "told").exists() and (tmp_path / "told").read_text() == "FS1\n", "it has told")


def publisher(server: NameServer, *others: tuple[str, int], identity: str = "r1", **more: object) -> Publisher:
    """Return a publisher, by default for the name fs1."""
    key = str(more.pop("key", KEY))
    fields = {"name": "fs1", "suffix": "corp.test", "addresses": (ADDRESS,), "extras": (), **more}
    wanted = VirtualServer(identity=identity, **fields)  # type: ignore[arg-type]
    return Publisher(wanted, servers=[*others, (server.address, server.port)], key=parse_tsig_key(key), ttl_s=20)


@needs_server
def test_ownership_of_a_name(server: NameServer) -> None:
    """A name belongs to the resource that published it, or to the one that has its address."""
    publisher(server).publish()
    # The resource got another address, and was then recreated with that address.
    publisher(server, addresses=("10.77.0.10",), extras=("old",)).publish()
    publisher(server, addresses=("10.77.0.10",), identity="r2", extras=("new",)).publish()
    assert (["10.77.0.10"], [], ["fs1.corp.test."]) == (
        server.query("fs1.corp.test"),
        server.query("old.corp.test", "CNAME"),
        server.query("new.corp.test", "CNAME"),
    )
    publisher(server, name="hand", addresses=("10.77.0.200",)).publish()
    with pytest.raises(ClusterError, match=r"the name fs1\.corp\.test is already in use"):
        publisher(server).publish()
    publisher(server).withdraw()
    assert ["10.77.0.10"] == server.query("fs1.corp.test")


@needs_server
@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"key": ""}, "refuses the change"),
        ({"key": f"guest:{SECRET}"}, "refuses the change"),
        ({"key": f"nobody:{SECRET}"}, "does not know the key"),
        ({"key": "cluster:AAAA"}, "another secret"),
        ({"suffix": "other.test"}, "is not authoritative for fs1.other.test"),
        ({"suffix": ".".join(["x" * 60] * 5)}, "is not a valid DNS name"),
    ],
)
def test_a_refused_update_is_reported(server: NameServer, changes: dict[str, str], words: str) -> None:
    with pytest.raises(ClusterError, match=words) as refused:
        publisher(server, **changes).publish()
    assert refused.value.code == "dns-failed"


@needs_server
def test_the_first_server_that_works_is_used(server: NameServer) -> None:
    with socket.create_server(("127.0.0.1", 0)) as closed:
        gone = closed.getsockname()
    publisher(server, gone).publish()
    assert [ADDRESS] == server.query("fs1.corp.test")


@needs_server
@needs_freezer
def test_a_suspended_name_leaves_the_records_alone(driver: Driver, server: NameServer) -> None:
    """It repairs them after a resume, but not while it is suspended, and a discard does not remove them."""
    name = suspendable(named(where(server), RequireDNS=1))
    assert ResourceState.ONLINE is driver.online(name).state
    assert (name.resource,) == driver.suspend(name, budget_ms=BUDGET_MS).suspended
    zones = Zones(server.address, server.port, parse_tsig_key(KEY))
    update = zones.update(zones.zone_of("fs1.corp.test"))
    update.replace("fs1.corp.test.", 20, "A", "10.77.0.10")
    assert Rcode.NOERROR == zones.send(update)
    time.sleep(VERIFY_S[0] + 0.2)
    assert ["10.77.0.10"] == server.query("fs1.corp.test")

    assert ResourceState.ONLINE is driver.resume(name).state
    wait_until(lambda: server.query("fs1.corp.test") == [ADDRESS], "the record is repaired")

    assert (name.resource,) == driver.suspend(name, budget_ms=BUDGET_MS).suspended
    driver.send(TakeOffline(resource=name.resource, epoch=2, reason=StateChangeReason.ADMINISTRATOR))
    driver.wait_state(name, ResourceState.OFFLINE)
    assert [ADDRESS] == server.query("fs1.corp.test")
