"""The API object Application: the parts of an application, its backups, and the jobs that move its data."""

from __future__ import annotations

from dataclasses import asdict

from clussvc.admin.handlers.base import BadArgument, Refused
from clussvc.admin.handlers.dispatch import answers, makes
from clussvc.admin.handlers.support.node_questions import ask_job, json_object
from clussvc.api.requests import Encoded, Plain, encoded
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.resources.resource_type import complete_private
from clussvc.model.win32 import Win32
from clussvc.plugin.app_backup import requests
from clussvc.plugin.app_backup.application import Application, application_of, backup_resource, mount_points
from clussvc.plugin.app_backup.catalog import Backup
from clussvc.plugin.app_backup.logins import logins_of
from clussvc.plugin.handler import PackageHandler, run_job
from clussvc.state.updates import Batch, OnlineResource, Update


class ApplicationHandler(PackageHandler):
    """Application backups, for the ``cluster application`` commands."""

    @answers(requests.describe)
    def describe(self, group: str) -> Encoded[Application]:
        return encoded(application_of(self.config, self._backup_resource(group)))

    @answers(requests.backups)
    def backups(self, group: str, source: str | None = None) -> list[Encoded[Backup]]:
        owner = self.group(group).owned
        node = self.config.node_name(self.access.node_id() if owner is None else owner)
        resource, label = self._repository(group, source)
        listed: list[Encoded[Backup]] = run_job(self.cluster, resource.name, "inspect_backups", node=node, label=label)
        return listed

    @makes(requests.resume)
    def resume(self, names: list[str]) -> Update:
        self._require_operation()
        resources = (self.config.resource_named(name) for name in names)
        starts = (OnlineResource(resource=known.id, resumes=True) for known in resources if known and known.enabled)
        return Batch(updates=tuple(starts), whole=True)

    @answers(requests.start_job)
    def start_job(
        self, group: str, node: str, job_id: str, name: str, arguments: str, source: str | None = None
    ) -> Plain:
        self._require_operation()
        target = self.group(group)
        resource, label = self._repository(group, source)
        start = {
            "job": name,
            "arguments": json_object(arguments),
            "node": self.node(node).name,
            "resource": self._backup_resource(group).name,
            "type": resource.type,
            "values": complete_private(self.type_info(resource.type), resource.private),
            "label": label,
            "directories": [path for disk, path in mount_points(self.config, target) if disk.persistent_state],
            "logins": [asdict(login) for login in logins_of(self.config, target)],
        }
        return ask_job(self, node, job_id, start=start)

    def _repository(self, group: str, source: str | None) -> tuple[Resource, str]:
        """Return the resource with the repository, and the group's name in it. ``source`` need not exist any more."""
        other = self.config.group_named(source) if source else None
        resource = backup_resource(self.config, other) if other else None
        label = other.name if other else source or self.group(group).name
        return resource or self._backup_resource(group), label

    def _backup_resource(self, name: str) -> Resource:
        group = self.group(name)
        resource = backup_resource(self.config, group)
        if resource is None:
            template = "Group {name!r} has no backups. Add a resource of the type Application Backup to it."
            raise Refused(Report.of("no-backups", Win32.NOT_FOUND, template, name=group.name))
        return resource

    def _require_operation(self) -> None:
        if not self.caller.operation:
            raise BadArgument("Only an operation sends this request. Start one with 'cluster application'.")
