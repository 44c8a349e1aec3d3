"""Facts about a machine's firewall, and about the managers of its network interfaces."""

from __future__ import annotations

import ipaddress
import json
import os
import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from clussvc.diagnostics.validate.host.facts import Firewall, Interface
from clussvc.system.host.reading import HostReader, ini_value
from clussvc.system.net import rtnetlink

_NETWORKD_DIRECTORIES: Final = ("/etc", "/run", "/usr/local/lib", "/usr/lib")
_FIREWALLD_DOWN = (36, 251, 252)
"""The exit codes of firewall-cmd without D-Bus, and for a firewalld that has failed or does not run."""
_CAP_NET_ADMIN: Final = 1 << 12


def read_firewall(host: HostReader) -> Firewall:
    """Return the rules of this network namespace."""
    capabilities = re.search(r"^CapEff:\s*(\w+)", host.text("/proc/self/status"), re.MULTILINE)
    if os.geteuid() or not capabilities or not int(capabilities[1], 16) & _CAP_NET_ADMIN:
        return Firewall(readable=False)
    objects = _nftables(host)
    # With "-t filter", the legacy programs would load the table into the kernel.
    saved = {4: host.run("iptables-save"), 6: host.run("ip6tables-save")}
    iptables = {version: text for version, text in saved.items() if text is not None}
    return Firewall(
        nftables=objects or (),
        iptables=iptables,
        readable=objects is not None or bool(iptables),
        lacks_nft=objects is None
        and host.run("firewall-cmd", "--state", accepted=(0, *_FIREWALLD_DOWN)) == "running\n",
    )


def _nftables(host: HostReader) -> tuple[Mapping[str, Any], ...] | None:
    if (listed := host.run("nft", "--json", "list", "ruleset")) is None:
        return None
    try:
        objects = tuple(json.loads(listed)["nftables"])
    except ValueError, KeyError:
        host.failures.append("'nft --json list ruleset' printed invalid JSON")
        return None
    if flagged := [each["table"] for each in objects if "flags" in each.get("table", ())]:
        # nft 1.0.6 garbles the flags of a table in JSON, so take them from the text.
        text = host.run("nft", "--terse", "list", "ruleset") or ""
        flags = dict(re.findall(r"^table (\S+ \S+) \{.*\n\s+flags (.*)", text, re.MULTILINE))
        for table in flagged:
            table["flags"] = flags.get(f"{table['family']} {table['name']}", "")
    return objects


def read_interfaces(host: HostReader) -> tuple[Interface, ...]:
    """Return the interfaces that have an address. Raises OSError."""
    subnets: dict[int, list[str]] = {}
    for each in rtnetlink.own_addresses():
        subnets.setdefault(each.index, []).append(str(ipaddress.ip_network((each.address, each.prefix), strict=False)))
    found = (
        Interface(name=link.name, index=link.index, subnets=tuple(subnets[link.index]))
        for link in rtnetlink.links()
        if link.index in subnets
    )
    return with_managers(host, tuple(found))


def with_managers(host: HostReader, interfaces: tuple[Interface, ...]) -> tuple[Interface, ...]:
    """Add the network manager of each interface."""
    devices = ""
    if host.exists("/run/NetworkManager"):
        # Exit status 8 means that NetworkManager is not running.
        devices = host.run("nmcli", "--get-values", "DEVICE,STATE", "device", accepted=(0, 8)) or ""
    return tuple(
        replace(each, manager="NetworkManager")
        if f"{each.name}:connected" in devices.splitlines()
        else _with_networkd(host, each)
        for each in interfaces
    )


def _with_networkd(host: HostReader, interface: Interface) -> Interface:
    # networkctl needs D-Bus, which minimal machines lack, so read the state file that it is based on.
    file = re.search(r"^NETWORK_FILE=(.+)", host.text(f"/run/systemd/netif/links/{interface.index}"), re.MULTILINE)
    if file is None:
        return interface
    name = file[1].rpartition("/")[2]
    drop_ins = host.drop_ins(*(f"{each}/systemd/network/{name}.d" for each in _NETWORKD_DIRECTORIES))
    keep = ini_value([host.text(file[1]), *drop_ins], "Network", "KeepConfiguration")
    return replace(interface, manager="systemd-networkd", network_file=name, keep_configuration=keep)
