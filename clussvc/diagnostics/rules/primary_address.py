"""Finds replicated PostgreSQL databases whose replicas look for the primary at an address that it does not have."""

from __future__ import annotations

import ipaddress
from dataclasses import dataclass
from typing import Final

from clussvc.global_update.instances import primary_resources_of
from clussvc.model.config import Config, Resource
from clussvc.model.index import index_of
from clussvc.model.suggestions import command

REPLICA_TYPE: Final = "PostgreSQL Copy"
PRIMARY_ADDRESS: Final = "LeaderAddress"
_ADDRESS_TYPES: Final = ("IP Address", "IPv6 Address")


@dataclass(frozen=True, slots=True, kw_only=True)
class AddressMismatch:
    """A difference between the address to which the replicas connect and the address of the primary."""

    primary: Resource
    replica: Resource
    """The replica resource of the parallel group, not one of its instances."""
    address: Resource
    """The address resource in the primary's group."""
    cause: str
    remedy: str


def address_mismatches(config: Config) -> list[AddressMismatch]:
    """Return the databases whose LeaderAddress is none of the configured addresses of the primary's group."""
    return [
        AddressMismatch(
            primary=primary,
            replica=replica,
            address=address,
            cause=f"the {PRIMARY_ADDRESS} of {replica.name} is {replica.private[PRIMARY_ADDRESS]}, but the Address of "
            f"{address.name} is {address.private['Address']}",
            remedy=command("resource", "set", replica.name, f"{PRIMARY_ADDRESS}={address.private['Address']}"),
        )
        for primary, replica, address in _databases(config)
        if _parsed(address, "Address") != _parsed(replica, PRIMARY_ADDRESS)
    ]


def unapplied_address(config: Config, primary: Resource) -> Resource | None:
    """Return the address resource to which the replicas connect, if it still runs with its previous Address."""
    found = (address for each, _, address in _databases(config) if each.id == primary.id)
    return next((each for each in found if each.awaits_restart_for("Address")), None)


def _databases(config: Config) -> list[tuple[Resource, Resource, Resource]]:
    """Return each primary with its replica resource and the address resource that best matches LeaderAddress.

    A database is left out if LeaderAddress is a host name or if its group's addresses are not known.
    """
    found = []
    for group in config.parallel_groups if REPLICA_TYPE in index_of(config.resources).types else ():
        for replica in config.resources_of(group.id):
            if replica.type != REPLICA_TYPE or (wanted := _parsed(replica, PRIMARY_ADDRESS)) is None:
                continue
            for primary, _ in primary_resources_of(config, replica):
                resources = [each for each in config.resources_of(primary.group) if each.type in _ADDRESS_TYPES]
                ranked = [
                    ((own != wanted, own.version != wanted.version, each.id not in primary.depends_on), each)
                    for each in resources
                    if (own := _parsed(each, "Address")) is not None
                ]
                if ranked and len(ranked) == len(resources):
                    found.append((primary, replica, min(ranked, key=lambda pair: pair[0])[1]))
    return found


def _parsed(resource: Resource, name: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return ipaddress.ip_address(str(resource.private.get(name, "")).strip())
    except ValueError:
        return None
