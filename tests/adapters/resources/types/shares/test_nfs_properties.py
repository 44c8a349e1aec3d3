"""The properties of the NFS types, and the parts of an NFS Share that need no server."""

import struct

import pytest

from clussvc.admin.list_values import items_of
from clussvc.resources.types.shares import preload
from clussvc.resources.types.shares.nfs import client_names, rpc, version3
from clussvc.resources.types.shares.nfs.access import Level, from_exports
from clussvc.resources.types.shares.nfs.client_names import Answer, ClientNames
from clussvc.resources.types.shares.nfs.kerberos import service_realms
from clussvc.resources.types.shares.nfs.lock_clients import KEEP_S, LockClients
from clussvc.resources.types.shares.nfs.rpc_services import SM_MON, SM_UNMON, Caller, RpcServices
from clussvc.resources.types.shares.nfs_share import NFSShare
from tests.adapters.resources.types.conftest import refusal, rejected

WRONG = [
    ({"Versions": ("2",)}, "'2' is not supported"),
    ({"Versions": ("3",), "Version3Locks": 1, "GracePeriod": 0}, "needs a GracePeriod"),
    ({"SecurityFlavors": ("kerberos",)}, "not a security flavor"),
    ({"SecurityFlavors": ("krb5p",)}, "set Keytab"),
    ({"ShareAccess": ("data *(sec=krb5i)",)}, "set Keytab"),
    ({"Keytab": 'a"; }'}, "Keytab is"),
    ({"IdmapDomain": "a\n[Mapping]"}, "IdmapDomain is"),
    ({"FurtherShares": ("data/inner=/elsewhere",)}, "give it the path /srv/inner"),
    ({"FurtherShares": ("/data/=/elsewhere",)}, "two shares"),
    ({"Access": ("10.0.0.300", "grant", "C")}, "10.0.0.300"),
    ({"Access": ("*.guests.example", "deny", "F", "Everyone", "grant", "C")}, "greater rights of *"),
    ({"ShareAccess": ("data *(rw) @lab(ro)",)}, "greater rights of *"),
    ({"ShareAccess": ("data @lab(rw) *(ro,no_root_squash)",)}, "greater rights of *"),
    ({"ShareAccess": ("data *.lab.example(ro) @all(rw)",)}, "greater rights of @all"),
    ({"ShareAccess": ("data host (rw)",)}, "without spaces"),
    ({"ShareAccess": ("data host;}(rw)",)}, "is not a client"),
    ({"ShareAccess": ("data *(async)",)}, "'async' is not supported"),
    ({"ShareAccess": ("data *(anonuid=-1)",)}, "anonuid is '-1'"),
    ({"ShareAccess": ("data *(sec=sys,ro,sec=none,rw)",)}, "give one sec="),
    ({"ShareAccess": ("data",)}, "no client is given"),
    ({"ShareAccess": ("date *(rw)",)}, "there is no share 'date'"),
    ({"ShareAccess": ("data *(rw)", "/data *(ro)")}, "two items"),
    ({"Settings": ("NFS_CORE_PARAM.bind_ADDR=0.0.0.0",)}, "address of its group"),
    ({"Settings": ("NFSv4.RecoveryRoot=/tmp",)}, "set StateFolder"),
    ({"Settings": ("Graceless=true",)}, "set GracePeriod"),
    ({"Settings": ("NFSV4.Minor_Versions=1, 2",)}, "must include 0"),
    ({"Settings": ("%include /etc/ganesha/ganesha.conf",)}, "cannot check what it reads"),
    ({"Settings": ("%url rados://a/b",)}, "cannot check what it reads"),
    ({"Settings": ("MDCACHE.Dir_Chunk=0; } NFSV4 { Graceless = true",)}, "without braces"),
    ({"Settings": ("MDCACHE.Dir_Chunk=0\n%include /a",)}, "without braces"),
    ({"Settings": ('MDCACHE.Dir_Chunk="a\\"',)}, "without braces"),
    ({"Settings": ("MDCACHE.Dir_Chunk=0", "mdcache.dir_chunk=1")}, "given twice"),
    ({"Settings": ("EXPORT.MaxRead=4096",)}, "needs a share"),
    ({"Settings": ("RADOS_URLS.watch_url=a",)}, "cannot be changed"),
    ({"Settings": ("LOG.COMPONENTS.ALL=NULL",)}, "must be one of EVENT"),
    ({"ShareSettings": ("data:Export_Id=7",)}, "file handles"),
    ({"ShareSettings": ("data:Path=/",)}, "set Path"),
    ({"ShareSettings": ("data:Squash=None",)}, "ShareAccess"),
    ({"ShareSettings": ("other:MaxRead=4096",)}, "there is no share 'other'"),
]


@pytest.mark.parametrize(("values", "expected"), WRONG)
def test_invalid_properties_are_refused(values, expected):
    assert expected in refusal("NFS Share", **{"ShareName": "data", "Path": "/srv", **values})


def test_a_pattern_may_have_more_rights_than_the_rest():
    access = ("data *(ro) @admins(rw) *.lab.example(rw,no_root_squash) 1st-host(deny)",)
    assert not refusal("NFS Share", ShareName="data", Path="/srv", ShareAccess=access)


def test_the_kernel_type_names_what_it_lacks():
    assert "does not support Kerberos" in refusal("Kernel NFS Share", Path="/srv", Clients="*(sec=krb5)")
    assert not refusal("Kernel NFS Share", Path="/srv", Clients="host(rw,all_squash,anonuid=7) @lab(rw) *(ro)")


@pytest.mark.parametrize(
    ("name", "items"),
    [
        ("ShareAccess", ["a host(rw,sync) *(ro,sec=krb5:sys)", "/srv/b *(ro)"]),
        ("Settings", ["NFSV4.Minor_Versions=0, 1", "MDCACHE.Dir_Chunk=0"]),
        ("ShareSettings", ["a:Transports=TCP,UDP", "/srv/b:MaxRead=4096"]),
    ],
)
def test_commas_inside_an_item_need_no_quotes(name, items):
    text = ",".join(items)
    assert tuple(items) == items_of(
        NFSShare.info.property_named(name), text, tuple(each.strip() for each in text.split(","))
    )


@pytest.fixture
def answers(monkeypatch):
    """Replace the name service by a table. A name that is not in it does not exist."""
    table = {}
    unknown = Answer(error="unknown", is_unknown=True)
    monkeypatch.setattr(client_names, "look_up", lambda name: table.get(name, unknown))
    monkeypatch.setattr(client_names, "WAIT_S", 60.0)
    return table


def levels(state, text):
    rules, names = from_exports(text, ("sys",)), ClientNames(state)
    names.refresh([rules])
    return [(each.client, each.rights.level) for each in names.resolved(rules)]


def test_a_name_that_does_not_resolve_never_widens_access(answers, tmp_path):
    host, rest = "192.0.2.7/32", ("*", Level.WRITE)
    assert [("*", Level.READ)] == levels(tmp_path, "host(ro) *(rw)")
    assert [("@a", Level.READ), ("@b", Level.READ)] == levels(tmp_path, "@a(ro) @b(rw)")
    answers["host"] = Answer(addresses=(host,))
    assert [(host, Level.READ), rest] == levels(tmp_path, "host(ro) *(rw)")
    answers["host"] = Answer(error="no reply")
    assert [(host, Level.READ), rest] == levels(tmp_path, "host(ro) *(rw)")
    del answers["host"]
    assert [(host, Level.DENIED), rest] == levels(tmp_path, "host(ro) *(rw)")
    assert [("*", Level.READ)] == levels(tmp_path, "host(rw) *(ro)")


@pytest.mark.usefixtures("answers")
def test_a_mistyped_name_is_refused_if_others_would_lose_rights():
    def typed(clients):
        return rejected("NFS Share", ShareName="data", Path="/srv", ShareAccess=(f"data {clients}",))

    assert typed("hots(ro) *(rw)").startswith("hots cannot be looked up")
    assert typed("hots(rw) *(ro)").startswith("clussvc-remark:warning hots cannot be looked up")
    assert "ignores the network fd77::/112" in typed("fd77::/112(ro) *(rw)")


@pytest.mark.parametrize("online", [False, True])
def test_version_3_is_refused_where_it_cannot_be_served(monkeypatch, tmp_path, online):
    def typed(*versions):
        return rejected("NFS Share", disk=tmp_path, online=online, ShareName="data", Path=".", Versions=versions)

    taken = set()
    monkeypatch.setattr(version3, "missing", lambda ports, **_: [f"port {x} is in use" for x in taken & {*ports}])
    assert "" == typed("3", "4")
    taken.add(rpc.PORTMAP_PORT)
    assert typed("3", "4").startswith("Versions: port 111 is in use") and "" == typed("4")
    taken.clear()
    monkeypatch.setattr(preload, "RPCBIND_REDIRECT", "clussvc.system.native._absent")
    assert "_absent is missing" in typed("3")


def test_keytab_realms(tmp_path):
    def entry(realm, service):
        body = struct.pack(">H", 2) + b"".join(struct.pack(">H", len(x)) + x for x in (realm, service, b"name"))
        return struct.pack(">i", len(body)) + body

    path, deleted = tmp_path / "keytab", struct.pack(">i", -3) + bytes(3)
    with pytest.raises(ValueError, match="cannot be read"):
        service_realms(path)
    for content, problem in (
        (b"text", "not a keytab"),
        (b"\5\2" + entry(b"A", b"host"), "no key"),
        (b"\5\2\0", "damaged"),
    ):
        path.write_bytes(content)
        with pytest.raises(ValueError, match=problem):
            service_realms(path)
    path.write_bytes(b"\5\2" + entry(b"A", b"host") + deleted + entry(b"B", b"nfs"))
    assert service_realms(path) == ("B",)


def services(state):
    def ignore(*_):
        pass

    callbacks = {"on_server_ready": ignore, "on_client_restart": ignore}
    return RpcServices(address="192.0.2.1", version4=True, clients=LockClients(state), state_number=1, **callbacks)


def status_call(server, procedure, *, is_server=True, now_s=0.0):
    message = rpc.call(1, rpc.STATUS, 1, procedure, rpc.encode("::ffff:192.0.2.7"))
    return rpc.results(1, server.answer(message, Caller(address="127.0.0.1", is_server=is_server), now_s)).number()


def test_a_client_is_recorded_until_well_after_its_last_lock(tmp_path):
    server = services(tmp_path)
    with pytest.raises(ValueError, match="failed"):
        status_call(server, SM_MON, is_server=False)
    assert status_call(server, SM_MON) == 0
    server.clients.expire(10 * KEEP_S)
    status_call(server, SM_UNMON, now_s=10 * KEEP_S)
    server.clients.expire(10.5 * KEEP_S)
    successor = LockClients(tmp_path)
    successor.expire(20 * KEEP_S)
    assert successor.unnotified == LockClients(tmp_path).unnotified == {"192.0.2.7"}
    server.clients.expire(11 * KEEP_S)
    assert not LockClients(tmp_path).unnotified


def test_a_client_that_cannot_be_recorded_gets_no_lock(tmp_path):
    assert status_call(services(tmp_path / "missing"), SM_MON) == 1


def test_the_state_number_changes_even_if_the_clock_does_not(tmp_path):
    assert [LockClients(tmp_path).next_state_number(100) for _ in range(2)] == [101, 103]


def test_truncated_messages_are_harmless(tmp_path):
    server, message = services(tmp_path), rpc.call(1, rpc.PORTMAP, 2, 3, rpc.encode(rpc.MOUNT, 3))
    replies = {server.answer(message[:length], Caller(address="192.0.2.7"), 0) for length in range(len(message))}
    assert replies == {None, rpc.reply(1, rpc.GARBAGE_ARGUMENTS)}
