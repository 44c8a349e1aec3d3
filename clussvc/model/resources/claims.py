"""Claims: the objects of a host or network that only one resource may use, and the conflicts between them.

A type's code returns each claim as ``KIND:VALUE``. ``apply`` never calls that code, and enforces only the claims in
the replicated declarations, whose kinds are frozen.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum

from clussvc.model.config import Config
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.objects.resources import Resource

Declared = Mapping[ResourceId, Sequence[str]]


class ClaimKind(StrEnum):
    """What can be claimed."""

    UNIT = "unit"
    """The first is the resource's own. One that it only activates may be another resource of its group."""
    DIRECTORY = "directory"
    """A relative path is below the mount point of a dependency."""
    MOUNT_POINT = "mount point"
    DISK = "disk"
    FILE = "file"
    ADDRESS = "address"
    PORT = "port"
    """A TCP port at the addresses of the dependencies."""
    NODE_PORT = "node port"
    """A TCP port at all addresses of a node."""


@dataclass(frozen=True, slots=True)
class Claim:
    """A claim in its normal spelling."""

    kind: ClaimKind
    value: str
    address: str = ""
    """The address of a port; empty for all."""
    by_default: bool = False
    """Whether it comes from a default, which the next command may be about to change."""


@dataclass(frozen=True, slots=True)
class Conflict:
    """Two resources that claim one object."""

    resource: Resource
    other: Resource
    claim: Claim

    @property
    def key(self) -> tuple[frozenset[ResourceId], ClaimKind, str]:
        """The identity of the conflict, from either side."""
        return frozenset((self.resource.id, self.other.id)), self.claim.kind, self.claim.value


def parse_claim(text: str) -> Claim | None:
    """Parse a declaration. Return None if it is malformed."""
    name, _, value = (part.strip() for part in text.partition(":"))
    try:
        kind = ClaimKind(name)
        if kind is ClaimKind.ADDRESS:
            value = str(ipaddress.ip_address(value.partition("/")[0]))
        elif kind in (ClaimKind.PORT, ClaimKind.NODE_PORT):
            value = str(int(value))
    except ValueError:
        return None
    return Claim(kind, value) if value else None


def find_conflicts(config: Config, declared: Declared, resources: Iterable[Resource]) -> Iterator[Conflict]:
    """Yield each conflict of these resources once."""
    holders: dict[tuple[ClaimKind, str], list[tuple[Resource, Claim]]] = {}
    for holder in (config.resources[key] for key, texts in declared.items() if texts):
        for claim in _resolve(config, declared, holder):
            holders.setdefault((claim.kind, claim.value), []).append((holder, claim))
    seen = set()
    for resource in resources:
        for claim in _resolve(config, declared, resource):
            for other, held in holders[claim.kind, claim.value]:
                conflict = Conflict(resource, other, claim)
                if other.id == resource.id or conflict.key in seen or len({claim.address, held.address} - {""}) > 1:
                    continue
                distinct = other.group == resource.group and declared[other.id][0] != declared[resource.id][0]
                if claim.kind is ClaimKind.UNIT and distinct:
                    continue
                if claim.kind is ClaimKind.ADDRESS or _nodes(config, resource) & _nodes(config, other):
                    seen.add(conflict.key)
                    yield conflict


def _resolve(config: Config, declared: Declared, resource: Resource) -> Iterator[Claim]:
    for claim in filter(None, map(parse_claim, declared.get(resource.id, ()))):
        kind, value = claim.kind, claim.value
        by_default = value not in map(str, resource.private.values())
        if kind is ClaimKind.NODE_PORT:
            yield Claim(ClaimKind.PORT, value, "", by_default)
        elif kind is ClaimKind.PORT:
            for address in _provided(config, declared, resource, ClaimKind.ADDRESS):
                yield Claim(kind, value, address, by_default)
        elif kind is ClaimKind.DIRECTORY and not value.startswith("/"):
            for point in _provided(config, declared, resource, ClaimKind.MOUNT_POINT)[:1]:
                yield Claim(kind, normal_path(f"{point}/{value}"), "", by_default)
        else:
            yield Claim(kind, normal_path(value) if value.startswith("/") else value)


def normal_path(path: str) -> str:
    """Return an absolute path without ``.``, ``..`` and redundant slashes."""
    parts: list[str] = []
    for part in path.split("/"):
        if part == "..":
            del parts[-1:]
        elif part not in ("", "."):
            parts.append(part)
    return "/" + "/".join(parts)


def _provided(config: Config, declared: Declared, resource: Resource, kind: ClaimKind) -> list[str]:
    """Return what the nearest dependencies claim of one kind."""
    level = list(resource.depends_on)
    while level:
        claims = (parse_claim(text) for provider in level for text in declared.get(provider, ()))
        if values := [claim.value for claim in claims if claim and claim.kind is kind]:
            return values
        level = list(dict.fromkeys(further for provider in level for further in config.resources[provider].depends_on))
    return []


def _nodes(config: Config, resource: Resource) -> set[NodeId]:
    limits = (member.possible_owners for member in config.resources_of(resource.group))
    return set(config.nodes).intersection(*(owners for owners in limits if owners is not None))
