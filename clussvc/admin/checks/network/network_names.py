"""Validation of the host names that an administrator gives to Network Name resources."""

from __future__ import annotations

from clussvc.model.config import Config, Resource
from clussvc.model.reports import Report, bad_property

NAME_TYPE = "Network Name"
NETBIOS_MAX = 15


def name_refusal(config: Config, resource: Resource) -> Report | None:
    """Return a refusal if one of the resource's names is the name of a node."""
    for name in _names(resource):
        for node in config.nodes.values():
            if name.casefold() == node.name.casefold():
                reason = (
                    f"{name} is the name of a cluster node, so clients would reach that node wherever the group runs"
                )
                return bad_property(f"resource {resource.name!r}", "Name", reason)
    return None


def name_notes(resource: Resource) -> list[str]:
    """Return a warning if the resource's name is too long for NetBIOS clients."""
    return [
        f"{name} is longer than {NETBIOS_MAX} characters; NetBIOS clients will see it as {name[:NETBIOS_MAX].upper()}."
        for name in _names(resource)[:1]
        if len(name) > NETBIOS_MAX
    ]


def _names(resource: Resource) -> tuple[str, ...]:
    if resource.type != NAME_TYPE:
        return ()
    aliases = resource.private.get("Aliases", ())
    return (str(resource.private.get("Name", "")), *(aliases if isinstance(aliases, tuple) else ()))
