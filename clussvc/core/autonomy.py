"""Autonomous instances in the core: feeds the local configuration to the sequencers, and catches up with the log."""

from __future__ import annotations

from collections.abc import Iterable

from clussvc.core.context import NodeContext
from clussvc.groups.autonomy.held import HeldInstances, Standing
from clussvc.groups.owner.owned_groups import OwnedGroups
from clussvc.groups.resources.monitor_session import MonitorSession
from clussvc.model.config import Config
from clussvc.model.facts.nodes.events import NodeStartsAlone
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.monitor_messages import KILLED_KEY, WarningChanged
from clussvc.model.states import ResourceState
from clussvc.model.view import HeldResourceView
from clussvc.state.notice_queue import NoticeQueue
from clussvc.state.updates import ReportAutonomousRun


class Autonomy:
    """The part of a node's resources that outlives its incarnations."""

    def __init__(self, context: NodeContext, monitors: MonitorSession, notices: NoticeQueue) -> None:
        self._context = context
        self._monitors = monitors
        self._notices = notices
        self.held = HeldInstances(context.node)
        self._warnings: dict[ResourceId, dict[str, str]] = {}
        """For each held resource, the warnings that it has raised, and with an empty text those that it has cleared."""
        self._was_stopping = False

    def _standing(self) -> Standing:
        admission = self._context.admission
        return Standing(index=self._context.index, is_active=admission.active, is_stopping=admission.stop_wanted)

    def follow(self, config: Config, groups: OwnedGroups) -> None:
        """Give the sequencers the configuration as it applies to this node now."""
        standing = self._standing()
        self._was_stopping = standing.is_stopping
        before = self.held.groups
        self.held.review(config, standing, self._context.now_ms)
        if not (standing.is_active or before or self.held):
            return
        self._publish(config, groups)
        for key in sorted(self.held.detached - before):
            message = NodeStartsAlone(node=self._context.name, group=config.groups[key].name)
            self._context.log("node.starts-alone", message, 0)
        for key, detached_ms in self.held.returned.items():
            self._report_return(config, key, groups, detached_ms)
        self.held.returned.clear()

    def step(self, config: Config, groups: OwnedGroups) -> bool:
        """Follow the end of a retirement, or a request to stop. Return whether there was one."""
        if self.held.forget_stopped(groups):
            self._publish(config, groups)  # This drops the released sequencers, so that a new start gets a new one.
        elif self._context.admission.stop_wanted == self._was_stopping:
            return False
        self.follow(config, groups)
        return True

    def _publish(self, config: Config, groups: OwnedGroups) -> None:
        groups.detached = self.held.detached
        groups.update_config(self.held.local_config(config, self._standing()))
        resources = [resource.id for key in sorted(self.held.groups) for resource in config.resources_of(key)]
        self._warnings = {key: self._warnings.get(key, {}) for key in resources}
        self._monitors.keep_autonomous(map(groups.configured_monitor, resources), self._context.now_ms)

    def _report_return(self, config: Config, group: GroupId, groups: OwnedGroups, detached_ms: int) -> None:
        """Queue what the log could not take while the instance was detached."""
        resources = list(config.resources_of(group))
        wanted = [groups.local(resource.id) for resource in resources if resource.persistent_state]
        online = [local for local in wanted if local is not None and local.state is ResourceState.ONLINE]
        if wanted and len(online) == len(wanted):
            since_ms = max(local.online_since_ms for local in online)
            report = ReportAutonomousRun(
                group=group,
                node=self._context.node,
                throughout=since_ms <= detached_ms,
                online_ms=self._context.now_ms - since_ms,
            )
            self._notices.append(report)
        for resource in resources:
            for key, text in self._warnings[resource.id].items():
                self._notices.add(WarningChanged(resource=resource.id, key=key, text=text), config)

    def withholds(self, warning: WarningChanged, config: Config) -> bool:
        """Remember the warning of a held resource. Return whether it has to wait for the next assignment."""
        if warning.resource not in self._warnings or warning.key == KILLED_KEY:
            return False
        self._warnings[warning.resource][warning.key] = warning.text
        return config.resources[warning.resource].group in self.held.detached

    def starting(self, resources: Iterable[ResourceId], config: Config) -> None:
        """Clear the warnings of the earlier runs of these resources."""
        for key in resources:
            if key in self._warnings:
                self._warnings[key] = dict.fromkeys(config.resources[key].warnings, "")

    def views(self, groups: OwnedGroups) -> dict[ResourceId, HeldResourceView]:
        """Return the true state of all held resources."""
        views = {}
        for key, warnings in self._warnings.items():
            local = groups.local(key)
            state, detail = local.reported_state if local is not None else (ResourceState.OFFLINE, "")
            online_ms = 0 if local is None else self._context.now_ms - local.online_since_ms
            views[key] = HeldResourceView(state=state, detail=detail, warnings=dict(warnings), online_ms=online_ms)
        return views
