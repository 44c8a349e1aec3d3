"""The guides that ``script/test-kernels`` runs."""

from tests.guides.catalog import Guide, new_lab, run

MULTIPATH = Guide(
    page="how-to/multipath.md",
    setup=new_lab("--nodes 2")
    + run("NODE1", "cluster SAN /create /profile:vm /ipaddr:10.77.0.11 /quorum:majority")
    + run("NODE2 wait", "cluster /join:10.77.0.11"),
    # One kernel plays both nodes, so each gets links to its own multipath devices.
    substitutions={"/dev/disk/by-id/dm-uuid-mpath-": "/run/"},
)
KERNEL_GUIDES = (MULTIPATH,)
