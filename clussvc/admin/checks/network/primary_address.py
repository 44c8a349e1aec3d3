"""Changes the address at which replicas reach their primary together with the floating address that it repeats."""

from __future__ import annotations

from dataclasses import replace

from clussvc.admin.access import ClusterAccess
from clussvc.admin.many import DryRun
from clussvc.model.config import Config
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.resources import Resource
from clussvc.state.resources.addresses import parse_address
from clussvc.state.resources.known_types import type_of
from clussvc.state.updates import Batch, SetResourceProperties, Update


def with_primary_address(access: ClusterAccess, update: SetResourceProperties, notes: list[str]) -> Update:
    """Extend a change of an Address to the replicas of its group whose LeaderAddress is the previous value."""
    config = access.config()
    if isinstance(access, DryRun):
        if access.restoring:
            return update
        update = _without_checked_conditions(update, access.updates)
    address = config.resources[update.resource]
    old = parse_address(str(address.private.get("Address", "")))
    new = parse_address(str(update.private.get("Address", "")))
    if old is None or new is None or old == new:
        return update
    rewrites = []
    for replica in promoted_by_group(config, address):
        stored = str(replica.private.get("LeaderAddress", ""))
        if parse_address(stored) != old:
            continue
        values: dict[str, PropertyValue | None] = {"LeaderAddress": str(new)}
        if replica.private.get("TlsAuthority") and not replica.private.get("TlsServerName"):
            values["TlsServerName"] = stored
            notes.append(f"The certificates of {replica.name!r} name {stored}, which becomes its TlsServerName.")
        expected = {name: replica.private.get(name) for name in values}
        rewrites.append(SetResourceProperties(resource=replica.id, private=values, expected_private=expected))
    return Batch(updates=(update, *rewrites), whole=True) if rewrites else update


def _without_checked_conditions(update: SetResourceProperties, earlier: list[Update]) -> SetResourceProperties:
    """Let a document change both addresses: the rewrite earlier in its batch has checked the same preconditions."""
    expected = dict(update.expected_private)
    for name in expected.keys() & {"LeaderAddress", "TlsServerName"}:
        own = [part for part in earlier if isinstance(part, SetResourceProperties) and part.resource == update.resource]
        if any((name, expected[name]) in part.expected_private.items() for part in own):
            del expected[name]
    return replace(update, expected_private=expected)


def promoted_by_group(config: Config, member: Resource) -> list[Resource]:
    """Return the replica resources that the primary resources in the group of ``member`` promote."""
    replicas = []
    for resource in config.resources_of(member.group):
        name = resource.private.get(type_of(config, resource).leads)
        replica = config.resource_named(str(name)) if name else None
        if replica is not None:
            replicas.append(replica)
    return replicas
