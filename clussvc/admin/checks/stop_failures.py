"""Refuses to delete a resource whose service could not be stopped."""

from __future__ import annotations

from clussvc.admin.handlers.base import Refused
from clussvc.model.config import Config
from clussvc.model.facts.resources.details import StopFailed
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.states import ResourceState
from clussvc.model.win32 import Win32
from clussvc.state.instances import resource_instances


def refuse_if_stop_failed(config: Config, resource: Resource) -> None:
    """Raise Refused, since the deleted resource would still block its group, and its properties could not be fixed."""
    for member in (resource, *resource_instances(config, resource)):
        _refuse_member(config, member)


def _refuse_member(config: Config, resource: Resource) -> None:
    node = config.groups[resource.group].owned
    if node is None or resource.state is not ResourceState.FAILED or not StopFailed.occurs_in(resource.detail):
        return
    report = Report.of(
        "not-terminated",
        Win32.INVALID_STATE,
        "Resource {resource!r} cannot be deleted, because it {failure}. Stop it by hand on {node}, or reboot {node}.",
        resource=resource.name,
        failure=resource.detail,
        node=config.node_name(node),
    )
    raise Refused(report)
