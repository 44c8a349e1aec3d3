"""Validation findings from what resources have reported: failed reloads and warnings."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from clussvc.insight.findings import FAIL, WARNING, Finding
from clussvc.model.config import Config
from clussvc.model.ids import GroupId
from clussvc.resources.checkpoints import unsaved


def of_resources(config: Config, groups: Collection[GroupId] = ()) -> Iterator[Finding]:
    """The findings for the resources of these groups, or of all groups."""
    for resource in config.resources.values():
        if groups and resource.group not in groups and config.groups[resource.group].instance_of not in groups:
            continue
        if (failure := resource.reload_failure) is not None:
            name = config.resources[resource.instance_of or resource.id].name
            remedy = f'Correct the values, or set them again to retry: cluster res "{name}" /priv NAME=VALUE'
            yield Finding(FAIL, "groups", f"{resource.name} {failure.summary}.", remedy)
        for text in resource.active_warnings:
            level = FAIL if text in unsaved(resource).values() else WARNING
            yield Finding(level, "groups", f"{resource.name}: {text.rstrip('.')}.")
