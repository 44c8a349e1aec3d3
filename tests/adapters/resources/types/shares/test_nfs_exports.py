"""NFS Share with the real Ganesha, on a node that has link-local IPv6 addresses."""

import re
import struct
import sys
from dataclasses import replace

import pytest

from clussvc.model.monitor_messages import OpenResource, ResourceLogged
from clussvc.resources.types.shares.nfs.export_ids import ExportIds
from clussvc.resources.types.shares.nfs.ganesha_check import last_error
from tests.adapters.resources.types.conftest import FIRST, SECOND, needs, rejected
from tests.waiting import wait_until

real = needs(nfs_cat="libnfs-utils", **{"ganesha.nfsd": "nfs-ganesha-vfs"})
PUTFH, PUTROOTFH, LOOKUP, GETFH = 22, 24, 15, 10
CLIENT = f"""
import socket, struct, sys
with socket.create_connection(({FIRST!r}, 2049), 20, source_address=("", 999)) as server:
    server.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))  # Frees the reserved port at once.
    server.sendall(bytes.fromhex(sys.argv[1]))
    print(server.recv(4096).hex())
"""


def opaque(data):
    return struct.pack(">I", len(data)) + data + bytes(-len(data) % 4)


def compound(site, count, operations):
    """Send a COMPOUND request, and return its status and the rest of the reply."""
    call = struct.pack(">7I", 1, 0, 2, 100003, 4, 1, 1) + opaque(bytes(20)) + bytes(16)
    call += struct.pack(">I", count) + operations
    reply = bytes.fromhex(site.run(sys.executable, "-c", CLIENT, (struct.pack(">I", 1 << 31 | len(call)) + call).hex()))
    return int.from_bytes(reply[28:32], "big"), reply[32:]


def handle_of(site, name):
    status, rest = compound(site, 3, struct.pack(">2I", PUTROOTFH, LOOKUP) + opaque(name) + struct.pack(">I", GETFH))
    assert status == 0
    return rest[32:]


def is_valid(site, handle):
    return compound(site, 2, struct.pack(">I", PUTFH) + handle + struct.pack(">I", LOOKUP) + opaque(b"file"))[0] == 0


def read(site, share, at=FIRST):
    return site.run("nfs-cat", f"nfs://{at}/{share}/file?version=4", check=False)


def share(site, **values):
    for name in ("data", "hr", "pub", "new"):
        (site.disk / name).mkdir(exist_ok=True)
        (site.disk / name / "file").write_text(name)
    return site.resource("NFS Share", **{"ShareName": "data", "Path": "data", "GracePeriod": 0, **values})


def change(site, resource, **values):
    changed = replace(resource, private={**resource.private, **values})
    site.driver.send(OpenResource(spec=changed))
    assert (
        "reloaded without going offline"
        in site.driver.wait(ResourceLogged, lambda each: each.resource == resource.resource).text
    )
    return changed


@real
def test_handles_stay_with_their_share(site):
    nfs = site.online(share(site, FurtherShares=("hr=hr", "pub=pub")))
    hr, pub = handle_of(site, b"hr"), handle_of(site, b"pub")
    nfs = change(site, nfs, FurtherShares=("pub=pub",))
    assert (read(site, "pub"), is_valid(site, pub), is_valid(site, hr)) == ("pub", True, False)
    site.kill(nfs)
    site.online(nfs)
    assert (is_valid(site, pub), is_valid(site, hr)) == (True, False)

    nfs = change(site, nfs, FurtherShares=("pub=new",))
    assert (read(site, "pub"), is_valid(site, pub)) == ("new", False)
    change(site, nfs, Path="hr", FurtherShares=())
    assert read(site, "data") == "hr"


@real
def test_a_removed_directory_does_not_fail_the_other_shares(site):
    nfs = site.online(share(site, FurtherShares=("pub=pub",), looks_alive_interval_ms=100))
    (site.disk / "pub").rename(site.disk / "renamed")
    site.driver.wait(ResourceLogged, lambda each: "are gone, and will be exported" in each.text)
    site.kill(nfs)
    site.online(nfs)
    assert read(site, "data") == "data"
    (site.disk / "renamed").rename(site.disk / "pub")
    wait_until(lambda: read(site, "pub") == "pub", "it is exported again")


@real
def test_networks_of_every_size_are_exported(site):
    nfs = site.online(share(site, Access=(FIRST, "grant", "C", "::/0", "deny", "F", "0.0.0.0/0", "deny", "F")))
    assert read(site, "data") == "data"
    nfs = change(site, nfs, Access=("192.0.2.1", "grant", "C", "0.0.0.0/0", "deny", "F"))
    wait_until(lambda: read(site, "data") != "data", "this client is denied")
    site.kill(nfs)
    site.online(nfs)  # The health check is not denied.
    change(site, nfs, Access=("::/0", "deny", "F", "0.0.0.0/0", "grant", "R"))
    wait_until(lambda: read(site, "data") == "data", "every IPv4 client reads")


@real
def test_the_resource_is_not_online_unless_every_share_is_exported(site):
    why = site.fails(share(site, FurtherShares=("kernel=/proc/sys",)))
    assert "does not export /kernel" in why and "/proc/sys" in why and "DBUS" not in why


@real
def test_the_server_listens_only_at_the_address_of_its_group(site):
    site.online(share(site))
    site.online(share(site, at=SECOND, Path="pub", StateFolder="second"))
    assert (read(site, "data"), read(site, "data", SECOND)) == ("data", "pub")
    assert sorted(re.findall(r"([\d.*]+)\]?:2049", site.run("ss", "-ltnH"))) == [FIRST, SECOND]


@real
def test_at_an_ipv6_address(site):
    site.run("ip", "address", "replace", "fd77::51/64", "dev", "eth0", "nodad")
    access = ("fd77::9", "grant", "C", "fd77::100/120", "grant", "R", "fd78::/64", "grant", "R", "::/0", "deny", "F")
    nfs = share(site, at="fd77::51", Access=access)
    (site.disk / "data").chmod(0o700)  # The health check needs no rights in the directory.
    site.online(nfs)


@pytest.mark.parametrize("upgraded", [False, True])
def test_ids_of_the_previous_release_are_kept(tmp_path, upgraded):
    shares = {name: tmp_path / name for name in ("pub", "data", "new")}
    if upgraded:  # The group has been on an upgraded node, and then on an old one again.
        ids = ExportIds(tmp_path)
        ids.assign({"pub": shares["pub"]})
        ids.save()
    lines = (
        f'EXPORT {{ Export_Id = {n}; Path = "{tmp_path}/{x}"; Pseudo = "/{x}";' for n, x in ((1, "data"), (2, "pub"))
    )
    (tmp_path / "ganesha.conf").write_text("\n".join(lines))
    for _ in range(2):
        ids = ExportIds(tmp_path)
        assert [each.id for each in ids.assign(shares)] == [2, 1, 3]
        ids.save()


def test_the_fatal_line_is_reported_instead_of_the_backtrace():
    log = "a[main] main :MAIN :FATAL :Failed to set PR_SET_IO_FLUSHER\n" + "libganesha_nfsd.so(+0x5d) [0x7f]\n" * 9
    assert last_error(log) == "Failed to set PR_SET_IO_FLUSHER"


@real
def test_version_3_needs_no_rpcbind_and_ganesha_checks_settings(site):
    """The other tests of these features are in ``tests/file_servers``."""
    site.online(share(site, ShareName="/srv/data", Versions=("3",)))
    assert site.run("nfs-cat", f"nfs://{FIRST}/srv/data/file?version=3") == "data"
    problem = rejected("NFS Share", ShareName="data", Path="/srv", ShareSettings=("data:MaxReed=4096",))
    assert problem.startswith("Ganesha rejects 'MaxReed = 4096': Unknown parameter") and problem.count("rejects") == 1
