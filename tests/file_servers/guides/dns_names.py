"""The section of the DNS guide that needs a domain controller."""

from tests.guides.catalog import DISK_NEEDS, Guide, disks, run
from tests.lab.domain_controller import PASSWORD, new_domain_lab

GUIDES = (
    Guide(
        page="how-to/networks.md#secure-updates-in-active-directory",
        needs=(*DISK_NEEDS, "smbd", "samba", "winbindd", "kinit", "nsupdate"),
        setup=new_domain_lab("--nodes 2 --cluster loopback")
        + disks("files-disk")
        + run(
            "NODE1",
            "cluster group create FILES --node NODE1 --template file-server address=10.77.0.50/24 "
            "disk=/srv/shared/files-disk",
            'cluster resource start "FILES Disk" --wait',
            "mkdir /srv/FILES/data",
            f"echo {PASSWORD} | cluster file-server join FILES --domain ad.example.com --user Administrator "
            "--name FS1 --no-dns",
            "cluster group start FILES --wait",
        ),
    ),
)
