"""Every file whose write was acknowledged survives moves and crashes. Run with ``-s`` to see the counts."""

import fcntl
import os
import random
import struct
import subprocess
import time
from pathlib import Path

import pytest

from cluster_cli.lab.lab import NETWORK, Lab, eventually
from tests.cluster.conftest import short_directory
from tests.file_servers.copy_loop.kernel_client import KernelClient
from tests.lab.cluster import Cluster

pytestmark = [
    pytest.mark.skipif("CLUSSVC_CLIENT_INITRAMFS" not in os.environ, reason="run script/test-file-servers"),
    pytest.mark.timeout(5_400),
]

ADDRESS = f"{NETWORK}.50"
POINT = "/srv/FILES"
MOUNTS = {
    "smb": f"-t cifs -o ip={ADDRESS},username=games,password=secret //{ADDRESS}/data",
    "nfs4": f"-t nfs -o vers=4.2,hard {ADDRESS}:/nfs4",
    "nfs3": f"-t nfs -o vers=3,hard,nolock,mountproto=tcp {ADDRESS}:/nfs3",
}
SHUTDOWN, WITHOUT_FLUSH = 0x8004587D, 2


def shell(node, command):
    done = node.run("sh", "-ec", command)
    assert 0 == done.returncode, done.stderr


@pytest.fixture
def files():
    """A cluster with the file server of the guide on NODE1, with one SMB share and two NFS exports."""
    with short_directory() as name, Lab(directory=Path(name), own_files=True) as lab:
        cluster = Cluster(lab)
        cluster.form("vm")
        disk = lab.directory / "files.img"
        subprocess.run(["mkfs.ext4", "-q", "-F", str(disk), "8G"], check=True, capture_output=True)
        template = ("/template:file-server", f"address={ADDRESS}/24", f"disk={disk}")
        cluster.command("group", "FILES", "/create", "/node:NODE1", *template)
        cluster.command("group", "FILES", "/prop", "FailoverThreshold=100")
        cluster.command("res", "FILES Disk", "/online", "/wait:60")
        shell(lab[1], f"cd {POINT} && mkdir -m 777 data nfs3 nfs4")
        cluster.command(
            *("res", "NFS", "/create", "/group:FILES", "/type:NFS Share", "/priv", "ShareName=nfs4", "Path=nfs4"),
            *("FurtherShares=nfs3=nfs3", f"Access={NETWORK}.0/24,grant,C", "Versions=3,4"),
        )
        for provider in ("FILES Disk", "FILES IP"):
            cluster.command("res", "NFS", f"/adddep:{provider}")
        cluster.command("group", "FILES", "/online", "/wait:120")
        shell(lab[1], f"printf 'secret\\nsecret\\n' | smbpasswd -c {POINT}/.samba/smb.conf -s -a games")
        yield cluster


def owner(cluster, asked):
    """Wait until the group is online on a machine that is running, and return it."""

    def online():
        group = cluster.group("FILES", on=asked)
        return group and group.state == "Online" and cluster.lab.named(group.node).up

    eventually(online, "FILES is online", timeout_s=300)
    return cluster.lab.named(cluster.group("FILES", on=asked).node)


def lose_power(node):
    """Crash a machine, and discard what its file system has only in memory.

    The lab's machines share one kernel, which would otherwise write that data out. The cable is pulled first, so that
    the client does not see the errors of the dying file system.
    """
    node.cut()
    directory = os.open(f"/proc/{node.holder.pid}/root{POINT}", os.O_RDONLY | os.O_DIRECTORY)
    try:
        assert 7 == os.major(os.fstat(directory).st_dev), "this is not the loop device of the test"
        fcntl.ioctl(directory, SHUTDOWN, struct.pack("=I", WITHOUT_FLUSH))
    finally:
        os.close(directory)
    node.crash()


def copy_through(cluster, mounts, faults):
    """Copy to the mounts while the faults happen. Return the damaged files and the errors of the client, by mount."""
    generator, current = random.Random(1), cluster.lab[1]
    with KernelClient(cluster.lab) as client:
        client.start_copying(mounts)
        client.wait_for_progress(mounts, 10)
        for fault in faults:
            other, begun_s = generator.choice([node for node in cluster.lab.nodes if node != current]), time.monotonic()
            if fault == "move":
                cluster.command("group", "FILES", f"/moveto:{other.name}", "/wait:300", on=other)
            else:
                lose_power(current)
            former, current = current, owner(cluster, other)
            assert former != current
            client.wait_for_progress(mounts, 10)
            print(f"{fault} to {current.name}: all loops continued within {time.monotonic() - begun_s:.0f} s")
            if fault == "crash":
                former.boot()
                former.start_service()
                cluster.wait_all_up(timeout_s=300)
                current = owner(cluster, other)
        damaged = client.verify()
        print(f"acknowledged: {dict(client.count('acknowledged'))}; failed: {dict(client.count('error'))}")
        print(f"repeated renames: {dict(client.count('repeated'))}")
        return damaged, client.events("error")


def test_acknowledged_files_survive_20_moves_and_10_crashes(files):
    """An SMB copy may fail while the server is away. An NFS client with a hard mount only waits."""
    damaged, errors = copy_through(files, MOUNTS, ["move", "move", "crash"] * 10)

    assert {name: [] for name in MOUNTS} == damaged
    assert [] == [each for each in errors if each["mount"] != "smb"]


def test_a_crash_loses_smb_writes_without_write_through(files):
    """This also shows that the test above notices lost writes."""
    files.command("res", "FILES Share", "/priv", "WriteThrough=0")

    damaged, _ = copy_through(files, {"smb": MOUNTS["smb"]}, ["crash"])

    assert damaged["smb"]
