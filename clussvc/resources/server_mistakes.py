"""Mistakes in the properties of servers: paths that leave the shared disk, and conflicts with other resources."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator
from ipaddress import IPv4Address
from typing import Final

from clussvc.model.config import Config, Resource
from clussvc.model.resources.domains import FILE_SERVER
from clussvc.model.resources.samba_settings import cancellations
from clussvc.model.user_input.known_settings import SettingProblem

_PATHS_ON_DISK: Final = {
    "DHCP Service": ("DatabasePath",),
    "Distributed Transaction Coordinator": ("LogPath",),
    "File Server": ("StateFolder",),
    "File Share": ("Path", "StateFolder"),
    "Kernel NFS Share": ("Path", "StateFolder"),
    "Message Queuing": ("Folder",),
    "NFS Share": ("Path", "FurtherShares", "StateFolder", "Keytab"),
    "PostgreSQL": ("DataFolder",),
    "Print Spooler": ("DefaultSpoolDirectory",),
    "Virtual Machine": ("Disks",),
}
_ADDRESSES: Final = {"IP Address": ("Address",), "Network Load Balancing": ("ClusterIPAddress", "VirtualIPAddresses")}


def server_mistakes(config: Config, resource: Resource) -> Iterator[SettingProblem]:
    """Yield the resource's paths that leave the shared disk, and its values that conflict with other resources."""
    for name in _PATHS_ON_DISK.get(resource.type, ()):
        for item in _items(resource, name):
            path = item.partition("=")[2].strip() if name == "FurtherShares" else item
            if _escapes_root(path):
                reason = f"{path!r} is outside the shared disk; give a path on the disk, or an absolute path"
                yield SettingProblem(name=name, reason=reason)
    if resource.type == "DHCP Service":
        yield from _dhcp_range_conflicts(config, resource)
    if resource.type == FILE_SERVER:
        yield from _share_conflicts(config, resource)
    if resource.type == "Network Name":
        yield from _names_without_keys(config, resource)


def _names_without_keys(config: Config, name: Resource) -> Iterator[SettingProblem]:
    """Yield the name of a joined File Server if it differs from that of the server's computer account."""
    accounts = [
        "".join(_items(each, "ComputerName")).upper()
        for each in config.resources_of(name.group)
        if each.type == FILE_SERVER and each.private.get("Domain") and each.private.get("ComputerName")
    ]
    host = "".join(_items(name, "Name")).partition(".")[0]
    if accounts and host and name.private.get("SecureUpdates") and host.upper() not in accounts:
        remedy = f"add HOST/{host} to that account's service principal names, or leave and join with the new name"
        reason = f"the File Server is joined as {accounts[0]}, so Kerberos may not know {host}; {remedy}"
        yield SettingProblem(name="Name", reason=reason, certain=False)


def _share_conflicts(config: Config, server: Resource) -> Iterator[SettingProblem]:
    """Yield the values of a File Server that rule out a feature of one of its shares."""
    for share in config.resources.values():
        if share.type != "File Share" or server.id not in share.depends_on:
            continue
        if server.private.get("EncryptData") and share.private.get("Guest"):
            remedy = "set Guest=0 there, or set EncryptData on the other shares instead"
            reason = f"the share {share.name!r} has guests, who cannot use encryption; {remedy}"
            yield SettingProblem(name="EncryptData", reason=reason)
        # A share's EncryptData wins over the server's Settings.
        for each in cancellations(_items(server, "Settings"), {**share.private, "EncryptData": 0}):
            yield SettingProblem(name="Settings", reason=f"in share {share.name!r}, {each}")


def _escapes_root(path: str) -> bool:
    """Return whether a relative path leaves the directory in which it starts."""
    depth = 0
    for part in () if path.startswith("/") else path.split("/"):
        depth += -1 if part == ".." else part not in ("", ".")
        if depth < 0:
            return True
    return False


def _dhcp_range_conflicts(config: Config, resource: Resource) -> Iterator[SettingProblem]:
    reserved = {each.partition("=")[2].strip() for each in _items(resource, "Reservations")}
    used = {address: user for address, user in _addresses_in_use(config) if str(address) not in reserved}
    for first, last in re.findall(r"([0-9.]{7,15})\s*-\s*([0-9.]{7,15})", " ".join(_items(resource, "Scopes"))):
        try:
            low, high = IPv4Address(first), IPv4Address(last)
        except ValueError:
            continue  # The type's own check reports it.
        if inside := [f"{address} ({user})" for address, user in sorted(used.items()) if low <= address <= high]:
            reason = f"the range {first}-{last} contains {', '.join(inside)}; leave the cluster's addresses out of it"
            yield SettingProblem(name="Scopes", reason=reason)


def _addresses_in_use(config: Config) -> Iterator[tuple[IPv4Address, str]]:
    found = [(address, f"node {node.name}") for node in config.nodes.values() for address in node.addresses]
    for each in config.resources.values():
        if config.groups[each.group].instance_of is None:
            names = _ADDRESSES.get(each.type, ())
            found += [(address, f"resource {each.name}") for name in names for address in _items(each, name)]
    for text, user in found:
        with contextlib.suppress(ValueError):
            yield IPv4Address(text.partition("/")[0].strip()), user


def _items(resource: Resource, name: str) -> tuple[str, ...]:
    value = next((value for key, value in resource.private.items() if key.casefold() == name.casefold()), ())
    return value if isinstance(value, tuple) else (str(value),)
