"""The guide to Samba's features and settings."""

from tests.guides.catalog import DISK_NEEDS, Guide, new_lab, run

_FILE_SERVER = (
    new_lab("--nodes 2 --cluster vm")
    + run(
        "NODE1 NODE2",
        "groupadd --gid 2000 office",
        "useradd --uid 2001 --gid office anna",
        "useradd --uid 2002 --gid office otto",
    )
    + run(
        "NODE1",
        "truncate -s 256M /srv/shared/files-disk",
        "mkfs.btrfs -q /srv/shared/files-disk",
        "cluster group create FILES --node NODE1 --template file-server address=10.77.0.50/24 "
        "disk=/srv/shared/files-disk",
        'cluster resource start "FILES Disk" --timeout 60',
        "install -d -g office -m 2770 /srv/FILES/data",
        "cluster group start FILES --timeout 60",
        *(
            f"printf 'secret\\nsecret\\n' | smbpasswd -s -c /srv/FILES/.samba/smb.conf -a {name}"
            for name in ("anna", "otto")
        ),
    )
)

GUIDES = (
    Guide(
        page="how-to/file-server.md#share-features-and-samba-settings",
        needs=(*DISK_NEEDS, "smbd", "smbclient", "mkfs.btrfs"),
        setup=_FILE_SERVER,
        substitutions={"-U anna": "-U anna%secret"},  # Nobody is there to answer a password prompt.
    ),
)
