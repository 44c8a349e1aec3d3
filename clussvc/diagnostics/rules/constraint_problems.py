"""Problems with constraints: groups that wait, limits that are exceeded, and anti-affinity that is broken."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from clussvc.diagnostics.rules.start_advice import start_advice
from clussvc.diagnostics.rules.subjects import of_group, of_node
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.groups.reporting.waits import wait_of
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.problems import Health, Problem
from clussvc.model.states import StartWait
from clussvc.model.suggestions import advice
from clussvc.state.constraints.availability import Availability, availability, may_be_running
from clussvc.state.constraints.capacity import CLASS_PREFIX, Usage
from clussvc.state.constraints.dependencies import all_firm_providers, instances_or_self, is_wanted, named
from clussvc.state.constraints.feasibility import infeasibility, unlimited_uses

_REBALANCE = advice("Move a group to a node that can take it. To preview such moves:", "rebalance", {"dry-run": True})


def waiting_problem(snapshot: Snapshot, group: Group) -> Problem | None:
    """Explain a group that should be online and waits for a constraint, or return None if it does not."""
    config = snapshot.config
    wait = wait_of(config, group, snapshot.now_ms)
    if wait is None:
        return None
    problem = partial(of_group(config, group), cause=wait.because, since_ms=group.wait_since_ms)
    if wait.blocked:
        summary, step = f"{group.name} cannot start", _step_to_start(config, group)
        return problem(code="group-blocked", health=Health.FAILED, summary=summary, next_step=step)
    step = advice("It starts by itself. For details:", "explain", name=group.name)
    return problem(code="group-waiting", health=Health.UNKNOWN, summary=f"{group.name} is waiting", next_step=step)


def _step_to_start(config: Config, group: Group) -> str:
    for provider in reversed(all_firm_providers(config, group)):
        best = max((availability(config, each) for each in instances_or_self(config, provider)), default=None)
        if not any(each.enabled for each in config.resources_of(provider.id)):
            return f"{provider.name} has no enabled resource. Add or enable one, or remove the dependency."
        if best is Availability.OFFLINE:
            return start_advice("It starts by itself after:", config, provider)
        if best is not Availability.ONLINE:
            return advice(f"It starts by itself once {provider.name} is online. See:", "explain", name=provider.name)
    if group.wait is StartWait.PINNED:
        return start_advice("To let it start on any node:", config, group)
    room = " Start another node, stop a group, or change Limits, Uses or Priority." if group.uses else ""
    return advice(f"It starts by itself once a node qualifies.{room} See:", "explain", name=group.name)


def constraint_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report constraints that running groups break, and those that an offline group could never meet."""
    config = snapshot.config
    usage, empty = Usage(config), Usage(config)
    sharing: dict[tuple[NodeId, str], list[Group]] = {}
    for group in config.groups.values():
        if not (group.uses or group.anti_affinity or group.strict_anti_affinity or group.firm_local_dependencies):
            continue
        if not is_wanted(config, group):
            if group.instance_of is None and (reason := infeasibility(config, group, empty)):
                summary, step = (
                    f"{group.name} could not start on any node",
                    advice("Change one of these settings. See:", "explain", name=group.name),
                )
                yield of_group(config, group)(
                    code="constraints-unsatisfiable", summary=summary, cause=reason, next_step=step
                )
        elif group.owned is not None and group.move is None and may_be_running(config, group):
            usage.add(group, group.owned)
            for name in () if config.enforced_anti_affinity else sorted(group.anti_affinity_classes):
                sharing.setdefault((group.owned, name), []).append(group)
    for (node, name), groups in sharing.items():
        yield from _shared_node(config, node, groups, f"anti-affinity class {name}")
    yield from _exceeded_limits(config, usage)


def ineffective_constraints(snapshot: Snapshot) -> Iterator[Problem]:
    """Report constraints that have no effect: a use that no node limits, and a check that is not running."""
    config = snapshot.config
    for group in config.groups.values():
        if group.instance_of is not None or not (group.uses or group.soft_local_dependencies):
            continue
        if reason := unlimited_uses(config, group):
            summary, step = (
                f"{group.name} uses an unknown limit",
                "Correct its Uses, or add the name to the nodes' Limits.",
            )
            yield of_group(config, group)(code="limit-unknown", summary=summary, cause=reason, next_step=step)
        for provider in named(config, group.soft_local_dependencies):
            if provider.parallel and not is_wanted(config, provider) and is_wanted(config, group):
                summary = f"{group.name} lacks its dependency {provider.name}"
                cause = f"{provider.name} is set to offline"
                yield of_group(config, group)(
                    code="provider-offline",
                    summary=summary,
                    cause=cause,
                    next_step=advice("", "group start", group=provider.name),
                )


def _exceeded_limits(config: Config, usage: Usage) -> Iterator[Problem]:
    for node, totals in usage.totals.items():
        for name, total in totals.items():
            if name.startswith(CLASS_PREFIX) and total > 1:
                yield from _shared_node(config, node, [*usage.users_of(node, name)], f"strict anti-affinity {name}")
            elif total > (limit := usage.limits[node].get(name, total)):
                yield of_node(config.node_name(node))(
                    code="limit-exceeded",
                    summary=f"{config.node_name(node)} exceeds its limit {name}={limit}",
                    cause=f"its groups use {total}, so one that stops may not start there again",
                    next_step=_REBALANCE,
                )


def _shared_node(config: Config, node: NodeId, groups: list[Group], what: str) -> Iterator[Problem]:
    if len(groups) > 1:
        summary = f"{' and '.join(each.name for each in groups[:5])} share {config.node_name(node)}"
        latest = max(groups, key=lambda each: each.tenure)
        cause = f"they are in the {what}, and would fail together"
        yield of_group(config, latest)(code="anti-affinity-broken", summary=summary, cause=cause, next_step=_REBALANCE)
