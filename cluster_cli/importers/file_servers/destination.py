"""The group that receives imported shares: a new one from the options of the command, or one that exists."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from clussvc import api
from clussvc.model.win32 import Win32
from clussvc.plugin.commands import templates
from clussvc.plugin.commands.session import CommandFailed, Session
from clussvc.resources.manifests import PACKAGES
from clussvc.resources.types.mirror.values import DISK_TYPES
from cluster_cli.importers.file_servers.plan import Destination, Properties
from cluster_cli.importers.plans import PlannedResource

DEFAULT_GROUP: Final = "FILES"
OPTIONS: Final = ("group", "address", "disk", "mount")
NEEDS_GROUP: Final = (
    "Give the address and the disk of the new group, as in 'cluster config import-from FILE --address 192.0.2.50/24 "
    "--disk /dev/disk/by-id/NAME', or name an existing group there with --group."
)
_ADDRESS_TYPES: Final = ("IP Address", "IPv6 Address")


def destination(options: Mapping[str, str], session: Session | None) -> Destination:
    """Return the group. It has no providers if it is new and the options lack them. Raises CommandFailed."""
    group = options.get("group") or DEFAULT_GROUP
    given = {name: options[name] for name in OPTIONS[1:] if name in options}
    if not given.get("mount", "/").startswith("/") or (given.get("mount") and not given["mount"].strip("/")):
        raise CommandFailed(
            Win32.INVALID_PARAMETER,
            f"The mount point {given['mount']} must be a directory such as /srv/data.",
            "bad-argument",
        )
    resources = session.call(api.resource.status()) if session else []
    groups = {each["name"].casefold(): each["name"] for each in session.call(api.group.status())} if session else {}
    if session and "group" in options and group.casefold() in groups and not given.keys() & {"address", "disk"}:
        group = groups[group.casefold()]
        own = [_existing(session, each["name"], each["type"]) for each in resources if each["group"] == group]
        found = _in_existing(group, own, given.get("mount", ""))
    else:
        found = _new(group, given)
    found.taken = {each["name"].casefold() for each in resources} | {each.name.casefold() for each in found.created}
    return found


def _new(group: str, given: dict[str, str]) -> Destination:
    mount_point = given.get("mount", f"/srv/{group}")
    if not given.keys() >= {"address", "disk"}:
        return Destination(group=group, mount_point=mount_point)
    if "," in given["address"]:
        remedy = "For several, create the group from the template virtual-server, and import into it."
        raise CommandFailed(Win32.INVALID_PARAMETER, f"Give one address. {remedy}", "bad-argument")
    changes = templates.Templates(PACKAGES).find("file-server").resources_for(group, given)
    created = [
        PlannedResource(
            name=each.argument("name"),
            type=each.argument("type"),
            private={one.name: one.text for one in each.argument("private")},
        )
        for each in changes
        if each.is_a(api.resource.create) and each.argument("type") in (*DISK_TYPES, *_ADDRESS_TYPES)
    ]
    found = _in_existing(group, created, "")
    found.created, found.existing = created, None
    return found


def _existing(session: Session, name: str, type_: str) -> PlannedResource:
    private: Properties = {
        each["name"]: [*each["value"]] if isinstance(each["value"], list | tuple) else str(each["value"])
        for each in session.call(api.resource.private(name))
    }
    needs = tuple(each["name"] for each in session.call(api.resource.dependencies(name)))
    return PlannedResource(name=name, type=type_, private=private, needs=needs)


def _in_existing(group: str, resources: list[PlannedResource], mount_point: str) -> Destination:
    addresses = [each for each in resources if each.type in _ADDRESS_TYPES]
    disks = [each for each in resources if each.type in DISK_TYPES and each.private.get("MountPoint")]
    disks = [each for each in disks if mount_point.rstrip("/") in ("", str(each.private["MountPoint"]).rstrip("/"))]
    if len(disks) > 1:
        choices = ", ".join(str(each.private["MountPoint"]) for each in disks)
        raise CommandFailed(
            Win32.INVALID_PARAMETER,
            f"Group {group} has several disks; choose one of {choices} with --mount.",
            "bad-argument",
        )
    if not disks or not addresses:
        lacking = "IP address" if disks else f"disk that is mounted at {mount_point}" if mount_point else "mounted disk"
        raise CommandFailed(
            Win32.INVALID_PARAMETER,
            f"Group {group} has no {lacking}; add one, or import into a new group.",
            "bad-argument",
        )
    return Destination(
        group=group,
        mount_point=str(disks[0].private["MountPoint"]),
        providers=(disks[0].name, *(each.name for each in addresses)),
        addresses=tuple(str(each.private.get("Address", "")) for each in addresses),
        existing=resources,
    )
