"""Starts a job: ``WORD:JOB`` of that package, or ``JOB`` of the package that the resource's type belongs to."""

from __future__ import annotations

from clussvc.admin.handlers.base import Handler, Refused
from clussvc.admin.handlers.support.node_questions import ask_job, json_object
from clussvc.admin.packages.discovery import broken
from clussvc.admin.packages.manifest import Manifest
from clussvc.admin.packages.scope import require_own
from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.jobs import only_reads
from clussvc.api.requests import Plain
from clussvc.groups.networks import properties_on_node
from clussvc.groups.providers import mount_point_of
from clussvc.model.facts.changes.audit_entries import ResourceJobStarted
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.messages import Message
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.resources.resource_type import complete_private
from clussvc.model.win32 import Win32
from clussvc.state.replication.risks import job_risks
from clussvc.state.resources.known_types import find_type


def start_job(handler: Handler, resource_name: str, node_name: str, job_id: str, name: str, arguments: str) -> Plain:
    """Answer ``Resource.start_job``."""
    given = json_object(arguments)
    if handler.config.resource_named(resource_name) is None and find_type(handler.config, resource_name) is None:
        handler.catch_up()  # It may have just been created through another node.
    resource = _resource_or_type(handler, resource_name)
    word, _, function = name.rpartition(":")
    manifest = _package_of(handler, resource, word)
    handler.require_accepted(*job_risks(function, given, node_name))
    is_read_only = only_reads(function, manifest.read_only_jobs)
    if not is_read_only:
        handler.catch_up()
        resource = handler.resource(resource_name)
    config = handler.config
    node = handler.node(node_name)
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
    if not is_read_only:
        message = ResourceJobStarted(name=name[:100], resource=resource.name, node=node.name)
        handler.access.audit("resource-job", message, handler.author)
    return state


def _package_of(handler: Handler, resource: Resource, word: str) -> Manifest:
    manifests = handler.access.packages().manifests(fresh=True)
    own = (one for one in manifests if (one.word == word if word else one.has_type(resource.type)))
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
    return manifest


def _resource_or_type(handler: Handler, name: str) -> Resource:
    """Return the named resource. A job that only reads may name a type instead, and gets its defaults."""
    config = handler.config
    info = find_type(config, name) if config.resource_named(name) is None else None
    if info is None:
        return handler.resource(name)
    return Resource(id=ResourceId(""), name=info.name, type=info.name, group=GroupId(""))
