"""The guides to addresses that routers and load balancers deliver."""

from tests.guides.catalog import HAPROXY, Guide, new_lab

LAB = new_lab("--sites 2,1 --cluster loopback")

GUIDES = (
    Guide(
        page="how-to/clouds.md#a-probe-port-for-a-load-balancer",
        needs=("haproxy", "curl"),
        setup=LAB,
        substitutions={"systemctl restart haproxy": HAPROXY["systemctl restart haproxy"]},
    ),
    Guide(
        page="how-to/clouds.md#announce-an-address-with-bgp",
        needs=("bird", "curl"),
        setup=LAB,
        substitutions={"systemctl restart bird": "mkdir /run/bird && bird"},
    ),
)
