"""The impact of previewed changes: the simulation, combined with what the nodes report now."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from clussvc.admin.access import ClusterAccess
from clussvc.admin.checks.constraints import move_refusal
from clussvc.admin.checks.network.subnets import subnet_cautions
from clussvc.admin.checks.promotion import target_refusal
from clussvc.admin.checks.restarts import restart_cautions
from clussvc.admin.checks.targets import TargetChecks, check_targets, nodes_to_avoid, ready_target
from clussvc.diagnostics.data.locations import DataMap
from clussvc.diagnostics.observed import is_current, observed
from clussvc.diagnostics.prediction import Loss
from clussvc.diagnostics.rules.link_problems import indispensable_nodes
from clussvc.groups.impact.assessment import Comparison, assess
from clussvc.groups.impact.task_runs import with_run_cautions
from clussvc.groups.impact.values import Caution, Impact
from clussvc.groups.planning.drain import drain
from clussvc.groups.reporting.status import is_unused_default_group
from clussvc.groups.reporting.what_if import (
    Changed,
    GroupMoved,
    Hypothesis,
    NodeDies,
    NodesDie,
    WhatIf,
    new_owners,
    project,
    readiness_warnings,
)
from clussvc.model.config import Config
from clussvc.model.facts.groups.events import GroupEvent
from clussvc.model.facts.groups.simulation import GroupOutcome
from clussvc.model.ids import NodeId
from clussvc.model.objects.nodes import Node
from clussvc.model.resources.data.locations import DataKind, DataLocation
from clussvc.model.resources.traits import Capability
from clussvc.quorum.membership.links.description import find_cuts
from clussvc.state.hooks.views import ClusterView, ResourceView
from clussvc.state.resources.addresses import foreign_address_warning
from clussvc.state.resources.known_types import has_capability
from clussvc.state.result import declared_name
from clussvc.state.updates import StopNode, Update
from clussvc.system.syscalls import wall_ms


def consequences(
    access: ClusterAccess,
    before: Config,
    updates: Sequence[Update],
    *,
    of_document: bool = False,
    drained: Sequence[Node] = (),
) -> tuple[WhatIf, Impact]:
    """Return the simulation and the impact of valid updates. ``drained`` are the nodes that they drain."""
    hypothesis = Changed(updates=tuple(updates), unreachable=_unreachable(access, before, updates))
    compared = Comparison.of(before, project(before, hypothesis, now_ms=wall_ms()))
    if not compared.projection.what_if.holds:
        compared = replace(compared, quorum_lost_anyway=not _causes_quorum_loss(before, hypothesis))
    after, arrivals = compared.after, compared.arrivals()
    checks = TargetChecks(access)
    checked = checks.of_nodes(after, arrivals.keys(), set(arrivals.values()))
    compared = replace(compared, projection=replace(compared.projection, config=checked.config))
    more = [Caution(code="target-not-checked", text=each) for each in checked.unchecked]
    more += [each for node in drained for each in _staying(checks, before, node)]
    more += restart_cautions(access, before, after)
    more += [*_foreign_addresses(before, after), *_groups_named_like_nodes(before, after)]
    more += subnet_cautions(before, after)
    what_if = compared.projection.what_if
    if what_if.holds:
        what_if = replace(what_if, doubts=tuple(readiness_warnings(before, checked.config)))
    impact = assess(compared, of_document=of_document, more=more)
    impact = with_run_cautions(before, updates, impact, wall_ms())
    if after.nodes != before.nodes and (hidden := _unused_default_group(after)):
        # The group only follows a node that is drained, stopped or resumed. A move that was asked for is shown.
        what_if = _without_group(hidden, what_if)
        impact = replace(impact, moves=tuple(one for one in impact.moves if one.group != hidden))
    return what_if, impact


def checked_simulation(access: ClusterAccess, config: Config, hypothesis: Hypothesis, now_ms: int) -> WhatIf:
    """Simulate an event with what the planner knows, and then ask the chosen nodes whether they are ready now."""
    if isinstance(hypothesis, GroupMoved):
        hypothesis = _as_commanded(access, config, hypothesis)
    projection = project(config, hypothesis, now_ms=now_ms)
    what_if, hidden = projection.what_if, _unused_default_group(config)
    if isinstance(hypothesis, NodeDies) and (reason := indispensable_nodes(config, access.view()).get(hypothesis.node)):
        outage = project(config, NodesDie(nodes=tuple(config.nodes), what=""), now_ms=now_ms).what_if
        what_if = replace(outage, event=what_if.event, quorum=reason, steps=("Every group would stop.",))
    if hidden and not isinstance(hypothesis, GroupMoved):
        what_if = _without_group(hidden, what_if)
    what_if = replace(what_if, data=_affected_data(access, config, hypothesis, projection.config))
    if not what_if.holds:
        return what_if
    if isinstance(hypothesis, NodeDies):
        what_if = replace(what_if, outages=Loss(config, [hypothesis.node], now_ms).outages())
    elif isinstance(hypothesis, NodesDie) and not hypothesis.is_network:
        what_if = replace(what_if, outages=Loss(config, hypothesis.nodes, now_ms).outages())
    after = projection.config
    arrivals = {
        group: node
        for group, node in new_owners(config, after).items()
        if any(each.persistent_state for each in after.resources_of(group))
    }
    checked = check_targets(
        access, after, arrivals.keys(), {each for each in arrivals.values() if config.nodes[each].up}
    )
    return replace(what_if, doubts=tuple(readiness_warnings(config, checked.config)))


def _affected_data(
    access: ClusterAccess, config: Config, hypothesis: Hypothesis, after: Config
) -> tuple[DataLocation, ...]:
    """Return the data of the nodes that fail, or else the local files that the moving groups leave behind."""
    view = access.view()
    failed: frozenset[NodeId] = frozenset()
    if isinstance(hypothesis, NodeDies | NodesDie):
        failed = frozenset(hypothesis.nodes if isinstance(hypothesis, NodesDie) else (hypothesis.node,))
    data = DataMap(observed(config, view), is_current=is_current(view), failed=failed)
    if failed:
        return data.on_failed_nodes()
    moving = (config.groups[key] for key in new_owners(config, after) if key in config.groups)
    return tuple(location for location in data.at_risk(moving) if location.kind is DataKind.LOCAL_FILES)


def _as_commanded(access: ClusterAccess, config: Config, move: GroupMoved) -> GroupMoved:
    """Return the move with the target that the real command would choose, and with its refusal."""
    group = config.groups[move.group]
    target = move.to or ready_target(access, config, group)
    refusal = None if target is None else target_refusal(config, group, target)
    return replace(move, to=target, refusal=refusal or move_refusal(config, group, target))


def _causes_quorum_loss(config: Config, change: Changed) -> bool:
    """Return whether the change decides the loss of quorum, whether the unreachable nodes return or not."""

    def holds(updates: tuple[Update, ...], unreachable: frozenset[NodeId]) -> bool:
        hypothesis = Changed(updates=updates, unreachable=unreachable)
        return project(config, hypothesis, now_ms=wall_ms()).what_if.holds

    return any(holds((), each) and not holds(change.updates, each) for each in {change.unreachable, frozenset()})


def _unused_default_group(config: Config) -> str:
    """Return the name of the built-in group if it has no resources, and otherwise an empty string."""
    group = config.default_group
    return config.groups[group].name if group and is_unused_default_group(config, group) else ""


def _is_about(group: str, text: str) -> bool:
    return isinstance(text, GroupEvent | GroupOutcome) and text.group == group


def _without_group(group: str, what_if: WhatIf) -> WhatIf:
    """Return the result without any mention of the group."""
    changes = tuple(each for each in what_if.changes if each.group != group)
    return replace(
        what_if,
        steps=tuple(step for step in what_if.steps if not _is_about(group, step)),
        changes=changes,
        unchanged=max(0, what_if.unchanged - (changes == what_if.changes)),
        blocked=tuple(outcome for outcome in what_if.blocked if not _is_about(group, outcome)),
    )


def _unreachable(access: ClusterAccess, config: Config, updates: Sequence[Update]) -> frozenset[NodeId]:
    """Return the nodes that the configuration shows as up, but that cannot be counted on.

    They have fallen silent, or are linked to the others only through a node that the updates stop.
    """
    limit_ms, view = config.timing.silence_ms(), access.view()
    silent = {node for node, peer in view.peers.items() if (peer.silent_ms or 0) > limit_ms} - view.running
    stopped = {update.node for update in updates if isinstance(update, StopNode)}
    if not stopped.isdisjoint(indispensable_nodes(config, view)):
        silent.update(cut.node for cut in find_cuts(config.nodes, view.links) if cut.node not in stopped)
    return frozenset(silent)


def _foreign_addresses(before: Config, after: Config) -> Iterator[Caution]:
    cluster = ClusterView(after)
    for resource in after.resources.values():
        former = before.resources.get(resource.id)
        changed = former is None or former.private.get("Address") != resource.private.get("Address")
        is_new = (
            changed and resource.instance_of is None and has_capability(after, resource, Capability.FLOATING_ADDRESS)
        )
        if is_new and (text := foreign_address_warning(ResourceView(cluster, resource))):
            yield Caution(code="foreign-address", text=text)


def _groups_named_like_nodes(before: Config, after: Config) -> Iterator[Caution]:
    nodes = {each.name.casefold() for each in after.nodes.values()}
    for group in after.groups.values():
        former = before.groups.get(group.id)
        if group.name.casefold() in nodes and (former is None or former.name != group.name):
            text = (
                f"Group {group.name} would have the name of a node, which makes events and explanations ambiguous. "
                "Consider another name."
            )
            yield Caution(code="ambiguous-name", text=text)


def _staying(checks: TargetChecks, config: Config, node: Node) -> Iterator[Caution]:
    config = checks.of_others(config, node).config
    for group, because in drain(config, node, nodes_to_avoid(config, config.groups_owned_by(node.id))).stay:
        if not is_unused_default_group(config, group):
            text = f"Group {declared_name(config, config.groups[group])} would stay on {node.name}: {because}."
            yield Caution(code="cannot-move", text=text)
