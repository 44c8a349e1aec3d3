"""The guides that ``script/test-kernels`` runs."""

from tests.guides.catalog import Guide, new_lab, run

MULTIPATH = Guide(
    page="how-to/multipath.md",
    setup=new_lab("--nodes 2")
    + run("NODE1", "cluster SAN /create /profile:vm /ipaddr:10.77.0.11 /quorum:majority", "systemctl start clussvc")
    + run(r"NODE1 wait save='TOKEN2:(clj1-\S+)'", "cluster /addnodes:NODE2")
    + run("NODE2", "cluster /join:TOKEN2 /node:NODE2 /ipaddr:10.77.0.12", "systemctl start clussvc")
    + run("NODE1 wait expect='NODE2 +2 +Up'", "cluster node"),
    # One kernel plays both nodes, so each gets links to its own multipath devices.
    substitutions={"/dev/disk/by-id/dm-uuid-mpath-": "/run/"},
)
KERNEL_GUIDES = (MULTIPATH,)
