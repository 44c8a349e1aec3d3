"""Notes about values in a configuration file that are not applied, because the resource maintains them itself."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from clussvc.admin.document.layout import PARAMETERS, RESOURCES
from clussvc.codec import to_plain
from clussvc.model.config import Config
from clussvc.model.suggestions import command
from clussvc.resources.known_types import type_of


def ignored_values(config: Config, document: Mapping[str, Any]) -> Iterator[str]:
    """Yield a note for each value that the resource maintains and that differs in the already validated document."""
    for group in (document.get("groups") or {}).values():
        for name, entry in ((group or {}).get(RESOURCES) or {}).items():
            resource = config.resource_named(name)
            if resource is None:
                continue
            info = type_of(config, resource)
            stored = {key.casefold(): value for key, value in resource.private.items()}
            for key, value in ((entry or {}).get(PARAMETERS) or {}).items():
                present = stored.get(key.casefold())
                if not info.file_may_set(key, present) and str(value) != str(to_plain(present)):
                    yield (
                        f"{key} of resource {name!r} was not applied, because the resource maintains it."
                        f" To change it anyway: {command('resource', 'set', name)} {key}=VALUE"
                    )
