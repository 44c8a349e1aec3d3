"""Which groups a resumed machine could damage, so that they fail over only after their former owner is fenced.

A type declares its shared disks with a claim of the kind ``disk``. They count as unprotected until the resource has
reported otherwise. docs/decisions/fencing.md has the reasons.
"""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.facts.groups.waits import AwaitsFence
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.resources.claims import ClaimKind
from clussvc.model.resources.data.disk_protection import FENCE_WAIT_LEVEL, UNPROTECTED
from clussvc.model.states import ResourceState
from clussvc.model.suggestions import command
from clussvc.model.win32 import Win32
from clussvc.state.resources.known_types import type_of


def declared_disks(config: Config, resource: Resource) -> list[object]:
    """Return the values of the properties that name its disks. A learned one only identifies a disk that is named."""
    info = type_of(config, resource)
    names = (name for claim in info.claims if claim.kind == ClaimKind.DISK for name in claim.properties)
    values = (resource.private.get(name) for name in names if info.state_of(name) != "learned")
    return [value for value in values if value]


def may_wait(config: Config, resource: Resource) -> bool:
    """Return whether the resource can wait for a fence at all: it fails over, and nobody has accepted the risk."""
    if config.level < FENCE_WAIT_LEVEL or resource.instance_of is not None or config.groups[resource.group].parallel:
        return False
    return resource.fencing_required != "0"


def needs_fence(config: Config, resource: Resource) -> bool:
    """Return whether the resource must not start while a silent former owner may still run it."""
    if not may_wait(config, resource):
        return False
    if resource.fencing_required == "1" or resource.disk_protection == UNPROTECTED:
        return True
    return not resource.disk_protection and bool(declared_disks(config, resource))


def exposed_resources(config: Config, group: Group) -> list[Resource]:
    """Return the resources for which the group would wait if its owner fell silent now."""
    resources = config.resources_of(group.id)
    active = (each for each in resources if each.persistent_state or each.state is not ResourceState.OFFLINE)
    return [resource for resource in active if needs_fence(config, resource)]


def resources_awaiting_fence(config: Config, group: Group) -> list[Resource]:
    """Return the resources for which a released group waits now."""
    resources = config.resources_of(group.id) if group.awaits_fence else ()
    return [resource for resource in resources if needs_fence(config, resource)]


def groups_awaiting_fence(config: Config, node: NodeId) -> list[Group]:
    """Return the groups that wait until this node is known to run nothing."""
    former = (group for group in config.groups.values() if group.awaits_fence and group.owner == node)
    return [group for group in former if resources_awaiting_fence(config, group)]


def describe_risk(resource: Resource) -> str:
    """Return a clause that says why the resource needs a fence."""
    if resource.fencing_required == "1":
        return f"{resource.name} has FencingRequired=1"
    if resource.disk_protection == UNPROTECTED:
        return f"nothing protects the disk of {resource.name} from a machine that resumes"
    return f"{resource.name} has not reported yet that its disk is protected from a machine that resumes"


def describe_fence_wait(config: Config, group: Group) -> str:
    """Return a clause that says for what a released group waits, or an empty string if it needs no fence."""
    resources = resources_awaiting_fence(config, group)
    if not resources:
        return ""
    owner = config.node_name(group.owner)
    return AwaitsFence(node=owner, risk=describe_risk(resources[0]))


def check_no_fence_awaited(config: Config, group: Group) -> Report | None:
    """Return the refusal of a change that would let a waiting group's disks be used elsewhere."""
    reason = describe_fence_wait(config, group)
    if not reason:
        return None
    owner = config.node_name(group.owner)
    return Report.of(
        "awaits-fence",
        Win32.INVALID_STATE,
        "Group {group!r} may still run on {node}: {reason}. If that machine is powered off, run '{command}' first.",
        group=group.name,
        node=owner,
        reason=reason,
        command=command("node", "confirm-down", owner, "--force"),
    )
