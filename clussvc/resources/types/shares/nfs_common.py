"""NFS access lists, server identity and health check, shared by NFS Share and Kernel NFS Share."""

from __future__ import annotations

import ipaddress
import socket
import struct
import uuid
from collections.abc import Iterator, Mapping
from typing import Final

from clussvc.model.monitor_messages import PropertyValue
from clussvc.resources.type_info import PropertyInfo
from clussvc.resources.types.base import Resource

PORT: Final = 2049
REPLY_TIMEOUT_S: Final = 2.0
RIGHTS: Final = {("grant", "F"): "RW", ("grant", "C"): "RW", ("grant", "R"): "RO", ("deny", "F"): "None"}
ROOT_ACCESS: Final = PropertyInfo(
    name="AllowRootAccess",
    kind="D",
    default=0,
    maximum=1,
    doc="1: root on a client has root's rights here. 0: it is mapped to nobody (root squash).",
)
STATE_DIRECTORY: Final = PropertyInfo(
    name="StateFolder",
    kind="S",
    default=".nfs",
    doc="The directory for lock recovery records. It must move with the group, so keep it on the group's disk.",
)


def rights_of(values: Mapping[str, PropertyValue]) -> Iterator[tuple[str, str]]:
    """Yield each client of the property Access with its right. Raises ValueError with a message for the user."""
    fields = values.get("Access")
    fields = tuple(str(field).strip() for field in fields) if isinstance(fields, tuple) else ()
    if len(fields) % 3:
        raise ValueError("each entry must have three parts, CLIENT,grant,RIGHT or CLIENT,deny,F")
    for who, verb, right in zip(fields[::3], fields[1::3], fields[2::3], strict=True):
        kind = RIGHTS.get((verb.casefold(), right.upper()))
        if kind is None:
            raise ValueError(f"{verb},{right} is not valid; use grant,C or grant,R or deny,F")
        if "%" in who:
            raise ValueError(f"{who!r} names an interface; give the address or network alone")
        yield "*" if who.casefold() == "everyone" else str(ipaddress.ip_network(who)), kind


def nfs_responds(address: str) -> bool:
    """Return whether an NFSv4 server at the address replies to a NULL request. Raises OSError."""
    number, call, rpc_version, program, version = 1, 0, 2, 100003, 4
    request = struct.pack(">10I", number, call, rpc_version, program, version, 0, 0, 0, 0, 0)
    with socket.create_connection((address, PORT), timeout=REPLY_TIMEOUT_S) as connection:
        connection.sendall(struct.pack(">I", 1 << 31 | len(request)) + request)
        return connection.recv(8)[4:] == struct.pack(">I", number)


def server_name(resource: Resource) -> str:
    """Return the server's identity, the same on every node. A client gives up its locks if the identity changes."""
    return str(uuid.uuid5(uuid.NAMESPACE_URL, f"clussvc:{resource.id}"))
