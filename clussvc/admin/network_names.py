"""Whether the name that an administrator gives a virtual server can be one, by what the cluster knows."""

from __future__ import annotations

from clussvc.model.config import Config, Resource
from clussvc.model.reports import Report, bad_property

NAME_TYPE = "Network Name"
NETBIOS_MAX = 15


def name_refusal(config: Config, resource: Resource) -> Report | None:
    """Why the resource, as it is to be, cannot have its names; None: it can, or it has none."""
    for name in _names(resource):
        for node in config.nodes.values():
            if name.casefold() == node.name.casefold():
                why = f"{name} is a node of the cluster, and clients would find that wherever the group is"
                return bad_property(f"resource {resource.name!r}", "Name", why)
    return None


def name_notes(resource: Resource) -> list[str]:
    """What the administrator should know of names that can be."""
    return [
        f"{name} is longer than {NETBIOS_MAX} characters: clients that use NetBIOS know it as"
        f" {name[:NETBIOS_MAX].upper()}."
        for name in _names(resource)[:1]
        if len(name) > NETBIOS_MAX
    ]


def _names(resource: Resource) -> tuple[str, ...]:
    if resource.type != NAME_TYPE:
        return ()
    aliases = resource.private.get("Aliases", ())
    return (str(resource.private.get("Name", "")), *(aliases if isinstance(aliases, tuple) else ()))
