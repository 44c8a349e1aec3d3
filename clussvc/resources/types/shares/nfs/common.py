"""Properties, server identity and health check, shared by NFS Share and Kernel NFS Share."""

from __future__ import annotations

import uuid
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.sdk.server import listed
from clussvc.plugin.sdk.sockets.tcp_check import first_reply
from clussvc.plugin.types.base import Resource
from clussvc.plugin.types.type_info import PropertyInfo
from clussvc.resources.types.shares.nfs import rpc
from clussvc.resources.types.shares.nfs.access import (
    Kind,
    Level,
    Rights,
    Rule,
    Squash,
    by_precedence,
    from_exports,
    from_triples,
)

REPLY_TIMEOUT_S: Final = 2.0
ROOT_ACCESS: Final = PropertyInfo(
    name="AllowRootAccess",
    kind="D",
    default=0,
    maximum=1,
    doc="1: root on a client has root's rights here. 0: it becomes the anonymous user (root squash).",
)
MANAGE_GROUPS: Final = PropertyInfo(
    name="ManageGroups",
    kind="D",
    maximum=1,
    doc="1: the node looks up the groups of a user, because a client sends at most 16. It must know every user.",
    level=2,
)
STATE_DIRECTORY: Final = PropertyInfo(
    name="StateFolder",
    kind="S",
    syntax="path",
    default=".nfs",
    doc="The directory for lock recovery records. It must move with the group, so keep it on the group's disk.",
    reloadable=False,
)


def items(values: Mapping[str, PropertyValue], name: str) -> tuple[str, ...]:
    """Return the stripped items of a list property, which need not be set."""
    return tuple(entry.strip() for entry in listed(values, name))


def access_of(values: Mapping[str, PropertyValue], flavors: tuple[str, ...] = ("sys",)) -> tuple[Rule, ...]:
    """Return the rules of Access and AllowRootAccess. Raises ValueError with a message for the user."""
    squash = Squash.NONE if values.get("AllowRootAccess") else Squash.ROOT
    return from_triples(items(values, "Access"), Rights(level=Level.DENIED, squash=squash, flavors=flavors))


def kernel_rules(values: Mapping[str, PropertyValue]) -> tuple[Rule, ...]:
    """Return the access list in the order in which the kernel's server applies it. Raises ValueError."""
    if clients := str(values.get("Clients") or ""):
        return from_exports(clients, ("sys",))
    rules = {}
    for rule in access_of(values):
        # The addresses and networks of Access apply in the order of the list.
        kind = Kind.NETWORK if rule.kind is Kind.ADDRESS else rule.kind
        rules[rule.client] = replace(rule, kind=kind)
    return by_precedence(rules.values())


def nfs_responds(address: str) -> bool:
    """Return whether an NFS server at the address replies to a NULL request. Raises OSError."""
    xid = 1
    request = rpc.record(rpc.encode(xid, rpc.CALL, rpc.RPC_VERSION, rpc.NFS, 4, 0, 0, b"", 0, b""))
    return first_reply(address, rpc.NFS_PORT, request, REPLY_TIMEOUT_S)[4:8] == rpc.encode(xid)


def server_name(resource: Resource) -> str:
    """Return the server's identity, the same on every node. A client gives up its locks if the identity changes."""
    return str(uuid.uuid5(uuid.NAMESPACE_URL, f"clussvc:{resource.id}"))
