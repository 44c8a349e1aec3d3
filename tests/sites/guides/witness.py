"""The witness guide, with the client as the third machine."""

from tests.guides.catalog import Guide, new_lab, run

# The client shares its files and processes with this computer, and the lab has no systemd.
DATA = "--data $CLUSSVC_LAB/witness"
START = f"clussvc witness {DATA} & witness=$!"

GUIDES = (
    Guide(
        page="how-to/witness.md",
        setup=new_lab("--nodes 2 --cluster loopback"),
        substitutions={
            "witness add payroll": f"witness add payroll {DATA}",
            "witness renew payroll": f"witness renew payroll {DATA}",
            "witness retire payroll": f"witness retire payroll {DATA}",
            "witness list": f"witness list {DATA}",
            "systemctl enable --now clussvc-witness": START,
            "payroll.credential": "$CLUSSVC_LAB/payroll.credential",
        },
        cleanup=run("client", "kill $witness && wait $witness"),
    ),
)
