"""A virtual server as on Windows, with SMB shares and NFS exports on two disks."""

import pytest

from cluster_cli.lab.cluster import CommandFailed
from cluster_cli.lab.lab import eventually
from tests.adapters.resources.types.conftest import needs
from tests.file_servers.samba_cluster import ADDRESS, DISK, SERVER, samba_cluster

pytestmark = needs(smbd="samba", smbclient="smbclient", **{"ganesha.nfsd": "nfs-ganesha-vfs", "nfs-ls": "libnfs-utils"})

SECOND = "/srv/second"
WAIT = "/wait:120"


def test_the_accounts_survive_either_start_order_and_a_move(directory):
    with samba_cluster(directory, "ext4") as files:
        command = files.cluster.command

        def create(name, type_name, *values, upon=()):
            command("res", name, "/create", "/group:FILES", f"/type:{type_name}", "/priv", *values)
            for provider in upon:
                command("res", name, f"/adddep:{provider}")

        def served():
            return [name for name in ("apps", "docs") if "blocks available" in files.client(name, "ls")]

        def is_exported(name):
            return "marker" in files.run("nfs-ls", f"nfs://{ADDRESS}/{name}?version=4")

        def start_alone(first):
            command("group", "FILES", "/offline", WAIT)
            command("res", first, "/online", WAIT)
            assert [first.lower()] == served()
            command("group", "FILES", "/online", WAIT)
            assert ["apps", "docs"] == served()

        # The accounts are on the first disk, where a File Server has left them. The share on the second is the oldest.
        command("group", "FILES", "/offline", WAIT)
        for name in ("FILES Share", SERVER):
            command("res", name, "/delete")
        create("Second", "Physical Disk", f"Disk={files.image('second', 'ext4')}", f"MountPoint={SECOND}")
        command("group", "FILES", "/online", WAIT)
        files.shell(f"install -d -m 777 {SECOND}/apps {SECOND}/nfs {DISK}/nfs")
        files.shell(f"touch {SECOND}/nfs/marker {DISK}/nfs/marker")
        create("Apps", "File Share", "ShareName=apps", f"Path={SECOND}/apps", upon=("FILES IP", "Second"))
        create("Docs", "File Share", "ShareName=docs", "Path=data", upon=("FILES IP", "FILES Disk"))
        start_alone("Apps")
        files.shell(f"test ! -e {SECOND}/.samba")
        start_alone("Docs")

        # Release 0.5.0 has made an empty password database on the second disk.
        command("group", "FILES", "/offline", WAIT)
        command("res", "Apps", "/priv", "StateFolder", "/usedefault")
        command("res", "Second", "/online", WAIT)
        files.shell(f"install -d -m 700 {SECOND}/.samba {SECOND}/.samba/private")
        files.shell(f"pdbedit -s /dev/null -b tdbsam:{SECOND}/.samba/private/passdb.tdb -L")
        start_alone("Apps")

        exports = ("ShareName=one", f"Path={DISK}/nfs", f"FurtherShares=two={SECOND}/nfs")
        create(
            "NFS", "NFS Share", *exports, "GracePeriod=0", "Access=Everyone,grant,C", upon=("FILES IP", "FILES Disk")
        )
        command("res", "NFS", "/online", WAIT)
        command("res", "NFS", "/offline", WAIT)
        command("res", "NFS", "/removedep:FILES Disk")
        command("res", "NFS", "/adddep:Second")
        command("res", "NFS", "/online", WAIT)

        files.move()
        assert ["apps", "docs"] == served()
        eventually(lambda: is_exported("one") and is_exported("two"), "both disks are exported")
        files.shell(f"test -e {DISK}/.nfs/exports.json; test ! -e {SECOND}/.nfs")

        # Only the disk with the state is needed by all shares.
        command("res", "Second", "/offline", WAIT)
        assert ["docs"] == served()
        command("res", "Docs", "/offline", WAIT)
        for name in ("Docs", "NFS"):
            command("res", name, "/delete")
        with pytest.raises(CommandFailed, match="StateFolder"):
            files.command("resource", "delete", "FILES Disk", "--force")
