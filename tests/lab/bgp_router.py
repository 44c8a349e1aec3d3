"""BIRD on the router of a routed lab: it accepts host routes from the nodes, and forwards by them."""

from __future__ import annotations

import json
import subprocess
from typing import Final

from cluster_cli.lab.lab import Node, environment, eventually
from cluster_cli.lab.routed import RoutedLab, gateway, ipv6_of

ROUTER_AS: Final = 65000
NODES_AS: Final = 65001
CONFIG: Final = """
log stderr all;
router id 10.77.0.1;
protocol device {{}}
protocol kernel {{ ipv4 {{ export all; }}; }}
protocol kernel {{ ipv6 {{ export all; }}; }}
protocol bfd {{ interface "*" {{ interval {bfd_interval_ms} ms; multiplier 3; }}; }}
template bgp node {{ local as {router_as}; bfd on; passive; error wait time 1, 2; {password} }}
"""
SESSION: Final = (
    "protocol bgp {name} from node {{ neighbor {address} as {nodes_as}; {channel} {{ import all; export none; }}; }}\n"
)


class BgpRouter:
    """The routing daemon, which ends with the lab. It would honour graceful restart, as BIRD does by default."""

    def __init__(self, lab: RoutedLab, *, password: str = "", bfd_interval_ms: int = 100) -> None:
        self._lab = lab
        text = CONFIG.format(
            router_as=ROUTER_AS, bfd_interval_ms=bfd_interval_ms, password=f'password "{password}";' if password else ""
        )
        for node in lab.nodes:
            for channel, address in (("ipv4", node.address), ("ipv6", ipv6_of(node.address)))[: 1 + lab.ipv6]:
                name = f"{node.name}_{channel}"
                text += SESSION.format(name=name, address=address, nodes_as=NODES_AS, channel=channel)
        config = lab.router.directory / "bird.conf"
        config.write_text(text)
        with (lab.router.directory / "bird.out").open("ab") as log:
            command = lab.router.enter("setsid", "--fork", "bird", "-f", "-c", str(config), "-s", "/run/bird.ctl")
            subprocess.run(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment(), check=True)
        eventually(lambda: "Daemon is up" in self.birdc("show", "status"), "the router's BIRD is running")

    @property
    def template_values(self) -> tuple[str, ...]:
        """The values of the template ``bgp`` that connect the nodes to this router."""
        neighbors = [gateway(site) for site in range(1, self._lab.sites + 1)]
        neighbors += [ipv6_of(each) for each in neighbors if self._lab.ipv6]
        return f"neighbors={','.join(neighbors)}", f"local_as={NODES_AS}", f"peer_as={ROUTER_AS}"

    def birdc(self, *words: str) -> str:
        """Run a command of BIRD and return its output."""
        return self._lab.router.run("birdc", "-s", "/run/bird.ctl", *words).stdout

    def established(self) -> int:
        """Return the number of established sessions."""
        return self.birdc("show", "protocols").count("Established")

    def announcers(self, address: str) -> list[Node]:
        """Return the nodes that announce the address."""
        shown = self.birdc("show", "route", f"{address}/{128 if ':' in address else 32}")
        return [node for node in self._lab.nodes if f"[{node.name}_" in shown]

    def next_hop(self, address: str) -> Node | None:
        """Return the node to which the router's kernel forwards the address."""
        family = "-6" if ":" in address else "-4"
        for route in json.loads(self._lab.router.check("ip", "-j", family, "route", "show", "exact", address)):
            return next(node for node in self._lab.nodes if route["gateway"] in (node.address, ipv6_of(node.address)))
        return None
