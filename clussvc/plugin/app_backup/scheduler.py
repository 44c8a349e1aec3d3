"""Starts the application backups and their restore tests that are due. Only the coordinator calls it."""

from __future__ import annotations

import os
from typing import Final

from clussvc.admin.access import ClusterAccess
from clussvc.admin.roles import Caller, Role
from clussvc.api.requests import Start
from clussvc.model.config import Config
from clussvc.model.index import index_of
from clussvc.model.objects.resources import Resource
from clussvc.model.operations import Lock, find_holder
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.resources.resource_type import complete_private
from clussvc.model.states import ResourceState
from clussvc.plugin.app_backup import requests, settings
from clussvc.plugin.app_backup.application import application_of, backup_resource, is_backup_resource
from clussvc.state.resources.known_types import type_of

AUTHOR: Final = "the backup schedule"


def start_due_work(access: ClusterAccess, now_s: float) -> None:
    """Start what is due. A start that is refused is tried again at the next call."""
    config = access.config()
    examples = (config.resources[key] for key in index_of(config.resources).types.values())
    types = {example.type for example in examples if is_backup_resource(config, example)}
    for resource in config.resources.values() if types else ():
        start = due_work(config, resource, now_s) if resource.type in types else None
        if start is not None:
            handlers = access.handlers()
            handler = handlers[start.object](access, Caller(who=AUTHOR, role=Role.ADMINISTRATOR), handlers)
            getattr(handler, start.method)(os.urandom(12).hex(), *start.args)


def due_work(config: Config, resource: Resource, now_s: float) -> Start | None:
    """Return the operation that a backup resource needs now. It must be online, in a group that nobody works on."""
    group = config.groups[resource.group]
    if resource.state is not ResourceState.ONLINE or backup_resource(config, group) is not resource:
        return None
    if find_holder(config.operations, [Lock("group", group.name)]) or _is_in_maintenance(config, resource):
        return None
    values = complete_private(type_of(config, resource), resource.private)
    if settings.is_due(values, settings.BACKUPS, now_s):
        application = application_of(config, resource)
        return None if application.offline_storage or application.defect else requests.backup(group.name)
    if settings.record_of(values, settings.BACKUPS).passed and settings.is_due(values, settings.TESTS, now_s):
        return requests.test_restore(group.name)
    return None


def _is_in_maintenance(config: Config, resource: Resource) -> bool:
    members = config.resources_of(resource.group)
    return bool(maintenance_reason(config, config.groups[resource.group])) or any(one.maintenance for one in members)
