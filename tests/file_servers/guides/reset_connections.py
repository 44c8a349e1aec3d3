"""The guide to ResetConnections."""

from tests.guides.catalog import Guide, new_lab

GUIDES = (
    Guide(
        page="how-to/networks.md#resetting-clients-connections-after-a-failover",
        needs=("curl",),
        setup=new_lab("--cluster loopback"),
    ),
)
