"""The guard: finds the risks of a change, both for its preview and for the refusal of the change itself.

Risks have three sources. Handlers and resource types name those of a single request. Rules compare the properties
before and after. A simulation shows what would stop, move or be lost.
"""

from __future__ import annotations

import threading
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from clussvc.admin.access import ClusterAccess
from clussvc.admin.impact import consequences
from clussvc.groups.impact.indirect_stops import may_stop_groups
from clussvc.groups.impact.values import Impact, with_risks
from clussvc.groups.reporting.what_if import WhatIf
from clussvc.model.config import Config
from clussvc.model.ids import NodeId, RequestId
from clussvc.model.objects.nodes import Node
from clussvc.model.reports import Report
from clussvc.model.security.risks import Risk, RiskKind
from clussvc.model.security.secrets import SECRET_PROPERTIES
from clussvc.state import updates
from clussvc.state.apply.entry import apply, config_after
from clussvc.state.expectations import IS_STAYING, digest_of
from clussvc.state.farm_state import farms
from clussvc.state.format_versions import allowed_at_level
from clussvc.state.object_values import config_objects
from clussvc.state.replication.exclusions import has_modes
from clussvc.state.replication.risks import replication_risks
from clussvc.state.secret_values import wholly_secret
from clussvc.state.updates import Batch, Proposal, Update, flattened
from clussvc.system.syscalls import wall_ms

_STOPPING_PROPERTIES: Final = frozenset({"enabled", "persistentstate", "nodeconditions", "maxinstances", "nodeweight"})
"""The common properties that can stop a group by themselves. Dependencies and capacity do so through the planner."""
NODE_STOPS: Final = threading.Lock()
"""Held from the assessment of a node's stop to its commit, so that the next assessment sees it."""
_ADDITIONS: Final = (
    updates.CreateGroup,
    updates.CreateResource,
    updates.OnlineGroup,
    updates.OnlineResource,
    updates.AddPossibleOwner,
    updates.SetPreferredOwners,
    updates.Rename,
    updates.ClearFailures,
    updates.SetMaintenanceMode,
)
_PROPERTY_CHANGES: Final = (
    updates.SetGroupProperties,
    updates.SetResourceProperties,
    updates.SetNodeProperties,
    updates.SetClusterProperties,
    updates.SetFenceDeviceProperties,
)


def assess_change(
    access: ClusterAccess,
    before: Config,
    parts: Sequence[Update],
    named: Sequence[Risk],
    *,
    of_document: bool = False,
    drained: Sequence[Node] = (),
) -> tuple[WhatIf, Impact]:
    """Return the simulation and the impact of valid updates, with all their risks. Handlers have found ``named``."""
    what_if, impact = consequences(access, before, parts, of_document=of_document, drained=drained)
    if impact.risky:
        # What would happen without the change, such as the end of a failover, is none of its risks.
        anyway = consequences(access, before, (), of_document=of_document)[1].warnings
        warnings = (replace(caution, risky=False) if caution in anyway else caution for caution in impact.warnings)
        impact = replace(impact, warnings=tuple(warnings))
    return what_if, with_risks(impact, [*named, *property_risks(before, Batch(updates=tuple(parts)))])


def risks_of(
    access: ClusterAccess, update: Update, named: Sequence[Risk], *, may_stop: bool, of_document: bool
) -> Sequence[Risk]:
    """Return the same risks as :func:`assess_change`, but simulate only an update that can stop something.

    ``may_stop`` is what its request has declared.
    """
    config = access.config()
    if _needs_simulation(config, update, may_stop=may_stop) and refusal_by_log(access, update) is None:
        return assess_change(access, config, [*flattened(update)], named, of_document=of_document)[1].risks
    return [*named, *property_risks(config, update)]


def stops_node(update: Update) -> bool:
    """Return whether an update stops a node."""
    return any(isinstance(part, updates.StopNode) for part in flattened(update))


def while_nodes_stay(config: Config, update: Update) -> Update:
    """Return the stop of a node, which the log refuses if a node that the assessment counted on has left meanwhile."""
    expectations = [
        updates.ExpectValue(kind="node", subject=node.name, name=IS_STAYING, digest=digest_of(1))
        for node in config.nodes.values()
        if node.up and not node.stopping
    ]
    conditional = Batch(updates=(*expectations, *flattened(update)), whole=True)
    return conditional if allowed_at_level(config, conditional) else update


def property_risks(config: Config, update: Update) -> list[Risk]:
    """Return the risks of the properties that an update changes, apart from those that types name."""
    parts = [part for part in flattened(update) if isinstance(part, _PROPERTY_CHANGES)]
    marks_secrets = any(name.casefold() == SECRET_PROPERTIES.casefold() for part in parts for name in part.common)
    if not marks_secrets and not any(_may_be_replicated(config, part) for part in parts):
        return []
    after = config_after(config, update, NodeId(0), wall_ms())
    return [*replication_risks(config, after), *(revealed_secrets(config, after) if marks_secrets else ())]


def _may_be_replicated(config: Config, update: Update) -> bool:
    """Return whether the update sets private properties of a primary resource, or of one that can be its replica."""
    if not isinstance(update, updates.SetResourceProperties) or not update.private:
        return False
    resource = config.resources.get(update.resource)
    return resource is not None and (config.groups[resource.group].parallel or has_modes(config, resource))


def revealed_secrets(before: Config, after: Config) -> Iterator[Risk]:
    """Yield a risk for each value that is kept, but no longer marked as secret."""
    remaining = config_objects(after)
    for key, old in config_objects(before).items():
        new = remaining.get(key, old)
        unmarked = wholly_secret(before, old) - wholly_secret(after, new)
        for name in sorted(name for name in unmarked if new.private.get(name) == old.private[name]):
            text = f"The secret {name} of {old.name} would be shown to every role."
            yield Risk.of(RiskKind.WIDENS_ACCESS, "reveals-secret", text)


def _needs_simulation(config: Config, update: Update, *, may_stop: bool) -> bool:
    if may_stop and not all(_stops_nothing_itself(config, part) for part in flattened(update)):
        return True
    return may_stop_groups(config, update, wall_ms())


def _stops_nothing_itself(config: Config, update: Update) -> bool:
    if not isinstance(update, _PROPERTY_CHANGES):
        return isinstance(update, _ADDITIONS)
    if isinstance(update, updates.SetResourceProperties) and _is_farm(config, update):
        return False
    return _STOPPING_PROPERTIES.isdisjoint(map(str.casefold, update.common))


def _is_farm(config: Config, update: updates.SetResourceProperties) -> bool:
    """Return whether the update is for a load-balanced cluster, whose hosts and rules are private properties."""
    resource = config.resources.get(update.resource)
    if resource is None or not (resource.instance_of or config.groups[resource.group].parallel):
        return False
    return any(farm.resource.id in (resource.id, resource.instance_of) for farm in farms(config))


def refusal_by_log(access: ClusterAccess, update: Update) -> Report | None:
    """Return why the log would refuse the update, which tells the caller more than a risk."""
    proposal = Proposal(request=RequestId("assessed"), proposer=access.node_id(), at_ms=wall_ms(), update=update)
    return apply(replace(access.config(), recent={}), proposal).refusal
