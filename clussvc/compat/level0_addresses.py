"""Address conflict checks for clusters at functional level 0. Later levels use
:mod:`clussvc.global_update.checks.claims`.

The address of an *IP Address* resource is on one node at a time, but a virtual address of *Network Load Balancing* is
on all its hosts at once. A virtual address therefore cannot also belong to an IP Address resource, another NLB cluster
or a node: both users would answer for it with different MAC addresses. ``apply`` refuses such a value and names both
users.
"""

from __future__ import annotations

from ipaddress import ip_address

from clussvc.model.config import Config, Resource
from clussvc.model.messages import Message
from clussvc.model.reports import Report
from clussvc.model.win32 import Win32
from clussvc.nlb.config.properties import TYPE_NAME, claimed_addresses
from clussvc.nlb.mac import Address

_IP_ADDRESS = "IP Address"
_STATUS_DUPLICATE_ADDRESS = Win32.IPADDR_IN_USE
"""ERROR_CLUSTER_IPADDR_IN_USE: the cluster IP address is already in use."""


def check_addresses(config: Config, resource: Resource) -> Report | None:
    """Return the refusal if an address of the changed resource is in use, otherwise None."""
    mine = _claimed(resource)
    if not mine:
        return None
    balancing = resource.type == TYPE_NAME
    for other in config.resources.values():
        concerned = other.type == TYPE_NAME or (balancing and other.type == _IP_ADDRESS)
        # Instances inherit all their values from the parent resource.
        if not concerned or other.id == resource.id or other.instance_of is not None:
            continue
        both = mine & _claimed(other)
        if both:
            return _claimed_twice(
                min(both, key=str), resource, f"resource {other.name!r}, which is of type {other.type}"
            )
    if balancing:
        for node in config.nodes.values():
            own = mine & {parse_address(text) for text in node.addresses}
            if own:
                return _claimed_twice(
                    min(own, key=str),
                    resource,
                    Message("node {node} as its host address", "node-host-address", node=node.name),
                )
    return None


def _claimed(resource: Resource) -> frozenset[Address | None]:
    """Return the addresses of a resource that can be parsed so far."""
    if resource.type == _IP_ADDRESS:
        return frozenset({parse_address(str(resource.private.get("Address", "")).strip())}) - {None}
    return claimed_addresses(resource.private) if resource.type == TYPE_NAME else frozenset()


def parse_address(text: str) -> Address | None:
    """Return the IP address in a text without its zone, or None if it is something else."""
    try:
        return ip_address(text.split("%")[0])
    except ValueError:
        return None


def _claimed_twice(address: object, resource: Resource, other: str) -> Report:
    return Report.of(
        "address-in-use",
        _STATUS_DUPLICATE_ADDRESS,
        "Resource {resource!r} cannot have the address {address}: it belongs to {other}. A virtual address of a"
        " load-balanced cluster is on all its hosts and cannot be used elsewhere. Choose another address for one of"
        " them. Nothing was changed.",
        "virtual-address-in-use",
        resource=resource.name,
        address=address,
        other=other,
    )
