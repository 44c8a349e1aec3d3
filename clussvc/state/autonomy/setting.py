"""The group property QuorumRequired: which groups may run without quorum (docs/decisions/autonomous-groups.md)."""

from __future__ import annotations

from typing import Final

from clussvc.model.config import Config
from clussvc.model.facts.groups.constraints import ConstraintNeedsQuorum, NotParallel, ResourceNeedsQuorum
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.traits import Capability
from clussvc.nlb.balancers import has_balancer
from clussvc.state.instances import primary_resources_of
from clussvc.state.resources.known_types import is_disk, type_of

AUTOMATIC: Final = "auto"
REQUIRED: Final = "1"
NOT_REQUIRED: Final = "0"

_REPLICATES: Final = frozenset((Capability.NEEDS_PEERS, Capability.NEEDS_REPLICAS, Capability.READS_REPLICA))
_ATTRACTS_CLIENTS: Final = frozenset((Capability.PUBLISHES_ADDRESSES, Capability.ATTRACTS_CLIENTS))


def should_be_autonomous(config: Config, group: Group) -> bool:
    """Return whether the settings of a group let it run without quorum."""
    if group.quorum_required == REQUIRED:
        return False
    if group.quorum_required == AUTOMATIC and not has_balancer(config.resources_of(group.id)):
        return False
    return not obstacle(config, group)


def obstacle(config: Config, group: Group) -> str:
    """Return a clause on why the group needs quorum whatever QuorumRequired is, or an empty string."""
    if not group.parallel:
        return NotParallel()
    for resource in config.resources_of(group.id):
        if shared := _shared_thing(config, resource):
            return ResourceNeedsQuorum(resource=resource.name, use=shared)
    if firm := group.firm_dependencies + group.firm_local_dependencies:
        return ConstraintNeedsQuorum(provider=firm[0])
    if group.node_conditions or group.uses or group.strict_anti_affinity:
        return ConstraintNeedsQuorum()
    return ""


def _shared_thing(config: Config, resource: Resource) -> str:
    declaration = type_of(config, resource)
    exclusive = {claim.kind for claim in declaration.claims if not claim.everywhere}
    capabilities = set(declaration.capabilities)
    if is_disk(config, resource) or "disk" in exclusive:
        return "disk"
    if Capability.FLOATING_ADDRESS in capabilities or "address" in exclusive:
        return "floating-address"
    if capabilities & _ATTRACTS_CLIENTS:
        return "published-address"
    if declaration.leads or capabilities & _REPLICATES or any(primary_resources_of(config, resource)):
        return "replica"
    if Capability.PROMOTED_BY_SCORE in capabilities:
        return "agent"
    return ""
