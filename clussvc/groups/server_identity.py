"""The names and addresses for which a replica gets its TLS certificate."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.groups.replica_users import readers_of
from clussvc.groups.switchover import last_reports
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.server_tls import ServerIdentity
from clussvc.model.resources.traits import Capability
from clussvc.state.instances import primary_resource_of
from clussvc.state.resources.known_types import has_capability


def server_identity(config: Config, replica: Resource, node: NodeId) -> ServerIdentity | None:
    """Return the identity of the replica on this node, or None if the resource is no replica.

    Any replica can become the primary or serve the readers, so each has the addresses and names of those groups. One
    that connects to its peers has an identity even without a primary resource, because its server may start earlier.
    """
    if replica.instance_of is None:
        return None
    primary = primary_resource_of(config, replica)
    if primary is None and not has_capability(config, replica, Capability.NEEDS_PEERS):
        return None
    hosts = [config.node_name(node), *config.nodes[node].addresses]
    reports = {}
    if primary is not None:
        reports = last_reports(config, primary)
        for user in (primary, *readers_of(config, replica.instance_of)):
            hosts += _hosts_of(config, user.group)
    return ServerIdentity(
        service=replica.instance_of,
        hosts=tuple(dict.fromkeys(host.lower() for host in hosts)),
        peers_have_certificates=all(report.tls for report in reports.values()),
    )


def _hosts_of(config: Config, group: GroupId) -> Iterator[str]:
    for resource in config.resources_of(group):
        values = resource.private
        if has_capability(config, resource, Capability.FLOATING_ADDRESS) and values.get("Address"):
            yield str(values["Address"]).partition("/")[0]
        elif has_capability(config, resource, Capability.PUBLISHES_ADDRESSES) and values.get("Name"):
            yield str(values["Name"])
            if domain := str(values.get("DnsSuffix", "")).strip("."):
                yield f"{values['Name']}.{domain}"
