"""Notes about the resources in a document: secrets that it lacks, and values that are not applied.

All functions take the section ``groups`` of a checked document.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from clussvc.admin.document.layout import PARAMETERS, Plain, missing_secrets, resource_entries
from clussvc.api.requests import plain
from clussvc.model.config import Config
from clussvc.model.suggestions import command
from clussvc.state.resources.known_types import type_of


def document_notes(config: Config, groups: Plain) -> Iterator[str]:
    """Yield a note for each resource that would be created without a secret, and then the :func:`ignored_values`."""
    for name, entry in resource_entries(groups):
        parameters = entry.get(PARAMETERS) or {}
        if config.resource_named(name) is not None or not isinstance(parameters, dict):
            continue
        if missing := missing_secrets(entry, parameters):
            yield (
                f"Resource {name!r} stays offline, because the file lacks its secret {', '.join(missing)}. Before "
                f"you start it, run: cluster resource set {shlex.quote(name)} --secret-file {missing[0]}=FILE"
            )
    yield from ignored_values(config, groups)


def ignored_values(config: Config, groups: Plain) -> Iterator[str]:
    """Yield a note for each value that differs, and that the resource maintains itself."""
    for name, entry in resource_entries(groups):
        resource = config.resource_named(name)
        if resource is None:
            continue
        info = type_of(config, resource)
        stored = {key.casefold(): value for key, value in resource.private.items()}
        for key, value in (entry.get(PARAMETERS) or {}).items():
            present = stored.get(key.casefold())
            if not info.file_may_set(key, present) and str(value) != str(plain(present)):
                yield (
                    f"{key} of resource {name!r} was not applied, because the resource maintains it."
                    f" To change it anyway: {command('resource', 'set', name)} {key}=VALUE"
                )
