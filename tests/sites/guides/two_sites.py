"""The guide to two sites, with a round trip of 50 ms. The client is also the witness."""

from tests.guides.catalog import Guide, new_lab, run

_SET = "echo 'CREDENTIAL' | cluster quorum set-witness witness://10.77.0.100 --credential-file -"

GUIDES = (
    Guide(
        page="how-to/two-sites.md",
        until="multi-subnet-clusters",
        needs=("wirefilter", "curl", "psql", "/usr/lib/postgresql", "/usr/bin/python3"),
        setup=new_lab("--sites 2,2 --round-trip 50 --cluster vm")
        + run("client", "clussvc witness &")
        + run("client wait", "test -e /var/lib/clussvc-witness/server.pem")
        + run("client 'save=CREDENTIAL:(\\S+)'", "clussvc witness add sites 2>/dev/null")
        + run("NODE1 wait", _SET),
    ),
)
