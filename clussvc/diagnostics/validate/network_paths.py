"""Network tests: which paths between machines are measured (:mod:`clussvc.consensus.transport.net_probe`), and the
findings.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from clussvc.diagnostics.snapshot import Answers
from clussvc.model.problems import Level, Problem, Subject

Networks = Mapping[str, Mapping[str, str]]
"""For each network, the address of each machine."""
NetworkPath = Mapping[str, Any]
_REMEDIES = {
    "not-checked": "MTU and packet loss are measured on temporary UDP ports. Allow UDP between the nodes.",
    "packet-loss": "Check cables, network interfaces and load.",
    "mtu-mismatch": "Give all interfaces and switches the same MTU.",
    "high-latency": "Choose a slower timing profile.",
}


def paths_from(node: str, networks: Networks, listening: Answers) -> list[NetworkPath]:
    """Return the paths from a node to every other machine that is listening."""
    return [
        {"network": network, "from": node, "own": addresses[node], "to": other, "address": address, "port": port}
        for network, addresses in networks.items()
        for other, address in addresses.items()
        if node in addresses and other != node and (port := listening.get(other, {}).get("ports", {}).get(address))
    ]


def path_findings(paths: Sequence[NetworkPath], lease_ms: int) -> Iterator[Problem]:
    """Report on measured paths. If the cluster port itself was tested, ``stream`` is whether TCP also works."""
    for network in dict.fromkeys(each["network"] for each in paths):
        own = [each for each in paths if each["network"] == network]
        measured = [each for each in own if "ms" in each]
        subject = Subject("networks", "network", network)
        remedies = {**_REMEDIES, "port-closed": f"Allow UDP and TCP port {own[0]['port']} in the firewall."}
        closed = [path for path in own if path.get("stream") is False]
        unmeasured = [path for path in own if "ms" not in path and "stream" not in path]
        lossy = [path for path in measured if path["lost"]]
        narrow = [path for path in measured if not path["whole"]]
        slow = [path for path in measured if path["ms"] > lease_ms / 10]
        for level, code, which, text in (
            (Level.FAIL, "port-closed", closed, "the port is closed"),
            (Level.WARNING, "not-checked", unmeasured, "nothing could be measured"),
            (Level.WARNING, "packet-loss", lossy, "packets are lost"),
            (Level.FAIL, "mtu-mismatch", narrow, "large packets do not arrive"),
            (Level.WARNING, "high-latency", slow, "latency is high"),
        ):
            if which:
                named = ", ".join(f"from {each['from']} to {each['to']}" for each in which[:6])
                more = f" and on {len(which) - 6} more paths" if which[6:] else ""
                yield subject.result(level, code, f"On {network} {text} {named}{more}", remedies[code])
        if measured:
            casts = [each["multicast"] for each in measured if "multicast" in each]
            yield subject.passed(
                "paths-measured",
                f"{network}: {sum(each['lost'] for each in measured)} of {sum(each['sent'] for each in measured)} "
                f"packets lost, {max(each['ms'] for each in measured)} ms on the slowest path, MTU "
                f"{min(each['mtu'] for each in measured)}"
                + (f", multicast on {sum(casts)} of {len(casts)} paths." if casts else "."),
            )
