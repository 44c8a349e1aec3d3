"""Consent to a shared disk that neither its storage nor a fence device protects, and notes on lost protection."""

from __future__ import annotations

from clussvc.admin.access import ClusterAccess
from clussvc.admin.checks.storage.disks import disk_uses
from clussvc.groups.config_checks import check_on, checking_node
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.resources.config_check import Remark, split_remarks
from clussvc.model.resources.resource_type import missing_values
from clussvc.model.win32 import Win32
from clussvc.state.instances import possible_nodes
from clussvc.state.nodes.fence_levels import fence_levels
from clussvc.state.resources.known_types import type_of
from clussvc.state.resources.unprotected_disks import exposed_resources, may_wait

NAMES_MAX = 10


def consent_refusal(access: ClusterAccess, before: Config, after: Config) -> Report | None:
    """Refuse a change that gives a resource a disk with which it could not fail over safely.

    A resource is judged when its required properties are complete, because it cannot start earlier.
    """
    for resource in after.resources.values():
        former = before.resources.get(resource.id)
        if former is not None and former.private == resource.private:
            continue
        if resource.fencing_required != "auto" or not may_wait(after, resource):
            continue
        # An import creates its devices disabled. The disk then waits, and status reports that.
        unfenced = [node for node in possible_nodes(after, resource.group) if not after.fence_devices_of(node)]
        added = _shared_disks(access, after, resource) - _shared_disks(access, before, former) if unfenced else set()
        if added and not _is_protected(access, after, resource):
            return Report.of(
                "disk-unprotected",
                Win32.INVALID_PARAMETER,
                "Resource {resource!r} is not known to be protected: {disk} has no reservation or lock that the"
                " cluster can use, and there is no fence device for {nodes}. A stalled machine that resumes after a"
                " failover could damage the data. Create a fence device for each node, or accept the risk with the"
                " common property FencingRequired=0 of the resource (with a template: fencing_required=0)."
                "{unchanged}",
                resource=resource.name,
                disk=min(added),
                nodes=", ".join(map(after.node_name, unfenced[:NAMES_MAX])),
            )
    return None


def _shared_disks(access: ClusterAccess, config: Config, resource: Resource | None) -> set[str]:
    """Return the disks that a complete resource names, without those that it has learned."""
    if resource is None:
        return set()
    info = type_of(config, resource)
    if missing_values(info, resource.private):
        return set()
    learned = {value for name, value in resource.private.items() if info.state_of(name) == "learned"}
    try:
        return {use.disk for use in disk_uses(access, config, [resource]) if not use.node} - learned
    except ClusterError:
        return set()  # The check of all claims has already reported that.


def _is_protected(access: ClusterAccess, config: Config, resource: Resource) -> bool:
    """Ask the type's checker on a node that could run the resource. Without an answer, nothing protects the disk."""
    node = checking_node(config, resource, access.node_id())
    if node is None:
        return False
    try:
        answer = access.check_config(check_on(config, resource, node, tuple(resource.private)), config.node_name(node))
    except ClusterError:
        return False
    return Remark.PROTECTED in split_remarks(answer)[1]


def stranded_notes(before: Config, after: Config) -> list[str]:
    """Return a note if a change leaves groups that would wait for a fence which no device can perform."""
    stranded = _stranded(after)
    names = sorted(stranded - _stranded(before)) if stranded else []
    if not names:
        return []
    return [
        f"These groups do not fail over by themselves unless their disks are protected, because a node has no usable"
        f" fence device: {', '.join(names[:NAMES_MAX])}. See 'cluster status'."
    ]


def _stranded(config: Config) -> set[str]:
    unfenced = {node for node in config.nodes if not fence_levels(config, node)}
    exposed = (group for group in config.groups.values() if unfenced and exposed_resources(config, group))
    return {group.name for group in exposed if not unfenced.isdisjoint(possible_nodes(config, group.id))}
