"""The text of BIRD's configuration. Pure.

BIRD only announces: it imports nothing from its neighbours, and never changes the kernel's routes.
"""

from __future__ import annotations

import zlib
from collections.abc import Mapping
from ipaddress import IPv4Address

from clussvc.plugin.sdk.server import Values
from clussvc.resources.types.network.bgp.control import ROUTES, IpAddress, session_name


def speaker_config(values: Values, node: str, sources: Mapping[IpAddress, IpAddress]) -> str:
    """Return the main file. ``sources`` has the node's own address for each of its neighbours."""
    # Without an IPv4 address, any number serves that is unique and not zero (RFC 6286).
    router_id = next((each for each in sources.values() if each.version == 4), None)
    lines = [
        "log stderr { info, remote, warning, error, auth, fatal, bug };",
        f"router id {router_id or IPv4Address(zlib.crc32(node.encode()) or 1)};",
        "protocol device {}",
    ]
    if values["BfdInterval"]:
        timers = f"interval {values['BfdInterval']} ms; multiplier {values['BfdMultiplier']};"
        lines.append(f'protocol bfd {{ interface "*" {{ {timers} }}; }}')
    lines += (_session(values, neighbor, source) for neighbor, source in sources.items())
    return "\n".join([*lines, f'include "{ROUTES}/*.conf";', ""])


def _session(values: Values, neighbor: IpAddress, source: IpAddress) -> str:
    peer = f"as {values['PeerAS']}" if values["PeerAS"] else "external"
    options = [
        f"local {source} as {values['LocalAS']}",
        f"neighbor {neighbor} {peer}",
        "direct",
        "strict bind yes",
        f"hold time {values['HoldTime']}",
        f"bfd {'on' if values['BfdInterval'] else 'off'}",
        # With graceful restart, the router would keep the route of a dead node for minutes.
        "graceful restart off",
        "long lived graceful restart off",
        # BIRD's defaults would delay a new session by up to five minutes.
        "connect delay time 1",
        "connect retry time 2",
        "error wait time 1, 4",
        *([f'password "{values["Password"]}"'] if values.get("Password") else []),
        f"ipv{neighbor.version} {{ import none; export where source = RTS_DEVICE; next hop self; }}",
    ]
    return "\n".join([f"protocol bgp {session_name(neighbor)} {{", *(f"    {each};" for each in options), "}"])


def route_name(address: IpAddress) -> str:
    """Return the name of the BIRD protocol, and of the file, for an address."""
    return f"route_{session_name(address)}"


def route_config(address: IpAddress) -> str:
    """Return the file that announces an address for as long as an interface has it.

    A static route would outlive an address that is suspended or has expired.
    """
    channel = f"ipv{address.version} {{ import where net = {address}/{address.max_prefixlen}; }};"
    return f"protocol direct {route_name(address)} {{ {channel} }}\n"
