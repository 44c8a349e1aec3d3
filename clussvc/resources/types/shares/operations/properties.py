"""The properties of a File Server and its Network Name as a member of a domain."""

from __future__ import annotations

import posixpath
from collections.abc import Mapping
from typing import Any

from clussvc import api
from clussvc.api.engine.cluster import Cluster, Failed
from clussvc.api.requests import Change
from clussvc.api.support.arguments import assigned
from clussvc.model.win32 import Win32
from clussvc.resources.types.shares import requests
from clussvc.resources.types.shares.operations.jobs import Server, failure
from clussvc.resources.types.shares.values import domains


def uses_keytab_of(server: Server, name: Mapping[str, Any]) -> bool:
    """Return whether a Network Name has the server's keytab. Its path may be relative to their disk."""
    mount_point = server["mount_point"] if server["disk"] in name["needs"] else ""
    return bool(posixpath.normpath(posixpath.join(mount_point, name["Keytab"] or "")) == server["keytab"])


def values_of(server: Server) -> dict[str, Any]:
    """Return the stored properties that concern the domain."""
    return {name: tuple(value) if isinstance(value, list) else value for name, value in server["values"].items()}


def wanted_values(cluster: Cluster, server: Server, given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the properties after the join: as given, or else as they are. Raises Failed."""
    values = values_of(server) | {name: value for name, value in given.items() if value}
    if not values.get("Domain"):
        raise Failed(
            Win32.INVALID_PARAMETER, "Name the domain with --domain, such as --domain ad.example.com.", "bad-argument"
        )
    if not values.get("ComputerName"):
        values["ComputerName"] = next(
            (each["Name"] for each in server["network_names"] if each["Name"]), server["group"]
        )
    if problems := list(domains.problems(values)):
        hint = " (--name)" if problems[0].startswith("ComputerName") else ""
        raise failure(server, "bad-property", problems[0] + hint)
    wanted = domains.settings_of(values)
    for other in cluster.call(requests.describe()):
        theirs = domains.settings_of(values_of(other))
        if other["name"] != server["name"] and (theirs.domain, theirs.computer) == (wanted.domain, wanted.computer):
            text = (
                f"the File Server '{other['name']}' has the computer name {wanted.computer}: choose another with --name"
            )
            raise failure(server, "name-taken", text)
    return values | {"Domain": wanted.domain, "ComputerName": wanted.computer}


def name_changes(cluster: Cluster, server: Server, wanted: domains.DomainSettings) -> tuple[str, list[Change]]:
    """Return the Network Name that registers the server in the domain's DNS, and the changes that it needs."""
    values: dict[str, Any] = {"DnsSuffix": wanted.domain, "Keytab": server["keytab"], "SecureUpdates": 1}
    found = next((each for each in server["network_names"] if str(each["Name"]).upper() == wanted.computer), None)
    if found is not None and all(found[key] == value for key, value in values.items()):
        return found["name"], []
    if addresses := [each for each in wanted.controllers if domains.is_address(each)]:
        values["DnsServers"] = addresses
    disks = [server["disk"]] if server["disk"] else []
    given = [assigned(*each) for each in values.items()]
    if found is not None:
        name, reset = found["name"], ["TsigKey", *([] if addresses else ["DnsServers"])]
        needs = [api.resource.add_dependency(name, disk) for disk in disks if disk not in found["needs"]]
        return name, [*needs, api.resource.set_private(name, given, reset)]
    taken = {each["name"].casefold() for each in cluster.call(api.resource.status())}
    name = f"{server['group']} Name"
    name = f"{name} {wanted.computer}" if name.casefold() in taken else name
    given.append(assigned("Name", wanted.computer))
    changes: list[Change] = [api.resource.create(name, "Network Name", server["group"], False, [], given)]
    changes += [api.resource.add_dependency(name, each) for each in (*server["addresses"], *disks)]
    if server["alternatives"]:
        changes.append(api.resource.set_alternatives(name, server["alternatives"]))
    return name, changes
