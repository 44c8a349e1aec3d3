"""The kernel's NFS server, and the kernel's client with both servers. Run by ``script/test-kernels``."""

from __future__ import annotations

import os
import subprocess
import sys
from contextlib import ExitStack
from dataclasses import replace

import pytest

from clussvc.model.monitor_messages import ProviderSpec, TakeOffline, TerminateResource
from clussvc.model.states import ResourceState
from clussvc.resources.types.shares.kernel_nfs_share import KernelNFSShare
from cluster_cli.lab.lab import PREFIX, VIP, Lab
from tests.adapters.resources.conftest import COMMAND, Driver, spec

pytestmark = pytest.mark.suite("adapters")

emulated = pytest.mark.skipif(not os.environ.get("CLUSSVC_EMULATED"), reason="needs the NFS of script/test-kernels")

WRITER = """
import fcntl, os, subprocess, sys
subprocess.run(["mount", "-t", "nfs4", "-o", "vers=4.2,soft,timeo=600", sys.argv[1], "/mnt"], check=True)
file = os.open("/mnt/file", os.O_WRONLY | os.O_CREAT)
fcntl.lockf(file, fcntl.LOCK_EX)
for line in sys.stdin:
    os.write(file, line.encode())
    os.fsync(file)
    print(line, end="", flush=True)
os.close(file)
subprocess.run(["umount", "/mnt"], check=True)
"""
"""A client that writes under a lock. Linux returns EIO if the lock was lost."""


def must(node, line):
    done = node.run("sh", "-ec", line)
    assert not done.returncode, done.stderr
    return done.stdout


@pytest.fixture
def machines(tmp_path):
    """Provide two nodes with a monitor each, and a disk."""
    subprocess.run(["mkfs.ext4", "-q", "-F", tmp_path / "disk", "32M"], check=True)
    with Lab(directory=tmp_path, nodes=2) as lab, ExitStack() as stack:
        drivers = {}
        for node in lab.nodes:
            must(node, "mount -t tmpfs own /var/lib/nfs; touch /var/lib/nfs/etab; mount -t tmpfs own /srv")
            drivers[node] = Driver(node.directory / "run", command=tuple(node.enter(*COMMAND))).start()
            stack.callback(drivers[node].stop)
        yield lab, drivers


def share_of(type_name, **values):
    below = (
        ProviderSpec(name="D", type="Physical Disk", private={"MountPoint": "/srv/fs"}),
        ProviderSpec(name="IP", type="IP Address", private={"Address": VIP}),
    )
    slow = {"pending_timeout_ms": 120_000, "looks_alive_interval_ms": 60_000, "is_alive_interval_ms": 60_000}
    return replace(spec("nfs", type_name, GracePeriod=30, **slow, **values), providers=below)


@emulated
@pytest.mark.parametrize(
    ("share", "path"),
    [
        (share_of("Kernel NFS Share", Path="data", Access=("10.77.0.0/24", "grant", "C")), "/"),
        (share_of("NFS Share", ShareName="data", Path="data"), "/data"),
    ],
    ids=["kernel", "ganesha"],
)
def test_a_client_keeps_its_open_file_and_its_lock(machines, share, path):
    """Both survive a planned move and a termination, and the server releases the disk each time."""
    lab, drivers = machines

    def come(node):
        must(node, f"mount -o loop,X-mount.mkdir {lab.directory}/disk /srv/fs; mkdir -pm 777 /srv/fs/data")
        lab.node_ip(node, f"address add {VIP}/{PREFIX} dev eth0")
        lab.client_ip("neigh flush all")
        report = drivers[node].online(share)
        assert report.state is ResourceState.ONLINE, report

    def write(line):
        print(line, file=client.stdin, flush=True)
        assert client.stdout.readline().strip() == line

    come(lab[1])
    words = lab.enter_client("unshare", "--mount", sys.executable, "-c", WRITER, f"{VIP}:{path}")
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
        write("first")
        second = drivers[lab[1]].online(replace(share, resource="second", name="second"))
        assert second.state is ResourceState.FAILED and "systemctl disable" in second.detail
        write("unharmed")
        for leaves, comes, how in ((lab[1], lab[2], TakeOffline), (lab[2], lab[1], TerminateResource)):
            drivers[leaves].send(how(resource=share.resource, epoch=1))
            assert drivers[leaves].wait_state(share, ResourceState.OFFLINE, ResourceState.FAILED).detail == ""
            lab.node_ip(leaves, f"address del {VIP}/{PREFIX} dev eth0")
            must(leaves, "umount /srv/fs")
            come(comes)
            write(comes.name)
    assert must(lab[1], "cat /srv/fs/data/file").split() == ["first", "unharmed", "NODE2", "NODE1"]


def test_rights_that_the_kernel_does_not_support_are_refused():
    assert "cannot deny 192.0.2.7/32" in KernelNFSShare.check({"Access": ("192.0.2.7", "deny", "F")})[0]
    assert "CLIENT,grant,RIGHT" in KernelNFSShare.check({"Access": ("192.0.2.7",)})[0]
    assert not KernelNFSShare.check({"Access": ("Everyone", "grant", "R")})
