"""The API object Task: the next and recent runs of scheduled tasks, and runs on request."""

from __future__ import annotations

from clussvc.admin.handlers.base import BadArgument, Refused
from clussvc.admin.handlers.dispatch import answers, makes
from clussvc.api.requests import encoded
from clussvc.model.objects.resources import Resource
from clussvc.model.programs.task_runs import RUN_REQUEST, TASK_TYPE, TaskRecord
from clussvc.model.reports import Report
from clussvc.model.states import ResourceState
from clussvc.model.win32 import Win32
from clussvc.plugin.handler import PackageHandler
from clussvc.resources.types.task import requests
from clussvc.resources.types.task.overview import describe, tasks
from clussvc.resources.types.task.requests import TaskRow
from clussvc.state.updates import SetResourceProperties, Update
from clussvc.system.syscalls import wall_ms


class TaskHandler(PackageHandler):
    """Scheduled tasks, for the ``cluster task`` commands."""

    @answers(requests.status)
    def status(self, name: str | None = None) -> list[TaskRow]:
        config = self.config
        if not name:
            return [encoded(task) for task in tasks(config, wall_ms())]
        group = config.group_named(name)
        resource = config.resource_named(name)
        names_task = resource is not None and resource.type == TASK_TYPE
        if group is None or names_task:
            return [encoded(describe(config, self._task(name), wall_ms()))]
        return [encoded(task) for task in tasks(config, wall_ms()) if task.group == group.name]

    @makes(requests.run)
    def run(self, name: str) -> Update:
        resource = self._task(name)
        task = describe(self.config, resource, wall_ms())
        if resource.state is not ResourceState.ONLINE:
            template = "Task {name!r} is not online. Start it first."
            raise Refused(Report.of("not-online", Win32.INVALID_STATE, template, name=task.name))
        if task.running or task.requested:
            template = "Task {name!r} is already running, and its runs never overlap. Wait until it has finished."
            raise Refused(Report.of("task-running", Win32.BUSY, template, name=task.name))
        return SetResourceProperties(
            resource=resource.id,
            private={RUN_REQUEST: TaskRecord.of(resource.private).request % 2**31 + 1},
            expected_private={RUN_REQUEST: resource.private.get(RUN_REQUEST)},
            because="a run was requested",
        )

    def _task(self, name: str) -> Resource:
        resource = self.resource(name)
        if resource.type != TASK_TYPE:
            raise BadArgument("Resource {name!r} is not a Scheduled Task. See: cluster task list", name=resource.name)
        return resource
