"""Partial network faults in the lab, as nftables rules for the switch.

Only IP packets are dropped, as by a firewall. ARP and neighbour discovery pass, because without them a one-way cut
would become a two-way cut as soon as the neighbour entries expire.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

LARGE_BYTES: Final = 1_000
KINDS: Final = {"udp": "meta l4proto udp", "tcp": "meta l4proto tcp", "large": f"meta length > {LARGE_BYTES}"}
"""The kinds of packets to which a fault can be limited."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Flow:
    """The packets from one switch port to another. None stands for any port, or any kind of packet."""

    source: str | None
    target: str | None
    only: str | None
    routed_from: tuple[str, ...] = ()
    """The source's addresses, which identify its packets once they have crossed a router."""


def ruleset(percent_lost: Mapping[Flow, int]) -> str:
    """Return the nft(8) script that replaces all rules in one transaction."""
    rules = ["meta protocol != { ip, ip6 } accept", "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept"]
    for flow, percent in percent_lost.items():
        origins = [f'iifname "{flow.source}"' if flow.source else ""]
        for address in flow.routed_from:
            origins.append(f'iifname != "{flow.source}" {"ip6" if ":" in address else "ip"} saddr {address}')
        target = f'oifname "{flow.target}"' if flow.target else ""
        kind = KINDS[flow.only] if flow.only else ""
        chance = f"numgen random mod 100 < {percent}" if percent < 100 else ""
        rules += [f"{origin} {target} {kind} {chance} drop" for origin in origins]
    lines = [
        "add table bridge lab",
        "add chain bridge lab drops { type filter hook forward priority 0; }",
        "flush chain bridge lab drops",
        *(f"add rule bridge lab drops {rule}" for rule in rules),
    ]
    return "\n".join(lines) + "\n"
