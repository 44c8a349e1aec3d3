"""The private properties that a deployed file leaves out.

An entry with a ``Type`` defines its resource. A property that it lacks is removed if the previous file gave it and
nobody has changed it since. All others stay.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence

from clussvc.admin.document import BadDocument
from clussvc.admin.document.layout import (
    PARAMETERS,
    TYPE,
    Plain,
    missing_secrets,
    resource_entries,
)
from clussvc.api.support.deployments import GroupPlan
from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.rollouts.deployment.handler import revisions
from clussvc.state.resources.known_types import type_of


def given_names(groups: Plain) -> dict[str, list[str]]:
    """Return the private properties of each resource that the groups define. All names are case-folded."""
    return {name.casefold(): sorted(_given(entry)) for name, entry in resource_entries(groups) if TYPE in entry}


def add_removals(config: Config, groups: Plain) -> None:
    """Set the properties to None that the previous file gave and that this one lacks."""
    for resource, entry, omitted in _omissions(config, groups):
        previous = revisions.last_file_values(config.groups[resource.group], resource)
        for name in omitted:
            value = previous.get(name)
            if resource.private[name] == (tuple(value) if isinstance(value, list) else value):
                entry[PARAMETERS] = {**(entry.get(PARAMETERS) or {}), name: None}


def notes_of(config: Config, groups: Plain) -> Iterator[str]:
    """Name the properties that stay although the file lacks them."""
    for resource, _, omitted in _omissions(config, groups):
        yield (
            f"Resource '{resource.name}' keeps {', '.join(omitted)}, which the file does not have. "
            f"To remove a property, set it to null under {PARAMETERS}, as in '{omitted[0]}: null'."
        )


def require_secrets(before: Config, after: Config, groups: Plain, plans: Sequence[GroupPlan]) -> None:
    """Raise BadDocument if a resource would start without a secret that an export has left out."""
    starting = {name for plan in plans for name in plan.start}
    for name, entry in resource_entries(groups):
        resource = after.resource_named(name)
        if resource is None or resource.name not in starting:
            continue
        if missing := missing_secrets(entry, resource.private):
            creation = "" if before.resource_named(name) else "create the resource with 'cluster config apply' and "
            raise BadDocument(
                f"resource {name!r} would start, but the file lacks its secret {', '.join(missing)}; add that under "
                f"{PARAMETERS}, or first {creation}run 'cluster resource set {shlex.quote(name)} --secret-file "
                f"{missing[0]}=FILE'"
            )


def _omissions(config: Config, groups: Plain) -> Iterator[tuple[Resource, Plain, list[str]]]:
    for name, entry in resource_entries(groups):
        resource = config.resource_named(name)
        if resource is None or TYPE not in entry or not isinstance(entry.get(PARAMETERS) or {}, dict):
            continue
        named = _given(entry) | {secret.casefold() for secret in missing_secrets(entry)}
        removable = filter(type_of(config, resource).file_may_remove, sorted(resource.private))
        if omitted := [key for key in removable if key.casefold() not in named]:
            yield resource, entry, omitted


def _given(entry: Plain) -> set[str]:
    parameters = entry.get(PARAMETERS)
    names = [str(name).casefold() for name in parameters] if isinstance(parameters, dict) else []
    return {*names, *(name.partition(".")[0] for name in names)}  # Environment.PORT is a part of Environment.
