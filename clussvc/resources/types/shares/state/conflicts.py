"""The configurations in which the resources at one address cannot use one server with one state directory."""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache

from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.traits import ADDRESS_KIND
from clussvc.resources.types.shares.nfs.exports import GANESHA, KERNEL
from clussvc.resources.types.shares.overlaps import SERVER, SHARE
from clussvc.resources.types.shares.state.choice import PROPERTY
from clussvc.state.hooks.results import Verdict, Violation
from clussvc.state.hooks.views import Change, ClusterView, ResourceView

_PROTOCOLS = {SERVER: "SMB", SHARE: "SMB", GANESHA: "NFS", KERNEL: "NFS"}


def second_servers(resource: ResourceView) -> Iterator[Violation]:
    """Yield each resource that would run another server of the same protocol at an address of this one."""
    is_share = resource.type == SHARE
    for address, neighbours in _at_its_addresses(resource):
        # The shares at an address use one server, and there may be hundreds.
        rivals = [other for other in neighbours if other.type != SHARE] if is_share else neighbours
        for other in rivals:
            if other != resource:
                yield _second_server(address, resource, other)


def state_conflicts(share: ResourceView, default: str) -> Iterator[Violation]:
    """Yield each share of the same server for which an administrator has chosen another StateFolder."""
    own = _explicit_folder(share, default)
    for address, _ in _at_its_addresses(share) if own else ():
        for path, other in _explicit_folders(share.cluster, address, default).items():
            if path != own:
                yield Violation(
                    code="state-conflict",
                    keys=(f"{share.id} {share.text(PROPERTY)!r}", f"{share.id} {own!r}"),
                    summary=f"{share.name} has the StateFolder {own}, but {other.name} has {path} for the same server.",
                    remedy="Set StateFolder on one share only, and reset it on the others, which then follow.",
                )
                return


def address_warnings(change: Change) -> Iterator[Verdict]:
    """Warn, in validation, about a share that has only some of its server's addresses.

    It cannot be refused, because dependencies are added one at a time.
    """
    share = change.new
    own = {address for address, _ in _at_its_addresses(share)} if change.is_validation else set()
    for address in sorted(own, key=lambda address: address.name):
        for lacking in _addresses_of_shares(share.cluster, address) - own:
            yield Verdict.warning(
                f"{share.name} does not depend on {lacking.name}, unlike another share at {address.name}, so only one "
                "of them can start.",
                "Give all shares of a server the same addresses, or make them depend on a File Server.",
                code="server-conflict",
            )


def followed_folder(resource: ResourceView, default: str) -> dict[str, PropertyValue]:
    """Return the stored StateFolder if a start may have set it, so that pruning keeps it.

    That is a directory with the default name, or the one of another share at the address.
    """
    written = resource.text(PROPERTY)
    if not written.startswith("/"):
        return {}
    neighbours = (other for _, others in _at_its_addresses(resource) for other in others if other != resource)
    is_followed = written.endswith(f"/{default}") or any(other.state_folder == written for other in neighbours)
    return {PROPERTY: written} if is_followed else {}


def _second_server(address: ResourceView, one: ResourceView, other: ResourceView) -> Violation:
    first, second = sorted((one, other), key=lambda resource: (resource.type, resource.name))
    if _PROTOCOLS[first.type] == "NFS":
        remedy = "Export all directories, on any disks, with FurtherShares of one NFS Share, or use another address."
    elif second.type == SHARE:
        remedy = f"Make {second.name} depend on {first.name}, from which it then gets the address."
    else:
        remedy = "Make all shares depend on one File Server, or use another address."
    return Violation(
        code="server-conflict",
        keys=(" ".join(sorted((one.id, other.id))),),
        summary=f"{first.name} and {second.name} would both serve {_PROTOCOLS[first.type]} at {address.name}.",
        remedy=remedy,
    )


def _explicit_folder(share: ResourceView, default: str) -> str:
    return "" if share.text(PROPERTY) in ("", default) else share.state_folder


def _at_its_addresses(resource: ResourceView) -> Iterator[tuple[ResourceView, list[ResourceView]]]:
    """Yield each address at which the resource runs a server, with all that run one of its protocol there."""
    if resource.type == SHARE and resource.providers(SERVER):
        return
    servers = _servers(resource.cluster)
    for address in resource.providers(ADDRESS_KIND):
        yield address, servers.get((address, _PROTOCOLS[resource.type]), [])


# The hooks of all shares need the following tables, which are therefore cached.


@lru_cache(1)
def _servers(cluster: ClusterView) -> dict[tuple[ResourceView, str], list[ResourceView]]:
    servers: dict[tuple[ResourceView, str], list[ResourceView]] = {}
    for type_name, protocol in _PROTOCOLS.items():
        for resource in cluster.resources(type_name):
            if resource.type != type_name or (type_name == SHARE and resource.providers(SERVER)):
                continue
            for address in resource.providers(ADDRESS_KIND):
                servers.setdefault((address, protocol), []).append(resource)
    return servers


def _shares_at(cluster: ClusterView, address: ResourceView) -> list[ResourceView]:
    return [resource for resource in _servers(cluster).get((address, "SMB"), ()) if resource.type == SHARE]


@lru_cache(4)
def _explicit_folders(cluster: ClusterView, address: ResourceView, default: str) -> dict[str, ResourceView]:
    folders = {_explicit_folder(share, default): share for share in _shares_at(cluster, address)}
    folders.pop("", None)
    return folders


@lru_cache(4)
def _addresses_of_shares(cluster: ClusterView, address: ResourceView) -> set[ResourceView]:
    return {other for share in _shares_at(cluster, address) for other in share.providers(ADDRESS_KIND)}
