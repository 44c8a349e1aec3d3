"""What is the same for clients of NFS, whichever server they have: what they may do, and how they ask."""

from __future__ import annotations

import ipaddress
import socket
import struct
import uuid
from collections.abc import Iterator, Mapping
from typing import Final

from clussvc.model.monitoring import PropertyValue
from clussvc.resources.type_info import PropertyInfo
from clussvc.resources.types.base import Resource

PORT: Final = 2049
ANSWER_LIMIT_S: Final = 2.0
RIGHTS: Final = {("grant", "F"): "RW", ("grant", "C"): "RW", ("grant", "R"): "RO", ("deny", "F"): "None"}
ROOT_ACCESS: Final = PropertyInfo(
    name="AllowRootAccess",
    kind="D",
    default=0,
    maximum=1,
    doc="1: the administrator of a client is one here. 0: he is nobody.",
)
STATE_FOLDER: Final = PropertyInfo(
    name="StateFolder",
    kind="S",
    default=".nfs",
    doc="Where it is written who has locks; it must follow the group, so it lies on its disk.",
)


def rights_of(values: Mapping[str, PropertyValue]) -> Iterator[tuple[str, str]]:
    """Clients, and what they may. Raises ValueError, in words."""
    words = values.get("Access")
    words = tuple(str(word).strip() for word in words) if isinstance(words, tuple) else ()
    if len(words) % 3:
        raise ValueError("it consists of CLIENT,grant,RIGHT and CLIENT,deny,F, one after the other")
    for who, verb, right in zip(words[::3], words[1::3], words[2::3], strict=True):
        kind = RIGHTS.get((verb.casefold(), right.upper()))
        if kind is None:
            raise ValueError(f"{verb},{right} is none of grant,C and grant,R and deny,F")
        if "%" in who:
            raise ValueError(f"{who!r} names an interface; give the address or network alone")
        yield "*" if who.casefold() == "everyone" else str(ipaddress.ip_network(who)), kind


def answers(address: str) -> bool:
    """Whether a server of NFS version 4 answers there: it is asked to do nothing. Raises OSError."""
    number, call, rpc_version, program, version = 1, 0, 2, 100003, 4
    question = struct.pack(">10I", number, call, rpc_version, program, version, 0, 0, 0, 0, 0)
    with socket.create_connection((address, PORT), timeout=ANSWER_LIMIT_S) as connection:
        connection.sendall(struct.pack(">I", 1 << 31 | len(question)) + question)
        return connection.recv(8)[4:] == struct.pack(">I", number)


def server_name(resource: Resource) -> str:
    """The same on every node. A client takes a server of another name for another one, and gives its locks up."""
    return str(uuid.uuid5(uuid.NAMESPACE_URL, f"clussvc:{resource.id}"))
