"""NFS version 3 with the real Ganesha: the port mapper, file handles and lock recovery."""

import shutil
import socket
import sys
import time
import uuid

import pytest

from clussvc.resources.types.shares.nfs import rpc
from tests.adapters.resources.types.conftest import FIRST, SECOND, needs
from tests.adapters.resources.types.shares.test_nfs_exports import change
from tests.file_servers.nfs_site import *  # noqa: F403
from tests.file_servers.nfs_site import ANNA, OTTO, client, pid_of, real, running, share, warnings, write_file
from tests.lab.nfs_client import DENIED, GRACE, GRANTED, NO_LOCKS, receive_notification, socket_in
from tests.loop_devices import ATTACH_LOOP
from tests.waiting import wait_until

pytestmark = real
VMWARE_HANDLE_BYTES_MAX = 56
SOCKET_ACTIVATION = """
import os, socket
local, stream, datagram = socket.socket(socket.AF_UNIX), socket.socket(), socket.socket(type=socket.SOCK_DGRAM)
stream.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
for each, address in ((local, "/run/rpcbind.sock"), (stream, ("127.0.0.1", 111)), (datagram, ("127.0.0.1", 111))):
    each.bind(address)
    each.set_inheritable(True)
local.listen(), stream.listen()
os.execvpe("rpcbind", ["rpcbind", "-f"], os.environ | {"LISTEN_PID": str(os.getpid()), "LISTEN_FDS": "3"})
"""
"""Starts rpcbind as systemd does if rpcbind.socket names only the loopback address."""


def read(site, path, at=FIRST):
    return site.run("nfs-cat", f"nfs://{at}{path}/file?version=3", check=False)


def test_servers_on_one_node_do_not_disturb_each_other(site):
    first = site.online(share(site, ShareName="/srv/nfs/data"))
    second = site.online(share(site, at=SECOND, Path="hr", StateFolder="second", Versions=("3",)))
    assert (read(site, "/srv/nfs/data"), read(site, "/data", SECOND)) == ("data", "hr")
    assert site.run("nfs-cat", f"nfs://{FIRST}/srv/nfs/data/file?version=4") == "data"
    assert site.run("nfs-cat", f"nfs://{SECOND}/data/file?version=4", check=False) != "hr"
    site.offline(first)
    assert read(site, "/data", SECOND) == "hr"
    site.online(first)
    site.kill(second)
    assert read(site, "/srv/nfs/data") == "data"


@needs(rpcinfo="rpcbind", showmount="nfs-common")
def test_the_usual_tools_see_the_server(site):
    site.online(share(site, GracePeriod=1))
    table = {tuple(line.split()[:4]) for line in site.run("rpcinfo", "-p", FIRST).splitlines()}
    assert {("100003", "3", "tcp", "2049"), ("100005", "3", "udp", "20048"), ("100021", "4", "tcp", "4045")} <= table
    assert f"{FIRST}.78.80" in site.run("rpcinfo", FIRST)
    for transport in ("tcp", "udp"):
        for program, version in (("nfs", 3), ("mountd", 3), ("nlockmgr", 4), ("status", 1)):
            assert "ready and waiting" in site.run("rpcinfo", "-T", transport, FIRST, program, version)
    assert "/data" in site.run("showmount", "-e", FIRST)


@needs(rpcinfo="rpcbind")
def test_the_rpcbind_of_the_node_is_named_if_it_takes_the_port(site):
    with running(site, "rpcbind", "-f"):
        wait_until(lambda: "portmapper" in site.run("rpcinfo", "-p", "127.0.0.1", check=False), "rpcbind runs")
        why = site.fails(share(site))
        assert "port 111 is taken" in why and "systemctl mask --now rpcbind.socket" in why
        site.offline(site.online(share(site, Versions=("4",))))


@needs(rpcinfo="rpcbind", **{"rpc.statd": "nfs-common"})
def test_beside_an_rpcbind_and_statd_at_the_addresses_of_the_node(site):
    """The node's own services keep their registrations, and hear nothing of the server's clients."""

    def table():
        return site.run("rpcinfo", "-p", "127.0.0.1", check=False)

    site.run(
        "sh", "-ec", "mount -t tmpfs own /var/lib/nfs; mkdir /var/lib/nfs/sm /var/lib/nfs/sm.bak; rm -f /run/rpcbind*"
    )
    with running(site, sys.executable, "-c", SOCKET_ACTIVATION):
        wait_until(lambda: "portmapper" in table(), "rpcbind runs")
        with running(site, "rpc.statd", "-F", "--no-notify"):
            wait_until(lambda: table().count("status") == 2, "rpc.statd runs")
            before, nfs = table(), site.online(share(site, GracePeriod=1))
            anna = client(site)
            file = anna.lookup(anna.mount("/data"), "file")
            wait_until(lambda: anna.lock(file) == GRANTED, "the grace period is over")
            assert (site.disk / ".nfs/nsm" / ANNA).exists() and not site.run("ls", "/var/lib/nfs/sm")
            assert table() == before
            site.offline(nfs)
            assert table() == before


@pytest.mark.parametrize("kind", ["ext4", "xfs"])
def test_handles_are_valid_when_the_disk_is_another_device(site, tmp_path, kind):
    if not shutil.which(f"mkfs.{kind}"):
        pytest.skip(f"needs mkfs.{kind}")
    image, handle, devices = tmp_path / "image", None, []
    site.run("sh", "-ec", f"truncate -s 300M {image}; mkfs.{kind} -q {image}; mkdir -p /run/blkid")
    nfs, point = share(site, Path="data/inner"), site.disk / "data/inner"
    try:
        for _ in range(2):
            devices.append(device := site.run(*ATTACH_LOOP, image))
            site.run("mount", device, point)
            site.run("sh", "-ec", f"echo kept >>{point}/file")
            # The node's cache may still describe the previous file system of a device.
            former = f'<device TIME="{time.time() + 0.1:.6f}" UUID="{uuid.uuid4()}" TYPE="{kind}">{device}</device>\n'
            write_file(site, "/run/blkid/blkid.tab", former)
            site.online(nfs)
            anna = client(site)
            handle = handle or anna.lookup(anna.mount("/data"), "file")
            assert anna.read(handle).startswith(b"kept") and len(handle) <= VMWARE_HANDLE_BYTES_MAX
            site.kill(nfs)
            site.run("umount", point)
    finally:
        site.kill(nfs)
        site.run("umount", point, check=False)
        site.run("losetup", "--detach", *devices)


@pytest.mark.parametrize(
    ("server", "holder", "rival"), [(FIRST, ANNA, OTTO), ("fd77::51", "fd77::61", "fd77::62")], ids=["ipv4", "ipv6"]
)
def test_locks_are_reclaimed_after_a_stop_and_after_a_crash(site, server, holder, rival):
    for address in (server, holder, rival) if ":" in server else ():
        site.run("ip", "address", "replace", f"{address}/64", "dev", "eth0", "nodad")
    nfs = site.online(share(site, at=server, GracePeriod=6))
    anna, otto, states = client(site, holder, server), client(site, rival, server), set()
    file = anna.lookup(anna.mount("/data"), "file")
    wait_until(lambda: anna.lock(file) == GRANTED, "the grace period is over")
    with socket_in(pid_of(site), holder, socket.SOCK_DGRAM) as status_monitor:
        status_monitor.bind((holder, rpc.PORTMAP_PORT))
        for stop in (site.offline, site.kill):
            stop(nfs)
            site.online(nfs)
            origin, name, state = receive_notification(status_monitor)
            assert (origin, name, state % 2) == (server, server, 1) and state not in states
            states.add(state)
            assert (otto.lock(file), anna.lock(file, reclaim=True)) == (GRACE, GRANTED)
    wait_until(lambda: otto.lock(file) != GRACE, "the grace period is over")
    otto.announce_restart(3)
    assert otto.lock(file) == DENIED
    anna.announce_restart(3)
    wait_until(lambda: otto.lock(file) == GRANTED, "the lock of the restarted client is released")


def test_a_client_that_cannot_be_notified_is_reported(site):
    nfs = site.online(share(site, GracePeriod=1, looks_alive_interval_ms=100))
    anna = client(site)
    file = anna.lookup(anna.mount("/data"), "file")
    wait_until(lambda: anna.lock(file) == GRANTED, "the grace period is over")
    site.kill(nfs)
    site.online(nfs)
    wait_until(lambda: ANNA in warnings(site, nfs).get("lock-recovery", ""), "the client is named")


@pytest.mark.parametrize(
    "values", [{"GracePeriod": 0}, {"GracePeriod": 1, "Version3Locks": 0}], ids=["no-grace", "off"]
)
def test_locks_that_would_be_lost_are_refused(site, values):
    site.online(share(site, **values))
    anna = client(site)
    assert anna.lock(anna.lookup(anna.mount("/data"), "file")) == NO_LOCKS
    assert ":4045" not in site.run("ss", "-ltun")


def test_shares_inside_the_root_and_inside_each_other(site):
    nested = {"ShareName": "/", "Path": ".", "FurtherShares": ("data=data", "/data/inner=data/inner")}
    access = ("/ *(ro)", "data *(rw)", "data/inner *(rw,all_squash,anonuid=7,anongid=8)")
    nfs = site.online(share(site, **nested, ShareAccess=access))
    rights = client(site).rights
    assert [rights(path) for path in ("/", "/data", "/data/inner")] == ["read", "65534:65534", "7:8"]
    change(site, nfs, FurtherShares=("data=data",), ShareAccess=access[:2])
    assert rights("/data/inner") == "65534:65534"
