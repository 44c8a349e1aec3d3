"""The guide to importing a file server. NODE4 is the old server, with a real Samba."""

from pathlib import Path

from tests.guides.catalog import DISK_NEEDS, Guide, on_quickstart, run
from tests.lab.domain_controller import new_domain_lab

GUIDES = (
    on_quickstart(
        "how-to/file-server.md#import-a-file-server",
        needs=(*DISK_NEEDS, "smbd", "smbclient", "ganesha.nfsd", "nfs-ls", "rsync", "setfacl"),
        setup=run("NODE1", "truncate -s 64M /srv/shared/imported-files-disk"),
        substitutions={"/dev/disk/by-id/": "/srv/shared/imported-"}
        | {
            "oldfs:/": "NODE4::all/",  # The lab has no SSH.
            "systemctl disable --now smbd nmbd nfs-server": "smbcontrol smbd shutdown",
            "-U anna": "-U anna%secret",
        },
        destructive=True,
    ),
    Guide(
        page=str(Path(__file__).with_name("import-file-server-member.md")),
        needs=(*DISK_NEEDS, "smbd", "smbclient", "samba", "winbindd"),
        setup=new_domain_lab("--nodes 2 --cluster loopback"),
    ),
)
