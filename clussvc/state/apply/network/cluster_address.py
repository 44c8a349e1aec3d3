"""Gives a new cluster its address and name, in the log entry that creates it."""

from __future__ import annotations

from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.model.reports import bad_argument
from clussvc.model.resources import cluster_address as own
from clussvc.state.apply.handlers import handle
from clussvc.state.result import Accepted, Result
from clussvc.state.updates import AddDependency, CreateCluster, CreateResource, OnlineGroup


def with_cluster_address(created: Result, update: CreateCluster, at_ms: int) -> Result:
    """Add the two resources to the Cluster Group, and set it online."""
    if not update.cluster_address or not isinstance(created, Accepted):
        return created
    try:
        parsed = own.parse_cluster_address(update.cluster_address)
    except ClusterError as error:
        return bad_argument("{problem}", problem=error.message)
    address = CreateResource(
        resource=ResourceId("cluster-ip-address"),
        name=own.ADDRESS_RESOURCE,
        type=own.ADDRESS_TYPES[parsed.version],
        group=update.group,
        private=own.address_values(parsed, update.cluster_interface),
    )
    name = CreateResource(
        resource=ResourceId("cluster-name"),
        name=own.NAME_RESOURCE,
        type=own.NAME_TYPE,
        group=update.group,
        private={"Name": own.host_name_of(update.name)},
    )
    dependency = AddDependency(resource=name.resource, provider=address.resource)
    for step in (address, name, dependency, OnlineGroup(group=update.group)):
        result = handle(created.config, step, at_ms)
        if not isinstance(result, Accepted):
            return result
        created = Accepted(config=result.config, records=(*created.records, *result.records))
    return created
