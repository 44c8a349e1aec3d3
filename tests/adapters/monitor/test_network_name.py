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
from clussvc.model.monitoring import (
    OpenResource,
    ProviderSpec,
    ReloadFailed,
    ResourceLogged,
    ResourceSpec,
    TakeOffline,
    WarningChanged,
)
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.resources.dns.publisher import Publisher
from clussvc.resources.dns.zones import Zones
from clussvc.resources.dns_records import VirtualServer, read_key
from laboratory.name_server import KEY, SECRET, NameServer
from tests.adapters.monitor.conftest import Driver, spec, wait_until

needs_server = pytest.mark.skipif(NameServer.missing(), reason="needs the packages bind9 and bind9-dnsutils")

ADDRESS = "10.77.0.9"
SIX = "fd77::9"


@pytest.fixture
def server(tmp_path: Path) -> Iterator[NameServer]:
    """It runs."""
    with NameServer(tmp_path / "named") as server:
        yield server


def named(at: str, name: str = "FS1", key: str = KEY, **more: object) -> ResourceSpec:
    """The name, on an address of each version."""
    known = ProviderSpec(name="ip", type="IP Address", private={"Address": ADDRESS})
    six = ProviderSpec(name="ip6", type="IPv6 Address", private={"Address": SIX}, stands_for="IP Address")
    private: dict[str, object] = {"DnsSuffix": "corp.test", "DnsServers": (at,), "TsigKey": key, "HostRecordTTL": 20}
    return replace(spec("fs1-name", "Network Name", Name=name, **{**private, **more}), providers=(known, six))


def where(server: NameServer) -> str:
    return f"{server.address}:{server.port}"


def said(driver: Driver) -> str:
    """What was logged before the last state was reached."""
    return "\n".join(report.text for report in driver.seen if isinstance(report, ResourceLogged))


def offline(driver: Driver, resource: ResourceSpec, reason: StateChangeReason) -> None:
    driver.send(TakeOffline(resource=resource.resource, epoch=1, reason=reason))
    assert "" == driver.wait_state(resource, ResourceState.OFFLINE).detail


@needs_server
def test_clients_find_the_name_and_what_it_offers(driver: Driver, server: NameServer) -> None:
    """A move leaves the records, so that nobody remembers that there is no such name; an administrator does not."""
    offer = {"PublishPTRRecords": 1, "Aliases": ("files", "www"), "Services": ("_smb._tcp 445 path=/x",)}
    name = named(where(server), **offer)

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
    # No zone of this server has the name of the other address, which is only told.
    assert f"the name of the address {SIX} was not changed: the DNS server 127.0.0.1 is not responsible" in said(driver)
    assert expected == {asked: server.ask(*asked) for asked in expected}

    offline(driver, name, StateChangeReason.MOVE)
    assert expected == {asked: server.ask(*asked) for asked in expected}
    assert ResourceState.ONLINE is driver.online(name).state
    offline(driver, name, StateChangeReason.ADMINISTRATOR)
    assert {()} == {tuple(server.ask(*asked)) for asked in expected}


@needs_server
def test_a_change_is_taken_over_while_it_is_online(driver: Driver, server: NameServer) -> None:
    before = named(where(server), Aliases=("files",))
    assert ResourceState.ONLINE is driver.online(before).state

    driver.send(OpenResource(spec=named(where(server), Aliases=("www",))))

    wait_until(lambda: server.ask("www.corp.test", "CNAME"), "the new alias is known")
    assert [] == server.ask("files.corp.test", "CNAME")
    assert [ADDRESS] == server.ask("fs1.corp.test")


@needs_server
@pytest.mark.parametrize("required", [0, 1])
def test_a_name_of_somebody_else_is_refused(driver: Driver, server: NameServer, required: int) -> None:
    """Whatever the DNS is needed for; and nothing is left of the attempt."""
    failed = driver.online(named(where(server), "taken", Aliases=("free",), RequireDNS=required))

    assert ResourceState.FAILED is failed.state
    assert "somebody else has the name taken.corp.test (A 10.77.0.99)" in failed.detail
    assert ["10.77.0.99"] == server.ask("taken.corp.test")
    assert [] == server.ask("free.corp.test", "CNAME")


def change_by_hand(server: NameServer, name: str, kind: str, text: str = "") -> None:
    """Replace all records of a name, as an administrator would with nsupdate."""
    zones = Zones(server.address, server.port, read_key(KEY))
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

    (warning,) = [each for each in driver.seen if isinstance(each, WarningChanged)]
    assert "somebody else has the name taken.corp.test (A 10.77.0.99)" in warning.text
    assert ["10.77.0.99"] == server.ask("taken.corp.test")
    assert ["fs1.corp.test."] == server.ask("free.corp.test", "CNAME")
    change_by_hand(server, "taken", "A")
    assert "" == driver.wait(WarningChanged).text
    assert ["fs1.corp.test."] == server.ask("taken.corp.test", "CNAME")


@needs_server
def test_an_alias_that_somebody_else_has_taken_since_is_left_alone(server: NameServer) -> None:
    ours = publisher(server, extras=("www",))
    ours.publish()
    change_by_hand(server, "www", "CNAME", "other.corp.test.")
    ours.publish()
    assert ["other.corp.test."] == server.ask("www.corp.test", "CNAME")
    assert ["www"] == list(ours.taken_aliases)


@needs_server
def test_servers_that_are_set_while_it_is_online_are_used_at_once(driver: Driver, server: NameServer) -> None:
    """A later change that would keep it offline on the next node is rejected."""
    assert ResourceState.ONLINE is driver.online(named(where(server), DnsServers=(), TsigKey="")).state
    driver.send(OpenResource(spec=named(where(server))))
    wait_until(lambda: server.ask("fs1.corp.test") == [ADDRESS], "the name is published")

    driver.send(OpenResource(spec=named(where(server), key="cluster:AAAA", RequireDNS=1)))
    assert "another secret" in driver.wait(ReloadFailed).text
    driver.send(OpenResource(spec=named(where(server), "taken")))
    assert "somebody else has the name taken" in driver.wait(ReloadFailed).text


@needs_server
def test_wrong_records_are_corrected_while_it_is_online(driver: Driver, server: NameServer) -> None:
    assert ResourceState.ONLINE is driver.online(named(where(server), RequireDNS=1)).state
    change_by_hand(server, "fs1", "A", "10.77.1.201")
    wait_until(lambda: server.ask("fs1.corp.test") == [ADDRESS], "the address is corrected")


@needs_server
def test_correct_records_need_no_update(server: NameServer) -> None:
    """Otherwise every verification would raise the serial number of the zone."""
    extras = (ADDRESS, SIX, "Files", "taken", "_smb._tcp 445 path=/X", "_ipp._tcp 631")
    ours = publisher(server, addresses=(ADDRESS, "FD77:0::9"), extras=extras)
    assert not ours.is_current()
    ours.publish()
    serial = server.ask("corp.test", "SOA")
    assert ours.is_current()
    assert serial == server.ask("corp.test", "SOA")


@needs_server
@pytest.mark.parametrize("late", ["first publication", "publication", "withdrawal"])
def test_a_late_update_of_a_former_owner_is_refused(
    server: NameServer, monkeypatch: pytest.MonkeyPatch, late: str
) -> None:
    """The group moves while the update is on its way, and the former owner does not try again."""
    owners, send = ["former"], Zones.send
    later = publisher(server, addresses=("10.77.0.10",))
    wanted = VirtualServer(identity="r1", name="fs1", suffix="corp.test", addresses=(ADDRESS,), extras=())
    former = Publisher(
        wanted, servers=[(server.address, server.port)], key=read_key(KEY), ttl_s=20, is_owner=lambda: len(owners) == 1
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
        with pytest.raises(ClusterError, match="no longer has"):
            former.publish()
    assert ["10.77.0.10"] == server.ask("fs1.corp.test")


@needs_server
def test_a_server_that_is_down_is_asked_again(driver: Driver, server: NameServer) -> None:
    """Where the DNS is not required the name goes online with a warning; else it fails and says why."""
    server.stop()

    failed = driver.online(named(where(server), RequireDNS=1))
    assert ResourceState.FAILED is failed.state
    assert "the DNS server 127.0.0.1 does not answer" in failed.detail
    assert ResourceState.ONLINE is driver.online(named(where(server)), epoch=2).state
    assert 1 == said(driver).count("the next attempt follows in 5 s")

    server.start()
    wait_until(lambda: server.ask("fs1.corp.test"), "the name is published after all")


def test_a_server_that_says_nothing_holds_up_nobody(driver: Driver) -> None:
    """It takes connections and never answers. Offline does not wait for it for long, either."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        name = named(f"127.0.0.1:{silent.getsockname()[1]}")
        begin_s = time.monotonic()
        assert ResourceState.ONLINE is driver.online(name).state
        assert time.monotonic() - begin_s < 5
        offline(driver, name, StateChangeReason.ADMINISTRATOR)


def test_without_a_server_it_is_a_name_for_programs(driver: Driver, tmp_path: Path) -> None:
    """Which NetBIOS may know by another one."""
    long = replace(named("unused", "FINANCE-DATABASE"), private={"Name": "FINANCE-DATABASE"})
    assert ResourceState.ONLINE is driver.online(long).state
    assert "clients that use NetBIOS know it as FINANCE-DATABAS" in said(driver)

    line = f"sh -c 'uname -n > {tmp_path}/told; exec sleep 1000'"
    app = spec("app", "Generic Application", CommandLine=line, UseNetworkName=1)
    assert "cluster res" in driver.online(app).detail
    known = ProviderSpec(name="name", type="Network Name", private={"Name": "FS1"})
    assert ResourceState.ONLINE is driver.online(replace(app, providers=(known,)), epoch=2).state
    wait_until(lambda: (tmp_path / "told").exists() and (tmp_path / "told").read_text() == "FS1\n", "it has told")


def publisher(server: NameServer, *others: tuple[str, int], identity: str = "r1", **more: object) -> Publisher:
    """For fs1 unless said otherwise."""
    key = str(more.pop("key", KEY))
    fields = {"name": "fs1", "suffix": "corp.test", "addresses": (ADDRESS,), "extras": (), **more}
    wanted = VirtualServer(identity=identity, **fields)  # type: ignore[arg-type]
    return Publisher(wanted, servers=[*others, (server.address, server.port)], key=read_key(key), ttl_s=20)


@needs_server
def test_who_has_a_name(server: NameServer) -> None:
    """Who has published it, and who has the address that it means."""
    publisher(server).publish()
    # The resource got another address, and was made anew with that.
    publisher(server, addresses=("10.77.0.10",), extras=("old",)).publish()
    publisher(server, addresses=("10.77.0.10",), identity="r2", extras=("new",)).publish()
    assert (["10.77.0.10"], [], ["fs1.corp.test."]) == (
        server.ask("fs1.corp.test"),
        server.ask("old.corp.test", "CNAME"),
        server.ask("new.corp.test", "CNAME"),
    )
    publisher(server, name="hand", addresses=("10.77.0.200",)).publish()
    with pytest.raises(ClusterError, match="somebody else has the name fs1"):
        publisher(server).publish()
    publisher(server).withdraw()
    assert ["10.77.0.10"] == server.ask("fs1.corp.test")


@needs_server
@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"key": ""}, "refuses the change"),
        ({"key": f"guest:{SECRET}"}, "refuses the change"),
        ({"key": f"nobody:{SECRET}"}, "does not know the key"),
        ({"key": "cluster:AAAA"}, "another secret"),
        ({"suffix": "other.test"}, "is not responsible for fs1.other.test"),
        ({"suffix": ".".join(["x" * 60] * 5)}, "cannot stand in the DNS"),
    ],
)
def test_a_server_that_refuses(server: NameServer, changes: dict[str, str], words: str) -> None:
    with pytest.raises(ClusterError, match=words) as refused:
        publisher(server, **changes).publish()
    assert refused.value.code == "dns-failed"


@needs_server
def test_the_first_server_that_works_is_used(server: NameServer) -> None:
    with socket.create_server(("127.0.0.1", 0)) as closed:
        gone = closed.getsockname()
    publisher(server, gone).publish()
    assert [ADDRESS] == server.ask("fs1.corp.test")
