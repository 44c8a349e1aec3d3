"""The assessment of a cluster: its problems, and the health of each group, resource and node that follows from them."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING

from clussvc.diagnostics.data.locations import DataMap
from clussvc.diagnostics.observed import is_current, node_state, observed, unreachable_nodes, was_stopped
from clussvc.diagnostics.rules.databases.replication import Replication, replications
from clussvc.diagnostics.rules.sources import find_problems
from clussvc.diagnostics.snapshot import NO_HISTORY, NO_PROBES, History, Probes, Snapshot
from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.problems import Health, Problem, worst
from clussvc.model.resources.figures import NO_FIGURES, ClusterFigures
from clussvc.model.states import NodeState, ResourceState
from clussvc.model.user_input.phrases import joined
from clussvc.model.view import LiveView
from clussvc.quorum.membership.links.description import find_cuts
from clussvc.state.resources.alternatives import is_idle

if TYPE_CHECKING:
    from clussvc.api.results.health import DatabaseStatus

_IN_PROGRESS = ("group-starting", "group-moving", "group-waiting", "owner-inactive", "no-owner")

DatabaseReport = Callable[[Config, Replication, int], "DatabaseStatus"]
"""Describes a replicated database at a wall-clock time."""


class Assessment:
    """The health of everything, as one node sees it at one moment. Its cost is linear in the number of resources."""

    def __init__(
        self,
        config: Config,
        view: LiveView,
        now_ms: int,
        history: History = NO_HISTORY,
        figures: ClusterFigures = NO_FIGURES,
        probes: Probes = NO_PROBES,
        database_reports: Mapping[str, DatabaseReport] | None = None,
    ) -> None:
        """Assess the configuration that the node has applied. ``now_ms`` is the wall clock."""
        self.config = config = observed(config, view)
        self.view = view
        self.database_reports = database_reports or {}
        """By the case-folded type of a primary, the function that describes its database."""
        self.is_current = is_current(view)
        self.snapshot = Snapshot(config=config, view=view, now_ms=now_ms, history=history, probes=probes)
        problems = find_problems(self.snapshot)
        self.problems = [problem for problem in problems if problem.health is not Health.OK]
        self.latent = [problem for problem in problems if problem.health is Health.OK]
        """What the probes have found that does not affect health now, such as an offline group that cannot start."""
        self.replications = replications(config, figures if self.is_current else NO_FIGURES)
        self.data = DataMap(config, is_current=self.is_current)
        self._badly_linked = {node for cut in find_cuts(config.nodes, view.links) for node in cut.suspects}
        self._by_group: dict[str, list[Problem]] = {}
        for problem in self.problems:
            self._by_group.setdefault(problem.group, []).append(problem)
        members = config.resources_by_group()
        self.groups = [
            each
            for each in config.groups.values()
            if each.instance_of is None and (members[each.id] or each.id != config.default_group)
        ]
        """The groups to list: neither instances, nor the cluster's default group while it is empty."""
        self._wanted = {each.group for each in config.resources.values() if each.persistent_state}
        self._wanted |= {parent for key in self._wanted if (parent := config.groups[key].instance_of) is not None}
        self._partly_stopped = {
            resource.group
            for resource in config.resources.values()
            if resource.enabled and not resource.persistent_state and not config.groups[resource.group].parallel
        }

    @property
    def health(self) -> Health:
        """The health of the cluster. A group that is starting or moving only degrades it."""
        found = worst(each.health for each in self.problems)
        return Health.DEGRADED if found is Health.UNKNOWN and self.is_current else found

    def is_wanted(self, group: Group) -> bool:
        """Return whether any resource of the group or of its instances should be online."""
        return group.id in self._wanted

    def problems_of(self, group: Group) -> Sequence[Problem]:
        """Return the problems of a group, worst first. An instance has those that name it or its resources."""
        if group.instance_of is None:
            return self._by_group.get(group.name, ())
        names = {group.name, *(each.name for each in self.config.resources_of(group.id))}
        return [each for each in self.problems_of(self.config.groups[group.instance_of]) if each.object in names]

    def in_maintenance(self, group: Group) -> bool:
        """Return whether maintenance mode applies to the group or one of its instances."""
        config = self.config
        return bool(config.holds) and any(
            maintenance_reason(config, each) for each in (group, *config.instances_of(group.id))
        )

    def group_health(self, group: Group) -> Health:
        """Return the health of a group or an instance."""
        if not self.is_current:
            return Health.UNKNOWN
        found = [each.health for each in self.problems_of(group)]
        if group.instance_of is not None:
            found += map(self.resource_health, self.config.resources_of(group.id))
        if self.is_wanted(group) and self.in_maintenance(group):
            found.append(Health.DEGRADED)
        return worst(found)

    def resource_health(self, resource: Resource) -> Health:
        """Return the health of a resource of a failover group or of an instance."""
        if not self.is_current or resource.state is ResourceState.UNKNOWN:
            return Health.UNKNOWN
        group = self.config.groups[resource.group]
        problems = self.problems_of(group)
        if resource.state is ResourceState.FAILED:
            return Health.FAILED
        if resource.persistent_state and resource.state is not ResourceState.ONLINE and not is_idle(resource):
            waits = all(each.code in _IN_PROGRESS for each in problems if each.kind == "group")
            broken = any(each.health is Health.FAILED or each.code == "resource-failed" for each in problems)
            return Health.UNKNOWN if waits and not broken else Health.FAILED
        named = any((each.kind, each.object) == ("resource", resource.name) for each in problems)
        return Health.DEGRADED if named else Health.OK

    def node_state(self, node: Node) -> NodeState:
        """Return the state of a node. That of an unreachable one is unknown, although it still counts as a member."""
        is_unreachable = self.is_current and node.id in unreachable_nodes(self.config, self.view)
        return NodeState.UNKNOWN if is_unreachable else node_state(node, self.view)

    def node_health(self, node: Node) -> Health:
        """Return the health of a node. One that was stopped cleanly is degraded, not failed."""
        if not self.is_current and node.id == self.view.node:
            return self.health
        if not self.is_current:
            return Health.DEGRADED if self.node_state(node) is NodeState.DOWN else Health.UNKNOWN
        if not node.up:
            return Health.DEGRADED if node.joining or was_stopped(node) else Health.FAILED
        if node.id in unreachable_nodes(self.config, self.view):
            return Health.UNKNOWN
        own = [each.health for each in self._by_group.get("", ()) if each.node == node.name]
        return worst([*own, Health.DEGRADED if node.id in self._badly_linked else Health.OK])

    @property
    def headline(self) -> str:
        """One short sentence: the groups that are not online, or else their number and the first problem."""
        if not self.is_current:
            return f"{next(each for each in self.problems if each.kind == 'cluster').summary}."
        wanted = [each for each in self.groups if self.is_wanted(each)]
        troubled = [(each, self.group_health(each)) for each in self.groups if each.name in self._by_group]
        if failed := [each.name for each, health in troubled if health is Health.FAILED]:
            causes = {
                each.group for each in self.problems if each.health is Health.FAILED and each.code != "group-blocked"
            }
            if causes.isdisjoint(failed):
                return f"{_names(failed)} cannot start."
            failed = [each for each in failed if each in causes]
            return f"{_names(failed)} {'has' if len(failed) == 1 else 'have'} failed."
        if unknown := [each for each in self.problems if each.health is Health.UNKNOWN]:
            others = len({each.group for each in unknown}) - 1
            more = f", and {others} more group{'s' if others > 1 else ''} may not be online" if others else ""
            cause = f"; {self.problems[0].summary}" if self.problems[0].health is Health.DEGRADED else ""
            return f"{unknown[0].summary}{more}{cause}."
        kind = "group" if len(wanted) == len(self.groups) else "started group"
        online = f"The only {kind} is online" if len(wanted) == 1 else f"All {len(wanted)} {kind}s are online"
        online = online if wanted else "No group is set to be online"
        partly = [group.name for group in wanted if group.id in self._partly_stopped or self._lacks_instances(group)]
        if partly:
            online = f"{_names(partly)} {'is' if len(partly) == 1 else 'are'} only partly online"
        if not self.problems:
            return f"{online}."
        more = f" ({len(self.problems)} problems in all)" if self.problems[1:] else ""
        return f"{online}, {'but' if wanted and not partly else 'and'} {self.problems[0].summary}{more}."

    def _lacks_instances(self, group: Group) -> bool:
        """Return whether some instances of a parallel group have failed or are still starting."""
        codes = ("resource-failed", "group-starting")
        return group.parallel and any(problem.code in codes for problem in self.problems_of(group))


def _names(names: Sequence[str]) -> str:
    if len(names) > 3:
        return f"{', '.join(names[:2])} and {len(names) - 2} more groups"
    return joined(names)
