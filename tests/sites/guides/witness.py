"""The witness guide, with the client as the third machine."""

from tests.guides.catalog import Guide, new_lab, run

# The client shares its files and processes with this computer, and the lab has no systemd. SCRATCH is a directory
# that the nodes see too, and that is removed with the lab.
DATA = "--data SCRATCH/witness"

GUIDES = (
    Guide(
        page="how-to/witness.md",
        setup=new_lab("--nodes 2 --cluster loopback") + run("host save='SCRATCH:^(/.+)$'", 'echo "$CLUSSVC_LAB"'),
        substitutions={
            "witness add payroll": f"witness add payroll {DATA}",
            "witness renew payroll": f"witness renew payroll {DATA}",
            "witness retire payroll": f"witness retire payroll {DATA}",
            "witness list": f"witness list {DATA}",
            "systemctl enable --now clussvc-witness": f"setpriv --pdeathsig KILL clussvc witness {DATA} & witness=$!",
            "/mnt/witness": "SCRATCH/share --force",  # A local file system is refused otherwise.
            "payroll.credential": "SCRATCH/payroll.credential",
        },
        cleanup=run("client", "kill $witness && wait $witness"),
    ),
)
