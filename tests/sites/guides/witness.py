"""The witness guide, with the client as the third machine."""

from tests.guides.catalog import Guide, new_lab, run

# The lab has no systemd. SCRATCH is a directory that all machines see, and that is removed with the lab.
GUIDES = (
    Guide(
        page="how-to/quorum.md#setting-up-a-witness",
        setup=new_lab("--nodes 2 --cluster loopback") + run("host save='SCRATCH:^(/.+)$'", 'echo "$CLUSSVC_LAB"'),
        substitutions={
            "systemctl enable --now clussvc-witness": "clussvc witness &",
            "/mnt/witness": "SCRATCH/share --force",  # A local file system is refused otherwise.
            "payroll.credential": "SCRATCH/payroll.credential",
        },
    ),
)
