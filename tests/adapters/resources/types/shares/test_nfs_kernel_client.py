"""The kernel's NFS client: version 3 locks, Kerberos and host names. Run by ``script/test-kernels``."""

from __future__ import annotations

import subprocess
import sys
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace

import pytest

from clussvc.model.monitor_messages import TakeOffline, TerminateResource
from clussvc.model.states import ResourceState
from cluster_cli.lab.lab import PREFIX, VIP, Lab
from tests.adapters.resources.conftest import COMMAND, Driver
from tests.adapters.resources.types.shares.test_kernel_nfs_share import emulated, must, share_of
from tests.waiting import wait_until

pytestmark = [pytest.mark.suite("adapters"), emulated]
REALM = "LAB.TEST"
PRIVATE_FILES = f"""
mount -t tmpfs own /srv; mount -t tmpfs own /var/lib/nfs; mkdir /var/lib/nfs/sm /var/lib/nfs/sm.bak /srv/etc
touch /var/lib/nfs/etab; cp /etc/passwd /etc/group /srv/etc; cd /srv/etc
echo anna:x:2001:2000::/:/bin/sh >>passwd; printf 'office:x:2000:\\nstaff2:x:2002:anna\\n' >>group
printf '127.0.0.1 localhost\\n{VIP} files.lab.test\\n' >hosts
printf '%s: files\\n' passwd group hosts services protocols rpc >nsswitch.conf
for each in *; do mount --bind $each /etc/$each; done
"""
KDC = f"""
cat >/srv/etc/krb5.conf <<END
[libdefaults]
default_realm = {REALM}
dns_canonicalize_hostname = false
[realms]
{REALM} = {{
kdc = 127.0.0.1
database_name = /srv/principal
key_stash_file = /srv/stash
}}
END
mount --bind /srv/etc/krb5.conf /etc/krb5.conf; mount -t tmpfs own /etc/krb5kdc
kdb5_util create -s -P master
printf '%s\\n' 'ank -pw word anna' 'ank -pw word stranger' 'ank -randkey nfs/files.lab.test' \
    'ank -randkey host/client.lab.test' 'ktadd -k /srv/client.keytab host/client.lab.test' | kadmin.local
krb5kdc -P /srv/kdc.pid
mkdir -p /run/rpc_pipefs; mount -t rpc_pipefs pipes /run/rpc_pipefs
rpc.gssd -k /srv/client.keytab -p /run/rpc_pipefs -d /srv/tickets
mkdir -m 1777 /srv/tickets
"""
LOCKER = """
import fcntl, os, sys
file = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT, 0o666)
fcntl.lockf(file, fcntl.LOCK_EX)
for line in sys.stdin:
    os.write(file, line.encode())
    os.fsync(file)
    print(line, end="", flush=True)
"""


@dataclass
class Machines:
    """NODE1 and NODE2 serve. NODE3 is the client, because it has processes and mounts of its own."""

    lab: Lab
    drivers: dict
    owner: object = None

    @property
    def client(self):
        return self.lab[3]

    def mount_disk(self, node):
        must(node, f"mount -o loop,X-mount.mkdir {self.lab.directory}/disk /srv/fs; mkdir -pm 777 /srv/fs/data")

    def start(self, node, share):
        if node is not self.owner:
            self.mount_disk(node)
        self.owner = node
        self.lab.node_ip(node, f"address add {VIP}/{PREFIX} dev eth0")
        self.lab.node_ip(self.client, "neigh flush all")
        report = self.drivers[node].online(share)
        assert report.state is ResourceState.ONLINE, report

    def move(self, share, how):
        leaves = self.owner
        self.drivers[leaves].send(how(resource=share.resource, epoch=1))
        assert self.drivers[leaves].wait_state(share, ResourceState.OFFLINE, ResourceState.FAILED).detail == ""
        self.lab.node_ip(leaves, f"address del {VIP}/{PREFIX} dev eth0")
        must(leaves, "umount /srv/fs")
        self.start(self.lab[3 - leaves.number], share)

    def is_locked(self, name):
        """Return whether the server holds a lock on the file, on behalf of a client."""
        inode = must(self.owner, f"stat -c %i /srv/fs/data/{name}").strip()
        return f":{inode} " in must(self.owner, "cat /proc/locks | grep OFDLCK || true")

    @contextmanager
    def writer(self, *words):
        """Run a program that holds a lock on the client, and provide a function that has it write a line."""

        def write(line):
            print(line, file=process.stdin, flush=True)
            assert process.stdout.readline().strip() == line

        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        with subprocess.Popen(self.client.enter(*words), **pipes) as process:
            yield write


@pytest.fixture
def machines(tmp_path):
    subprocess.run(["modprobe", "--all", "nfsv3", "rpcsec_gss_krb5", "cts"], check=True)
    subprocess.run(["mkfs.ext4", "-q", "-F", tmp_path / "disk", "32M"], check=True)
    with Lab(directory=tmp_path, nodes=3) as lab, ExitStack() as stack:
        drivers = {}
        for node in lab.nodes:
            must(node, PRIVATE_FILES)
        for node in lab.nodes[:2]:
            drivers[node] = Driver(node.directory / "run", command=tuple(node.enter(*COMMAND))).start()
            stack.callback(drivers[node].stop)
        stack.callback(lab[3].run, "sh", "-c", "umount -f /srv/mnt*")
        yield Machines(lab, drivers)


def mount(machines, source, point, options):
    must(machines.client, f"mount -t nfs -o X-mount.mkdir,soft,timeo=600,{options} {source} {point}")


def test_a_version_3_client_keeps_its_open_file_and_its_lock(machines):
    share = share_of("NFS Share", ShareName="/srv/nfs/data", Path="data", Versions=("3",))
    machines.start(machines.lab[1], share)
    must(machines.client, "rpcbind; rpc.statd --no-notify")
    mount(machines, f"{VIP}:/srv/nfs/data", "/srv/mnt", "vers=3")
    with machines.writer(sys.executable, "-c", LOCKER, "/srv/mnt/file") as write:
        write("first")
        assert machines.is_locked("file")
        for how in (TakeOffline, TerminateResource):
            machines.move(share, how)
            wait_until(lambda: machines.is_locked("file"), "the idle client has reclaimed its lock")
            write(machines.owner.name)
    wait_until(lambda: not machines.is_locked("file"), "the lock is released")
    assert must(machines.owner, "cat /srv/fs/data/file").split() == ["first", "NODE2", "NODE1"]


def test_without_version_3_locks_a_client_gets_an_error(machines):
    share = share_of("NFS Share", ShareName="data", Path="data", Versions=("3",), Version3Locks=0)
    machines.start(machines.lab[1], share)
    must(machines.client, "rpcbind; rpc.statd --no-notify")
    mount(machines, f"{VIP}:/data", "/srv/mnt", "vers=3,hard")
    done = machines.client.run("sh", "-c", "echo text >/srv/mnt/file && flock -n /srv/mnt/file echo locked")
    assert done.returncode and "No locks available" in done.stderr


def test_kerberos_users_are_the_same_before_and_after_a_move(machines):
    def as_user(uid, line):
        return (
            "setpriv",
            f"--reuid={uid}",
            "--regid=2000",
            "--clear-groups",
            "env",
            f"KRB5CCNAME=/srv/tickets/krb5cc_{uid}",
            *line,
        )

    def owner_of_new_file(uid, point):
        done = client.run(*as_user(uid, ("mktemp", "-p", point)))
        assert not done.returncode, done.stderr
        return must(machines.owner, f"stat -c %u:%g /srv/fs/data/{done.stdout.strip().removeprefix(point)}").strip()

    def add_keys():
        must(client, f"kadmin.local ktadd -k {machines.lab.directory}/keytab nfs/files.lab.test")
        must(machines.owner, f"cp {machines.lab.directory}/keytab /srv/fs/new; mv /srv/fs/new /srv/fs/keytab")

    client, flavors = machines.client, ("krb5", "krb5i", "krb5p")
    share = share_of(
        "NFS Share", ShareName="data", Path="data", Versions=("3", "4"), SecurityFlavors=flavors, Keytab="keytab"
    )
    must(client, KDC)
    machines.owner = machines.lab[1]
    machines.mount_disk(machines.owner)
    add_keys()
    must(machines.owner, "install -d -g 2002 -m 770 /srv/fs/data/staff")
    machines.start(machines.owner, share)
    add_keys()  # Tickets are now issued for a key that the server did not have at its start.
    for uid, name in ((2001, "anna"), (2009, "stranger")):
        assert not client.run(*as_user(uid, ("sh", "-c", f"echo word | kinit {name}"))).returncode
    points = {
        "/srv/mnt-i": "vers=4.2,sec=krb5i",
        "/srv/mnt-p": "vers=4.1,sec=krb5p",
        "/srv/mnt": "vers=3,nolock,sec=krb5",
    }
    for point, options in points.items():
        mount(machines, "files.lab.test:/data", point, options)
    assert client.run("mount", "-t", "nfs", "-o", "vers=4.2,sec=sys,retry=0", "files.lab.test:/data", "/mnt").returncode

    with machines.writer(*as_user(2001, ("/usr/bin/python3", "-c", LOCKER, "/srv/mnt-i/file"))) as write:
        write("first")
        assert [owner_of_new_file(2001, point) for point in points] == ["2001:2000"] * 3
        assert owner_of_new_file(2009, "/srv/mnt-p") == "4294967294:4294967294"
        must(machines.owner, "touch /srv/fs/data/seen; chown 2001:2002 /srv/fs/data/seen")
        assert client.run(*as_user(2001, ("stat", "-c", "%u:%g", "/srv/mnt-p/seen"))).stdout.strip() == "2001:2002"
        must(client, "kill $(cat /srv/kdc.pid)")
        machines.move(share, TerminateResource)
        write("second")
        assert machines.is_locked("file")
        assert [owner_of_new_file(2001, point) for point in points] == ["2001:2000"] * 3
        assert not client.run(*as_user(2001, ("touch", "/srv/mnt-p/staff/by-group"))).returncode


def test_the_kernel_server_follows_host_names(machines):
    def owner_of_new_file():
        done = machines.client.run("sh", "-c", "stat -c %u:%g $(mktemp -p /srv/mnt)")
        return "read" if "Read-only" in done.stderr else done.stdout.strip()

    def name_client(address):
        must(server, f"echo {address} client.lab.test >/etc/hosts")

    server = machines.lab[1]
    squash = "all_squash,anonuid=7,anongid=8"
    clients = f"*(ro,{squash}) @nobody(rw) *.other.test(rw) client.lab.test(rw,{squash})"
    share = replace(
        share_of("Kernel NFS Share", Path="data", Clients=clients, ManageGroups=1), is_alive_interval_ms=5_000
    )
    name_client(machines.client.network_addresses[0])
    machines.start(server, share)
    mount(machines, f"{VIP}:/", "/srv/mnt", "vers=4.2,noac")
    assert owner_of_new_file() == "7:8"
    name_client("10.77.0.99")
    wait_until(lambda: owner_of_new_file() == "read", "the rights follow the name", limit_s=180)
