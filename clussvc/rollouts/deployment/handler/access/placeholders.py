"""A configuration with a random placeholder for each secret, also in pinned values and in revisions."""

from __future__ import annotations

import secrets
from collections.abc import Collection
from dataclasses import replace

from clussvc.admin.document.layout import PARAMETERS
from clussvc.api.support.deployments import Source
from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.user_input.file_digests import files_by_digest, with_digests, with_files
from clussvc.rollouts.deployment.handler import revisions
from clussvc.state.secret_values import wholly_secret, with_placeholder_secrets, with_placeholders


def without_secrets(config: Config, source: Source, except_groups: Collection[str] = ()) -> Config:
    """Return the configuration with only the secrets of the groups that have these ids.

    The other groups keep their revisions only if the source names them, because rewriting all would be slow.
    """
    named = _named_groups(config, source)
    placeholder = secrets.token_hex(16)
    hidden = with_placeholder_secrets(config, placeholder)
    groups = dict(hidden.groups)
    resources = dict(hidden.resources)
    for group in config.groups.values():
        is_kept = (group.instance_of or group.id) in except_groups
        if is_kept:
            groups[group.id] = group
        elif group.id in named:
            groups[group.id] = _with_hidden_revisions(groups[group.id], placeholder)
        else:
            groups[group.id] = replace(groups[group.id], revisions=(), revision_files={})
        for resource in config.resources_of(group.id):
            if is_kept:
                resources[resource.id] = resource
            elif resource.pinned:
                resources[resource.id] = _with_hidden_pins(config, resources[resource.id], placeholder)
    return replace(hidden, groups=groups, resources=resources)


def _named_groups(config: Config, source: Source) -> set[str]:
    resource = config.resource_named(source.resource)
    sections = [section for section in (source.document or {}).values() if isinstance(section, dict)]
    groups = [config.group_named(name) for section in sections for name in section]
    named: set[str] = {group.id for group in groups if group is not None}
    return named | {resource.group} if resource else named


def _with_hidden_pins(config: Config, resource: Resource, placeholder: str) -> Resource:
    values = {name: value for name, value in resource.pinned.items() if value is not None}
    secret = wholly_secret(config, replace(resource, private=values))
    return replace(resource, pinned={**resource.pinned, **with_placeholders(values, secret, placeholder)})


def _with_hidden_revisions(group: Group, placeholder: str) -> Group:
    files: dict[str, str] = {}
    hidden = []
    for revision in group.revisions:
        content = revisions.unpack(revision.content)
        for stored in content.values():
            if PARAMETERS not in stored.entry:
                continue
            expanded = with_files(stored.entry[PARAMETERS], group.revision_files)
            values = {name: tuple(value) if isinstance(value, list) else value for name, value in expanded.items()}
            values = with_placeholders(values, stored.secret, placeholder)
            files |= files_by_digest([values])
            stored.entry[PARAMETERS] = with_digests(values)
        hidden.append(replace(revision, content=revisions.pack(content)))
    return replace(group, revisions=tuple(hidden), revision_files=files)
