"""Routed lab: several sites, each with its own subnet, and a router between them.

Site N is the subnet 10.77.N.0/24, and with ``ipv6`` also fd77:N::/64. Site 0 has the client and no nodes. The router
has the address .1 in every subnet, and is every machine's default gateway. It has no route out of the lab.

A delay is made by wirefilter(1) between two tap devices, because not every kernel has netem.
"""

from __future__ import annotations

import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from cluster_cli.lab import private_dirs
from cluster_cli.lab.lab import (
    PREFIX_6,
    START_TIMEOUT_S,
    Holder,
    Lab,
    LabError,
    Node,
    environment,
    eventually,
    require_programs,
)

SITES_MAX: Final = 8
ROUND_TRIP_MS_MAX: Final = 2_000


def subnet(site: int) -> str:
    """Return the first three bytes of a site's addresses."""
    return f"10.77.{site}"


def gateway(site: int) -> str:
    """Return the router's address in a site."""
    return f"{subnet(site)}.1"


def site_of(address: str) -> int:
    """Return the site of a machine's IPv4 address."""
    return int(address.split(".")[2])


def ipv6_of(address: str) -> str:
    """Return the IPv6 address that goes with a machine's IPv4 address: 10.77.1.11 has fd77:1::11."""
    _, _, site, host = address.split(".")
    return f"fd77:{site}::{host}"


class Router(Node):
    """The machine between the sites. Its interface ``ethN`` is in site N."""

    def __init__(self, lab: Lab, sites: int) -> None:
        super().__init__(lab, 0)
        self.name = "ROUTER"
        self.network_addresses = tuple(gateway(site) for site in range(sites + 1))
        self.address = self.network_addresses[0]

    @property
    def ports(self) -> tuple[str, ...]:
        return tuple(f"r{site}" for site in range(len(self.network_addresses)))

    def boot(self) -> None:
        super().boot()
        self.check("sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward")
        if self._lab.ipv6:
            self.check("sh", "-c", "echo 1 >/proc/sys/net/ipv6/conf/all/forwarding")

    def check(self, *words: str) -> str:
        """Run a command on the router and return its output. Raises LabError if it fails."""
        completed = self.run(*words)
        if completed.returncode:
            raise LabError(f"{words[0]} failed on the router: {completed.stderr.strip()}")
        return completed.stdout


class RoutedLab(Lab):
    """A lab whose nodes are in several subnets. Use it in a ``with`` statement."""

    def __init__(
        self,
        *,
        directory: Path,
        sites: Sequence[int] = (2, 2),
        round_trip_ms: int = 0,
        ipv6: bool = False,
        own_files: bool = False,
        slow_disks: bool = False,
    ) -> None:
        """``sites`` is the number of nodes in site 1, 2 and so on. ``round_trip_ms`` applies between two such sites;
        to the router and to site 0, it is half as long.
        """
        if round_trip_ms:
            require_programs(vde_switch="vde-switch", wirefilter="vde-wirefilter")
        self.sites = len(sites)
        self._round_trip_ms = round_trip_ms
        self._node_sites = [site for site, count in enumerate(sites, 1) for _ in range(count)]
        self._cut: set[tuple[int, int]] = set()
        self._delays: list[subprocess.Popen[bytes]] = []
        self._router: Router | None = None
        super().__init__(directory=directory, nodes=sum(sites), ipv6=ipv6, own_files=own_files, slow_disks=slow_disks)
        try:
            for site in range(1, self.sites + 1) if round_trip_ms else ():
                self._add_delay(site)
            self._router = Router(self, self.sites)
            if own_files:
                hosts = {node.name: node.address for node in self.nodes}
                private_dirs.prepare(self._router.directory, self._router.name, hosts)
            self._router.boot()
        except BaseException:
            self.close()
            raise

    @property
    def router(self) -> Router:
        assert self._router is not None
        return self._router

    @property
    def bridges(self) -> list[str]:
        return [f"br{site}" for site in range(self.sites + 1)]

    def nodes_of(self, site: int) -> list[Node]:
        """Return the nodes of a site."""
        self._check_sites(site)
        return [node for node in self.nodes if site_of(node.address) == site]

    def add_host(self, name: str, address: str) -> Holder:
        """Create an additional machine, such as a witness or a second client, in the site of this address."""
        machine = self.add_machine(name)
        site, host = map(int, address.split(".")[2:])
        self.plug(f"h{site}-{host}", machine, address=address, mac=f"02:77:00:01:{site:02x}:{host:02x}")
        return machine

    def plug(self, port: str, holder: Holder, *, address: str, mac: str, network: int = 0) -> None:
        """Connect a machine to the site of its address, with a default route through the router."""
        super().plug(port, holder, address=address, mac=mac, network=network)
        via = gateway(site_of(address))
        lines = [f"route add default via {via}"] if address != via else []
        if self.ipv6:
            lines.append(f"address add {ipv6_of(address)}/{PREFIX_6} dev eth{network} nodad")
            lines += [f"route add default via {ipv6_of(via)}"] if address != via else []
        self.holder_ip(holder, *lines)

    def cut_link(self, *sites: int) -> None:
        """Drop the traffic between two sites, or between one site and the router. All links stay up."""
        self._check_sites(*sites)
        if len(sites) == 1:
            self.router.mute(sites[0])
        else:
            self._drop_between(self._cut | {(min(sites), max(sites))})

    def heal_link(self, *sites: int) -> None:
        """Undo ``cut_link`` with the same sites."""
        self._check_sites(*sites)
        if len(sites) == 1:
            self.router.heal(sites[0])
        else:
            self._drop_between(self._cut - {(min(sites), max(sites))})

    def close(self) -> None:
        if self._router is not None and self._router.holder is not None:
            self._router.holder.stop()
        while self._delays:
            with self._delays.pop() as process:
                process.kill()
        super().close()

    def _subnet_of(self, number: int) -> str:
        return subnet(self._node_sites[number - 1])

    def _bridge_for(self, address: str, network: int) -> str:
        site = site_of(address)
        return f"uplink{site}" if self._round_trip_ms and site and address == gateway(site) else f"br{site}"

    def _routed_addresses(self, address: str) -> tuple[str, ...]:
        return address, ipv6_of(address)

    def _check_sites(self, *sites: int) -> None:
        if len(sites) not in (1, 2) or not all(0 <= site <= self.sites for site in sites):
            raise LabError(f"name one or two of the lab's sites, which are 0 to {self.sites}")

    def _drop_between(self, pairs: set[tuple[int, int]]) -> None:
        require_programs(nft="nftables")
        both_ways = [*pairs, *(pair[::-1] for pair in pairs)]
        self.router.check(
            "nft",
            "add table inet lab; add chain inet lab links { type filter hook forward priority 0; }; "
            "flush chain inet lab links; "
            + "".join(f"add rule inet lab links iifname eth{a} oifname eth{b} drop; " for a, b in both_ways),
        )
        self._cut = pairs

    def _add_delay(self, site: int) -> None:
        """Connect a site's bridge to a new bridge for the router, through a delay in each direction."""
        near, far, hub = f"near{site}", f"far{site}", self.directory / f"hub{site}"
        self.add_bridge(f"uplink{site}")
        self.switch_ip(f"tuntap add {near} mode tap", f"tuntap add {far} mode tap")
        self.switch_ip(f"link set {near} master br{site} up", f"link set {far} master uplink{site} up")
        self._start_on_switch("vde_switch", "--hub", "--tap", near, "--sock", str(hub))
        eventually((hub / "ctl").exists, f"the hub of site {site} listens", timeout_s=START_TIMEOUT_S)
        # A round trip between two sites crosses two such links, each in both directions.
        self._start_on_switch("wirefilter", "-v", f"{hub}:tap://{far}", "-d", f"{self._round_trip_ms / 4:g}")
        eventually(
            lambda: self._forwards(near) and self._forwards(far),
            f"the delayed link of site {site} is up (see {self.directory / 'delay.out'})",
            timeout_s=START_TIMEOUT_S,
        )

    def _forwards(self, port: str) -> bool:
        return "state forwarding" in self._switch.run("bridge", "link", "show", "dev", port).stdout

    def _start_on_switch(self, *words: str) -> None:
        # These programs exit at the end of their input, so the pipe is their lifeline.
        with (self.directory / "delay.out").open("ab") as log:
            command = self._switch.enter(*words)
            self._delays.append(
                subprocess.Popen(command, stdin=subprocess.PIPE, stdout=log, stderr=log, env=environment())
            )
