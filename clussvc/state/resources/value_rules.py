"""Validation rules for private properties that a declaration cannot express.

Types call them when an administrator sets values. Each rule returns one sentence per problem.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Mapping

from clussvc.model.messages import Message, quoted
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.resource_type import DWORD_MAX


def prefix_length(mask: str) -> int | None:
    """Return the prefix length of a subnet mask (``255.255.255.0`` and ``24`` both give 24), or None if it is
    invalid.
    """
    text = mask.strip().removeprefix("/")
    if text.isascii() and text.isdecimal():
        return int(text) if int(text) <= 32 else None
    try:
        number = int(ipaddress.IPv4Address(text))
    except ValueError:
        return None
    inverted = number ^ DWORD_MAX
    # A mask is ones followed by zeros, so its complement is one less than a power of two.
    return 32 - inverted.bit_length() if inverted & (inverted + 1) == 0 else None


def check_ip_address(values: Mapping[str, PropertyValue], *, prefix_max: int = 32) -> tuple[str, ...]:
    """Check that ``Address`` and ``SubnetMask`` describe a host, and that ``Network`` is a valid interface name."""
    problems: list[str] = []
    address: ipaddress.IPv4Address | None = None
    try:
        address = ipaddress.IPv4Address(str(values.get("Address", "")).strip())
    except ValueError:
        problems.append(f"Address is {values.get('Address')!r}, which is not an IPv4 address such as 192.0.2.10")
    if address is not None and (address.is_multicast or address.is_unspecified or address.is_reserved):
        problems.append(f"Address is {address}; a host cannot have that address")
        address = None
    mask = str(values.get("SubnetMask", ""))
    prefix = prefix_length(mask)
    if prefix is None:
        problems.append(f"SubnetMask is {mask!r}; give a mask such as 255.255.255.0 or a prefix length such as 24")
    elif not 1 <= prefix <= prefix_max:
        problems.append(
            Message(
                "SubnetMask is {mask!r}; its prefix length must be in the range 1..{prefix_max}",
                mask=mask,
                prefix_max=prefix_max,
            )
        )
    elif address is not None and prefix < 31:
        network = ipaddress.IPv4Network((address, prefix), strict=False)
        if address in (network.network_address, network.broadcast_address):
            problems.append(
                Message(
                    "Address {address} is the network or broadcast address of {network}, not a host address",
                    address=address,
                    network=network,
                )
            )
    return (*problems, *_check_interface(values))


def check_ipv6_address(values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
    """Check that ``Address`` is a host address, and that ``Network`` is a valid interface name."""
    problems: list[str] = []
    text = str(values.get("Address", "")).strip()
    try:
        address = ipaddress.IPv6Address(text)
    except ValueError:
        return f"Address is {text!r}, which is not an IPv6 address such as 2001:db8::10", *_check_interface(values)
    prefix = int(str(values.get("PrefixLength") or 64))
    network = ipaddress.IPv6Network((address, min(prefix, 128)), strict=False)
    if address.scope_id:
        problems.append(f"Address is {text!r}; name the interface in the property Network")
    elif address.is_multicast or address.is_unspecified or address.is_loopback or address.ipv4_mapped is not None:
        problems.append(f"Address is {address}; a host cannot have that address")
    elif address == network.network_address and prefix < 127:
        problems.append(
            Message(
                "Address {address} is the subnet-router anycast address of {network}, not a host address",
                address=address,
                network=network,
            )
        )
    elif address.is_link_local and not values.get("Network"):
        problems.append(f"Address is {address}, which exists on each interface: name one in the property Network")
    return (*problems, *_check_interface(values))


def _check_interface(values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
    interface = str(values.get("Network", ""))
    if interface and not re.fullmatch(r"[^\s/]{1,15}", interface):
        return (
            f"Network is {interface!r}, which is neither a cluster network nor a valid name of a network interface",
        )
    return ()


def check_absolute(values: Mapping[str, PropertyValue], *names: str) -> tuple[str, ...]:
    """Check that these properties, if set, are absolute paths. A monitor has no meaningful working directory."""
    return tuple(
        f"{name} is {quoted(values[name])}; give an absolute path"
        for name in names
        if values.get(name) and not str(values[name]).startswith("/")
    )


def check_service(values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
    """Check that ``ServiceName`` is a valid name for a systemd unit or an init script."""
    name = str(values.get("ServiceName", ""))
    problems = check_absolute(values, "InitScriptFolder")
    if not re.fullmatch(r"[A-Za-z0-9_.@:][A-Za-z0-9_.@:\\-]{0,200}", name):
        problems += (f"ServiceName is {name!r}, which cannot be the name of a systemd unit or an init script",)
    return problems
