"""An NFS Share that uses the keytab and the accounts of a File Server in Active Directory."""

import sys

from cluster_cli.lab.lab import REPOSITORY
from tests.file_servers.joined_server import JoinedServer
from tests.file_servers.nfs_site import real
from tests.lab.cluster import Cluster


@real
def test_a_domain_user_has_the_ids_of_smb_on_every_node(domain_lab, dc):
    def rights():
        client = f"{sys.executable} -m tests.lab.nfs_kerberos_client {server.address} {server.host} /data"
        done = server.client(f"cd {REPOSITORY}; {client}")
        return done.stdout.strip() or done.stderr

    cluster = Cluster(domain_lab)
    cluster.form("loopback")
    for node in domain_lab.nodes:
        assert not node.run("useradd", "--uid", "2001", "anna").returncode  # Another person.
    server = JoinedServer(cluster).join()
    values = ("ShareName=data", "Path=data", "Versions=3,4", "Version3Locks=0", "Access=Everyone,grant,C")
    values += ("Settings=MDCACHE.Dir_Chunk=0", "ShareSettings=data:Attr_Expiration_Time=0")
    server.ok("res", f"{server.name} Share", "/priv", "Settings=oplocks = no")
    server.ok("res", "NFS", "/create", f"/group:{server.name}", "/type:NFS Share", "/priv", *values)
    server.ok("res", "NFS", "/priv", "SecurityFlavors=krb5", "Keytab=.samba/krb5.keytab")
    server.ok("res", "NFS", f"/adddep:{server.resource}")
    server.start()
    server.kinit("anna")
    assert server.smb("put /etc/hostname by-smb") == "ok"
    ids = server.shell(f"stat -c %u:%g {server.mount}/data/by-smb")
    assert rights() == ids and not ids.startswith("2001:")
    server.move()
    assert rights() == ids
    dc.mute()
    server.move()
    assert not server.failures()
