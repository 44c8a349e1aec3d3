"""Explanations of the current state: why something is offline or not on a node, and whether a node can shut down."""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace

from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.explain.causes import own_problems, underlying_problems
from clussvc.diagnostics.explain.placement import explain_group
from clussvc.diagnostics.resilience import problems_after, second_failure_problems
from clussvc.diagnostics.rules.databases.replication import stale_replicas
from clussvc.diagnostics.rules.link_problems import link_obstacle
from clussvc.diagnostics.snapshot import listed_name
from clussvc.groups.impact.assessment import Comparison, assess
from clussvc.groups.impact.losses import listed
from clussvc.groups.planning.constraints.colocation import with_followers
from clussvc.groups.planning.drain import describe_delayed_returns
from clussvc.groups.planning.failover_policy import better_owners, failback, failback_is_pending, local_hour
from clussvc.groups.planning.hosting import Hosting
from clussvc.groups.planning.optional_moves import Purpose, target_obstacle
from clussvc.groups.planning.sites import site_obstacle
from clussvc.groups.readiness import unresolved_failures
from clussvc.groups.reporting.what_if import NodesDie, failure_warnings, project
from clussvc.model.config import Config
from clussvc.model.objects.groups import Group, failback_window_open
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.problems import Health, Level, Problem
from clussvc.model.service_log.lines import format_duration, format_remaining, format_time
from clussvc.model.states import ResourceState
from clussvc.model.suggestions import command
from clussvc.model.user_input.phrases import failure_lines
from clussvc.state.instances import resource_instances
from clussvc.state.paths.implied import (
    implied_reasons,
    with_implied,
)
from clussvc.state.resources.alternatives import is_idle
from clussvc.state.resources.dependency import is_blocked_by

_LACKS_REPLICAS = ("no-owner", "no-sync-replica", "replication-degraded")
_ALIKE_MAX = 5
_TIMED_MAX = 5
"""The number of groups whose history is searched for the duration of a move."""


def describe_problems(problems: Iterable[Problem]) -> Iterator[str]:
    """Yield one sentence for each problem, followed by its next step. A failure has labelled lines."""
    for problem in problems:
        if problem.error:
            yield f"{problem.summary}."
            lines = failure_lines(problem.error, problem.output, problem.result, problem.next_step)
            yield from (f"  {line}" for line in lines)
        else:
            yield problem.sentence
            yield f"  {problem.next_step}"


def describe_cluster(found: Assessment, results: Sequence[Problem]) -> Iterator[tuple[str, list[str]]]:
    """Answer whether all is well: the headline, what is wrong now, and the weaknesses among validation's results."""
    sound = found.is_current and found.health is not Health.FAILED
    yield "", [found.headline, *(check.sentence for check in results if sound and check.code == "failure-tolerated")]
    yield "Problems:", [problem.with_next_step for problem in found.problems[:50]]
    weaknesses = [problem for problem in results if problem.health is Health.OK and problem.level is not Level.PASS]
    yield "Found by validation:", list(_describe_weaknesses(weaknesses))
    if not found.snapshot.probes.ready:
        yield "", [f"The resources were not checked on each node now. To check them: {command('validate')}"]


def _describe_weaknesses(weaknesses: Iterable[Problem]) -> Iterator[str]:
    """Describe the first few weaknesses of each kind, so that a frequent one hides no other."""
    counts = Counter[str]()
    for problem in weaknesses:
        counts[problem.code] += 1
        if counts[problem.code] <= _ALIKE_MAX:
            yield problem.with_next_step
    if omitted := sum(max(count - _ALIKE_MAX, 0) for count in counts.values()):
        yield f"Validation lists {omitted} more like these."


def describe_node(found: Assessment, node: Node) -> Iterator[tuple[str, list[str]]]:
    """Describe the present problems of a node, and its links."""
    lines = []
    for problem in own_problems(found, node):
        if problem.kind != "link":
            refers_here = problem.next_action is not None and problem.next_action.command == "explain"
            lines.append(problem.sentence if refers_here else problem.with_next_step)
    if lines:
        yield "Problems:", lines
    for problem in found.latent:
        if problem.code == "node-avoided" and problem.node == node.name:
            yield "Placement:", [f"{problem.cause}.", problem.next_step]
    if obstacle := link_obstacle(found.config, found.view, node.id):
        yield "Links:", [f"At present, {obstacle[0]}.", obstacle[1]]


def describe_resource(found: Assessment, resource: Resource) -> Iterator[str]:
    """Describe a resource's state, its data and its problems."""
    config = found.config
    for member in resource_instances(config, resource) or [config.resources[resource.id]]:
        yield _describe_state(found, with_implied(config, member))
    if resource.description:
        yield f"Description: {resource.description}"
    for disk, because in implied_reasons(config, resource).items():
        yield f"{resource.name} starts after {disk} and stops before it, because {because}."
    locations = found.data.owned_by(config.groups[resource.group])
    yield from (location.text for location in locations if location.resource == resource.name)
    problems = own_problems(found, resource)
    yield from describe_problems([*problems, *underlying_problems(found, problems)])


def _describe_stop(found: Assessment, name: str, resources: Sequence[Resource]) -> str:
    by = found.snapshot.history.stopped_by(resources)
    return f"{name} is set to offline{f'; it was stopped {by}' if by else ''}."


def _describe_state(found: Assessment, resource: Resource) -> str:
    config = found.config
    group, name = config.groups[resource.group], resource.name
    below = [config.resources[each] for each in resource.depends_on]
    away = {each.id: each.name for each in below if each.state is not ResourceState.ONLINE}
    if resource.state is ResourceState.OFFLINE and not resource.persistent_state:
        return f"{_describe_stop(found, name, [resource])} To start it: {command('resource', 'start', name)}"
    if group.owned is None:
        return f"{name} is waiting, because its group {group.name} has no owner."
    if is_idle(resource):
        owner = config.node_name(group.owned)
        return f"{name} is not used on {owner}, which is outside its subnet or its possible owners."
    if resource.state is ResourceState.OFFLINE and is_blocked_by(resource, away):
        return f"{name} is waiting for {', '.join(away.values())}."
    return f"{name} {resource.state.phrase} on {config.node_name(group.owned)}."


def describe_group_problems(found: Assessment, group: Group) -> Iterator[str]:
    """Explain why a group is not online, or not on its preferred node. Yields nothing if all is well."""
    yield from describe_problems(found.problems_of(group))
    config = found.config
    steps = {each.next_step for each in found.problems_of(group)}
    if any(each.code in _LACKS_REPLICAS for each in found.problems_of(group)):
        further = dict.fromkeys(step for _, step in stale_replicas(found.snapshot, group).values())
        yield from (f"  {step}" for step in further if step not in steps)
    yield from describe_problems(underlying_problems(found, found.problems_of(group)))
    for each in config.instances_of(group.id) if found.is_wanted(group) and config.instances_of(group.id) else [group]:
        if not found.is_wanted(each) and (resources := list(config.resources_of(each.id))):
            yield f"{_describe_stop(found, each.name, resources)} To start it: {command('group', 'start', each.name)}"
    for node in (node for node in config.nodes.values() if not node.paused and group.id in node.drained):
        yield from describe_delayed_returns(config, node, found.snapshot.now_ms, group.id)
    if group.owned is not None and group.move is None and better_owners(config, group):
        yield from _describe_failback(found.config, group, found.snapshot.now_ms)


def _describe_failback(config: Config, group: Group, now_ms: int) -> Iterator[str]:
    """Explain why a group stays away from the nodes that it prefers to its owner."""
    resources, better = list(config.resources_of(group.id)), better_owners(config, group)
    hosting = Hosting.of(config)
    # The group's own site rule is explained below, together with the command that overrides it.
    members = [replace(group, site_failover="automatic"), *with_followers(hosting.outlook, group)[1:]]
    tested = {node: target_obstacle(hosting, members, node, Purpose.FAILBACK, now_ms) for node in better}
    obstacles = {node: test.because if test and test.until_ms is None else None for node, test in tested.items()}
    automatic = group.auto_failback and failback_is_pending(group) and not group.moved_by_hand
    failed = {} if automatic else unresolved_failures(config, resources, now_ms)
    able = [node for node, reason in obstacles.items() if not reason]
    target = next((config.node_name(node) for node in able if node not in failed), None)
    if target is None and able:
        move = command("group", "move", group.name, config.node_name(able[0]))
        yield f"{group.name} prefers {config.node_name(able[0])}, but {failed[able[0]]}. Fix that, then run: {move}"
        return
    if target is None:
        yield f"{group.name} cannot fail back: {'; '.join(filter(None, obstacles.values()))}."
        return
    since_ms = max((each.since_ms for each in resources if each.state is ResourceState.ONLINE), default=0)
    if group.moved_by_hand:
        online = f" (online there since {format_time(since_ms)})" if since_ms else ""
        reason = f"it was moved manually{online}, and failback never undoes that"
    elif site_obstacle(config, group, next(node for node in able if node not in failed)):
        reason = "it changes its site only by a manual move (SiteFailover is manual)"
    elif not group.auto_failback:
        reason = "automatic failback is off (AutoFailbackType is 0)"
    elif not failback_is_pending(group):
        nodes = " or ".join(map(config.node_name, better))
        reason = f"failback starts only when {nodes} joins or is resumed, which has not happened since the group left"
    else:
        reason = _failback_wait(config, group, resources, now_ms)
    move = command("group", "move", group.name, target)
    yield f"{group.name} prefers {target}, but {reason}. To fail back: {move}"


def _failback_wait(config: Config, group: Group, resources: list[Resource], now_ms: int) -> str:
    """Return what a failback that is due is waiting for."""
    planned = failback(config, group, resources=resources, hosting=Hosting.of(config), now_ms=now_ms)
    if planned is None:
        broken = group.halted or group.failover or any(each.state is ResourceState.FAILED for each in resources)
        return "a failed group does not fail back" if broken else "a dependent group cannot move now"
    if planned.opens_ms is not None and failback_window_open(group, local_hour(config, now_ms)):
        return f"that node must stay healthy for another {format_remaining(planned.opens_ms - now_ms)}"
    if planned.opens_ms is not None:
        return f"its failback window opens only at {group.failback_window_start_h:02}:00"
    return "it fails back only after that node has been up for long enough (FailbackDelay)"


def describe_placement(found: Assessment, group: Group, node: Node) -> Iterator[str]:
    """Explain why the group is not on that node. The snapshot has the group's readiness checks on all nodes."""
    explained = explain_group(found.config, group.id, now_ms=found.snapshot.now_ms)
    unready = (problem for problem in (*found.problems, *found.latent) if problem.code == "node-not-ready")
    name, answers = listed_name(found.config, group), found.snapshot.probes.ready
    problems = [problem.sentence for problem in unready if (problem.group, problem.node) == (name, node.name)]
    yield from problems
    if problems and (passed := [other for other, answer in answers.items() if answer.get("problems") == {}]):
        yield f"Compare it with {' or '.join(passed[:3])}, where the checks pass."
    failures = [each for each in found.problems_of(group) if each.node == node.name and each.operation]
    yield from describe_problems(failures)
    if stale := stale_replicas(found.snapshot, group).get(node.id):
        yield from (f"{node.name} cannot take {group.name}: {stale[0]}.", f"  {stale[1]}")
        return
    for each in explained.candidates:
        if each.node == node.name and not (each.able and problems):
            yield f"{each.words}."
            if each.able and group.owned != node.id:
                yield f"{explained.owner} {explained.because}"


def unsafe_shutdown(node: Node) -> str:
    """Return the sentence with which :func:`describe_shutdown` begins if the node is needed."""
    return f"{node.name} cannot be shut down safely."


def describe_shutdown(
    config: Config,
    node: Node,
    now_ms: int,
    stored: Config,
    last_move_ms: Callable[[str], int | None] | None = None,
    *,
    suggest_drain: bool = True,
) -> Iterator[str]:
    """Explain whether a node that is up can be shut down safely.

    ``config`` has the results of readiness checks made just now, which a drain uses. ``stored`` has the last reported
    ones, which a failover uses. ``last_move_ms`` returns the downtime of a group's last planned move.
    """
    loss = NodesDie(nodes=(node.id,), what=node.name)
    projection = project(config, loss, now_ms=now_ms)
    if reasons := list(problems_after(config, loss, now_ms)):
        yield from (unsafe_shutdown(node), *reasons)
        for name in failure_warnings(config, projection.config, now_ms, starts_only=True):
            yield f"Move {name} elsewhere first, or fix the cause and run: {command('group', 'clear-failures', name)}"
        return
    impact = assess(Comparison.of(config, projection))
    running = [one for one in impact.moves if one.running]
    moves = listed(f"{one.group} to {one.target}" for one in running)
    undrained = list(problems_after(stored, loss, now_ms, config)) if stored.nodes != config.nodes else []
    only = ", but only after a drain" if undrained else ""
    yield f"{node.name} can be shut down safely{only}. Running groups that would move: {moves or 'none'}."
    if last_move_ms is not None:
        yield from _describe_interruptions([one.group for one in running], last_move_ms)
    yield from projection.what_if.failed_before
    yield from (f"A failure of {node.name} is not tolerated now. {each}" for each in undrained)
    if impact.stops:
        yield f"These instances would stop until it is back: {listed(one.group for one in impact.stops)}."
    if needed := next(second_failure_problems(config, node, now_ms), ""):
        yield f"While it is down, a second node failure can cause an outage. {needed}"
    if suggest_drain and (moves or (impact.stops and not node.paused)):
        yield f"Drain it first: cluster node drain {shlex.quote(node.name)} --wait"


def _describe_interruptions(groups: Sequence[str], last_move_ms: Callable[[str], int | None]) -> Iterator[str]:
    """Estimate the downtime of the groups that would move, from their last planned moves."""
    times = {name: last_move_ms(name) for name in groups[:_TIMED_MAX]}
    if known := [f"{name} about {format_duration(ms)}" for name, ms in times.items() if ms is not None]:
        yield f"Expected interruption, judging by the last planned move: {', '.join(known)}."
    if unknown := [name for name, ms in times.items() if ms is None]:
        yield f"The event history has no planned move of {listed(unknown)} from which to estimate the interruption."
