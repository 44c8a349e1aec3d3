"""The guide to two sites, with a round trip of 50 ms. The client is also the witness."""

from tests.guides.catalog import Guide, new_lab, run

_DATA = "--data $CLUSSVC_LAB/witness"
_CREDENTIAL = "$CLUSSVC_LAB/credential"

GUIDES = (
    Guide(
        page="how-to/two-sites.md",
        needs=("wirefilter", "curl", "psql", "/usr/lib/postgresql", "/usr/bin/python3"),
        setup=new_lab("--sites 2,2 --round-trip 50 --cluster vm")
        + run("client", f"clussvc witness add sites {_DATA} >{_CREDENTIAL}", f"clussvc witness {_DATA} & witness=$!")
        + run("NODE1 wait", f"cluster quorum set-witness witness://10.77.0.100 --credential-file {_CREDENTIAL}"),
        cleanup=run("client", "kill $witness && wait $witness"),
    ),
)
