"""The NFS guide."""

from tests.guides.catalog import DISK_FILES, DISK_NEEDS, Guide, new_lab, run

GUIDES = (
    Guide(
        page="how-to/nfs.md",
        needs=(*DISK_NEEDS, "ganesha.nfsd", "nfs-ls", "kadmin.local", "smbd"),
        setup=new_lab("--nodes 2 --cluster loopback")
        + run("NODE1", "truncate -s 64M /srv/shared/nfs-disk", "sh $FILES/kerberos-realm"),
        substitutions=DISK_FILES | {"kadmin ": "kadmin.local "},  # The realm's database is on the node itself.
    ),
)
