"""The guide to a file server in a domain."""

from tests.guides.catalog import DISK_NEEDS, Guide, run
from tests.lab.domain_controller import PASSWORD, new_domain_lab

GUIDES = (
    Guide(
        page="how-to/active-directory.md",
        needs=(*DISK_NEEDS, "smbd", "smbclient", "samba", "winbindd", "kinit", "nsupdate"),
        setup=new_domain_lab("--nodes 2 --cluster vm")
        + run("NODE1", "truncate -s 64M /srv/shared/domain-disk", "mkdir /srv/shared/witness")
        # The shared directory of the lab is on a local file system, which is refused as a witness without --force.
        + run("NODE1 wait", "cluster quorum set-witness /srv/shared/witness --force"),
        substitutions={
            # Loop devices are found by the path of their file, so labs that run at once need different names.
            "/dev/disk/by-id/files-disk": "/srv/shared/domain-disk",
            # Nobody is there to answer a password prompt.
            "cluster file-server join": f"echo {PASSWORD} | cluster file-server join",
            "cluster file-server leave": f"echo {PASSWORD} | cluster file-server leave",
            "kinit ": f"echo {PASSWORD} | kinit ",
        },
    ),
)
