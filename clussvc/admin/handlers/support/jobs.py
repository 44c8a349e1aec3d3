"""Starts a job: ``WORD:JOB`` of that package, or ``JOB`` of the package that the resource's type belongs to."""

from __future__ import annotations

from typing import Final

from clussvc.admin.handlers.base import Handler, Refused
from clussvc.admin.handlers.package import ask_job, json_object
from clussvc.api.requests import Plain
from clussvc.compat.win32 import Win32
from clussvc.groups.networks import properties_on_node
from clussvc.groups.providers import mount_point_of
from clussvc.model.config import Resource
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.messages import Message
from clussvc.model.reports import Report
from clussvc.model.resources.resource_type import complete_private
from clussvc.operations.cluster import Failed
from clussvc.operations.jobs import only_reads
from clussvc.packages.discovery import broken, manifests
from clussvc.packages.scope import require_own
from clussvc.resource_manager.known_types import find_type

JOBS_LEVEL: Final = 3


def start_job(handler: Handler, resource_name: str, node_name: str, job_id: str, name: str, arguments: str) -> Plain:
    """Answer ``Resource.start_job``."""
    handler.require_level(JOBS_LEVEL)
    given = json_object(arguments)
    if not only_reads(name):
        handler.catch_up()
    config, resource, node = handler.config, _resource_of(handler, resource_name, name), handler.node(node_name)
    word, _, function = name.rpartition(":")
    own = (one for one in manifests(fresh=True) if (one.word == word if word else one.has_type(resource.type)))
    manifest = next(own, None)
    if manifest is None and word:
        message = Message(
            "The plug-in {word!r} is not installed on {node}. Install its package.",
            word=word[:64],
            node=handler.node(None).name,
        )
        raise Refused(Report(code="plugin-missing", status=Win32.NOT_SUPPORTED, message=message))
    if manifest is None:
        template = "No plug-in on {node} has jobs for the type {type} of {resource!r}. Check its name and the package."
        message = Message(template, node=handler.node(None).name, type=resource.type, resource=resource.name)
        raise Refused(Report(code="plugin-missing", status=Win32.NOT_SUPPORTED, message=message))
    if manifest.problem:
        raise broken(manifest, manifest.problem)
    try:
        require_own(manifest, "resource", resource.name, [resource.type])
    except Failed as failed:
        raise Refused(failed.report) from None
    start = {
        "job": function,
        "arguments": given,
        "node": node.name,
        "resource": resource.name,
        "type": resource.type,
        "values": complete_private(handler.type_info(resource.type), properties_on_node(config, resource, node.id)),
        "mount_point": mount_point_of(config, resource, node.id),
    }
    state = ask_job(handler, node.name, job_id, package=manifest.word, start=start)
    if not only_reads(name):
        template = "The job {name!r} of {resource!r} was started on {node}."
        handler.access.audit(
            "resource-job", Message(template, name=name[:100], resource=resource.name, node=node.name), handler.author
        )
    return state


def _resource_of(handler: Handler, name: str, job: str) -> Resource:
    """Return the named resource. A job that only reads may name a type instead, and gets its defaults."""
    config = handler.config
    info = find_type(config, name) if only_reads(job) and config.resource_named(name) is None else None
    if info is None:
        return handler.resource(name)
    return Resource(id=ResourceId(""), name=info.name, type=info.name, group=GroupId(""))
