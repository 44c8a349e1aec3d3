"""Network tests: which paths between machines are measured (:mod:`clussvc.comms.net_probe`), and the findings."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from clussvc.diagnostics.validate.findings import FAIL, PASS, WARNING, Answers, Finding

Networks = Mapping[str, Mapping[str, str]]
"""For each network, the address of each machine."""
NetworkPath = Mapping[str, Any]


def paths_from(node: str, networks: Networks, listening: Answers) -> list[NetworkPath]:
    """Return the paths from a node to every other machine that is listening."""
    return [
        {"network": network, "from": node, "own": addresses[node], "to": other, "address": address, "port": port}
        for network, addresses in networks.items()
        for other, address in addresses.items()
        if node in addresses and other != node and (port := listening.get(other, {}).get("ports", {}).get(address))
    ]


def path_findings(paths: Sequence[NetworkPath], lease_ms: int) -> Iterator[Finding]:
    """Report on measured paths. If the cluster port itself was tested, ``stream`` is whether TCP also works."""
    for network in dict.fromkeys(each["network"] for each in paths):
        own = [each for each in paths if each["network"] == network]
        measured = [each for each in own if "ms" in each]
        closed = [each for each in own if each.get("stream") is False]
        for level, which, text, remedy in (
            (FAIL, closed, "the port is closed", f"Allow UDP and TCP port {own[0]['port']} in the firewall."),
            (
                WARNING,
                [each for each in own if "ms" not in each and "stream" not in each],
                "nothing could be measured",
                "MTU and packet loss are measured on temporary UDP ports. To check them, allow UDP between the nodes.",
            ),
            (
                WARNING,
                [each for each in measured if each["lost"]],
                "packets are lost",
                "Check cables, network interfaces and load.",
            ),
            (
                FAIL,
                [each for each in measured if not each["whole"]],
                "large packets do not arrive",
                "Give all interfaces and switches the same MTU.",
            ),
            (
                WARNING,
                [each for each in measured if each["ms"] > lease_ms / 10],
                "latency is high",
                "Choose a slower timing profile.",
            ),
        ):
            if which:
                named = ", ".join(f"from {each['from']} to {each['to']}" for each in which[:6])
                more = f" and on {len(which) - 6} more paths" if which[6:] else ""
                yield Finding(level, "networks", f"On {network} {text} {named}{more}.", remedy)
        if measured:
            casts = [each["multicast"] for each in measured if "multicast" in each]
            yield Finding(
                PASS,
                "networks",
                f"{network}: {sum(each['lost'] for each in measured)} of {sum(each['sent'] for each in measured)} "
                f"packets lost, {max(each['ms'] for each in measured)} ms on the slowest path, MTU "
                f"{min(each['mtu'] for each in measured)}"
                + (f", multicast on {sum(casts)} of {len(casts)} paths." if casts else "."),
            )
