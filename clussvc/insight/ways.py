"""Which ways between machines are measured (:mod:`clussvc.comms.sounding`), and what follows from the results."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from clussvc.insight.findings import FAIL, PASS, WARNING, Answers, Finding

Networks = Mapping[str, Mapping[str, str]]
"""For each network the address of each machine."""
Way = Mapping[str, Any]


def ways_of(node: str, networks: Networks, listening: Answers) -> list[Way]:
    """To everybody else who listens."""
    return [
        {"network": network, "from": node, "own": homes[node], "to": other, "address": address, "port": port}
        for network, homes in networks.items()
        for other, address in homes.items()
        if node in homes and other != node and (port := listening.get(other, {}).get("ports", {}).get(address))
    ]


def of_ways(ways: Sequence[Way], lease_ms: int) -> Iterator[Finding]:
    """Where the port of the cluster itself was tried, a way says whether a ``stream`` passes, too."""
    for network in dict.fromkeys(each["network"] for each in ways):
        own = [each for each in ways if each["network"] == network]
        heard = [each for each in own if "ms" in each]
        closed = [each for each in own if each.get("stream") is False]
        for level, which, text, remedy in (
            (FAIL, closed, "the port is closed", f"Let UDP and TCP {own[0]['port']} pass."),
            (
                WARNING,
                [each for each in own if "ms" not in each and "stream" not in each],
                "nothing could be measured",
                "No fault if a firewall lets only the ports of the cluster pass.",
            ),
            (WARNING, [each for each in heard if each["lost"]], "packets are lost", "Look at cables, cards and load."),
            (
                FAIL,
                [each for each in heard if not each["whole"]],
                "large packets do not arrive",
                "Give all cards and switches the same MTU.",
            ),
            (
                WARNING,
                [each for each in heard if each["ms"] > lease_ms / 10],
                "answers are slow",
                "Choose a slower timing profile.",
            ),
        ):
            if which:
                named = ", ".join(f"from {each['from']} to {each['to']}" for each in which[:6])
                more = f" and on {len(which) - 6} more ways" if which[6:] else ""
                yield Finding(level, "networks", f"On {network} {text} {named}{more}.", remedy)
        if heard:
            casts = [each["multicast"] for each in heard if "multicast" in each]
            yield Finding(
                PASS,
                "networks",
                f"{network}: {sum(each['lost'] for each in heard)} of {sum(each['sent'] for each in heard)} packets"
                f" lost, {max(each['ms'] for each in heard)} ms on the slowest way,"
                f" MTU {min(each['mtu'] for each in heard)}"
                + (f", multicast on {sum(casts)} of {len(casts)} ways." if casts else "."),
            )
