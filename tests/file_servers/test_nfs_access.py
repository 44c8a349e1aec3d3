"""Access lists and settings of an NFS Share with the real Ganesha."""

import pytest

from clussvc.resources.types.shares.nfs import version3
from tests.adapters.resources.types.conftest import FIRST, rejected
from tests.adapters.resources.types.shares.test_nfs_exports import change
from tests.file_servers.nfs_site import *  # noqa: F403
from tests.file_servers.nfs_site import ANNA, OTHER, OTTO, client, real, share, warnings, write_file
from tests.lab.nfs_client import RefusedError
from tests.waiting import wait_until

pytestmark = real
NOBODY = "65534:65534"
HOSTS = f"127.0.0.1 localhost\n{ANNA} anna.lab.example\n{OTTO} otto.example\n"


def rights(site, path="/data"):
    return [client(site, each).rights(path) for each in (ANNA, OTTO, OTHER)]


def stop_dns(site):
    """Leave only a DNS server that is not running. With a source after it, the C library calls every name unknown."""
    write_file(site, "/etc/resolv.conf", "nameserver 127.0.0.1\n")
    site.run("sed", "-i", "s/^hosts:.*/hosts: dns files/", "/etc/nsswitch.conf")
    write_file(site, "/etc/hosts", "127.0.0.1 localhost\n")


def test_rights_per_share_and_client(site):
    access = (
        f"hr 10.77.0.0/255.255.255.0(ro) {ANNA}(rw,no_root_squash) {OTTO}(rw,all_squash,anonuid=7,anongid=8,insecure)",
    )
    nfs = site.online(share(site, FurtherShares=("hr=hr",), Access=(OTHER, "grant", "R"), ShareAccess=access))
    assert (rights(site), rights(site, "/hr")) == (["none", "none", "read"], ["0:0", "7:8", "read"])
    assert [client(site, each, uid=5, gid=6).rights("/hr") for each in (ANNA, OTTO)] == ["5:6", "7:8"]
    assert [client(site, each, reserved=False).rights("/hr") for each in (ANNA, OTTO)] == ["none", "7:8"]
    change(site, nfs, ShareAccess=(f"hr *(rw) {OTTO}(deny)",))
    wait_until(lambda: rights(site, "/hr") == [NOBODY, "none", NOBODY], "the new rights apply")


@pytest.mark.parametrize(
    ("access", "admits_users"),
    [
        ({}, False),
        ({"Access": ("10.77.0.0/24", "grant", "C")}, False),
        ({"ShareAccess": ("data 10.77.0.0/24(rw)",)}, False),
        ({"ShareAccess": ("data 10.77.0.0/24(rw,insecure)",)}, True),
    ],
    ids=["no list", "Access", "ShareAccess", "insecure"],
)
def test_only_root_on_a_client_can_speak_for_its_users(site, access, admits_users):
    nfs = share(site, **access)
    site.run("install", "-o", "2001", "-m", "600", site.disk / "hr/file", site.disk / "data/pay")
    site.online(nfs)
    as_nobody = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups")

    for version in (3, 4):
        read = ("nfs-cat", f"nfs://{FIRST}/data/pay?version={version}&uid=2001")
        assert site.run(*read) == "hr"
        assert admits_users == (site.run(*as_nobody, *read, check=False) == "hr")


def test_ipv6_networks_with_long_prefixes(site):
    for address in ("fd77::51", "fd77::161", "fd77::261"):
        site.run("ip", "address", "replace", f"{address}/64", "dev", "eth0", "nodad")
    site.online(share(site, at="fd77::51", ShareAccess=("data fd77::100/120(rw) fd77::/64(ro)",)))
    assert [client(site, each, "fd77::51").rights("/data") for each in ("fd77::161", "fd77::261")] == [NOBODY, "read"]


def test_wildcards_and_netgroups(site):
    write_file(site, "/etc/hosts", HOSTS)
    write_file(site, "/etc/netgroup", "office (otto.example,,)\n")
    access = ("data ?nna.*.example(rw) @office(ro)", "hr @ofice(ro) *.lab.example(ro)")
    nfs = site.online(share(site, FurtherShares=("hr=hr",), ShareAccess=access))
    assert (rights(site), rights(site, "/hr")) == ([NOBODY, "read", "none"], ["read", "none", "none"])
    assert "@ofice cannot be looked up (no such netgroup)" in warnings(site, nfs)["client-names"]
    site.kill(nfs)
    stop_dns(site)
    site.online(nfs)
    assert rights(site) == ["none", "read", "none"], "the addresses of a netgroup's members are remembered"


def test_host_names_follow_dns_and_survive_its_outage(site):
    write_file(site, "/etc/hosts", HOSTS)
    access = ("data anna.lab.example(rw,no_root_squash) otto.example(ro) *(rw)",)
    nfs = site.online(share(site, ShareAccess=access, is_alive_interval_ms=200))
    assert (rights(site), warnings(site, nfs)) == (["0:0", "read", NOBODY], {})

    write_file(site, "/etc/hosts", HOSTS.replace(OTTO, OTHER))
    wait_until(lambda: rights(site) == ["0:0", NOBODY, "read"], "the rights follow the name")

    site.kill(nfs)
    stop_dns(site)
    site.online(nfs)
    assert rights(site) == ["0:0", NOBODY, "read"]
    assert "its last known addresses are used" in warnings(site, nfs)["client-names"]

    site.kill(nfs)
    (site.disk / ".nfs/hosts.json").unlink()
    site.online(nfs)
    assert rights(site) == ["read"] * 3, "any client might be otto"

    write_file(site, "/etc/hosts", HOSTS)
    wait_until(lambda: rights(site) == ["0:0", "read", NOBODY] and not warnings(site, nfs), "the names resolve again")


def test_a_user_with_more_than_16_groups(site):
    groups = "".join(f"many{number}:x:{number}:many\n" for number in range(7001, 7021))
    site.run("sh", "-ec", "cat >>/etc/group; echo many:x:7000:7000::/:/bin/false >>/etc/passwd", input=groups)
    nfs = share(site)
    site.run("sh", "-ec", f"chgrp 7020 {site.disk}/data; chmod 775 {site.disk}/data")
    site.online(nfs)
    user = client(site, uid=7000, gid=7000)
    assert user.rights("/data") == "read"
    change(site, nfs, ManageGroups=1)
    wait_until(lambda: user.rights("/data") == "7000:7000", "the node's groups count")


def test_settings_take_effect(site):
    server = ("NFS_CORE_PARAM.Readdir_Max_Count=64", "log.components.export=INFO", "NFSV4.only_numeric_owners=false")
    site.online(share(site, Settings=server, ShareSettings=("data:MaxOffsetWrite=512",)))
    anna = client(site)
    file = anna.lookup(anna.mount("/data"), "file")
    anna.write(file, bytes(512))
    with pytest.raises(RefusedError):
        anna.write(file, bytes(513))
    assert site.run("nfs-cat", f"nfs://{FIRST}/data/inner/file?version=4") == "data/inner"


@pytest.mark.parametrize(
    ("name", "item", "expected"),
    [
        ("Settings", "NFS_CORE_PARAM.RPC_Max_Conections=5", "Unknown parameter"),
        ("Settings", "NFS_CORE_PARAM.RPC_Max_Connections=0", "out of range"),
        ("Settings", "NFSV4.Delegations=perhaps", "Delegations"),
        ("Settings", "MDCACHE.Dir_Chunk=many", "Dir_Chunk"),
        ("Settings", "LOG.COMPONENTS.NOTHING=INFO", "NOTHING"),
        ("Settings", "EXPORT_DEFAULTS.Attr_Expiration=1", "Attr_Expiration"),
        ("Settings", "NFS_KRB5.Nothing=1", "Nothing"),
        ("Settings", "NFS_IP_NAME.Nothing=1", "Nothing"),
        ("ShareSettings", "data:MaxRead=1", "MaxRead"),
        ("ShareSettings", "data:MaxReed=65536", "MaxReed"),
        ("ShareSettings", "data:MaxRead=1:2", "MaxRead"),
    ],
)
def test_ganesha_rejects_mistakes(name, item, expected):
    found = rejected("NFS Share", ShareName="data", Path="/srv/data", **{name: (item,)})
    assert found.startswith("Ganesha rejects") and expected in found


@pytest.mark.parametrize("name", ["/srv/nfs/data", "/"])
def test_ganesha_accepts_valid_settings(name, monkeypatch):
    monkeypatch.setattr(version3, "missing", lambda **_: ())  # This machine may run rpcbind.
    values = {"Settings": ("MDCACHE.Dir_Chunk=0",), "ShareSettings": (f"{name}:Attr_Expiration_Time=0",)}
    assert not rejected("NFS Share", ShareName=name, Path="/srv/data", Versions=("3",), **values)
