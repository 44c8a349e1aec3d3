"""Notes on the new resources of an exported file whose secrets the export has left out."""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from clussvc.admin.document import checked
from clussvc.admin.document.layout import LEFT_OUT, PARAMETERS, RESOURCES
from clussvc.api.requests import Plain
from clussvc.model.config import Config


def missing_secrets(config: Config, document: Plain) -> Iterator[str]:
    """Yield a note for each resource that applying the document creates without a secret. Raises BadDocument."""
    for group in checked(document).get("groups", {}).values():
        for name, entry in (group.get(RESOURCES) or {}).items():
            left_out, parameters = entry.get(LEFT_OUT) or [], entry.get(PARAMETERS) or {}
            if config.resource_named(name) is not None or not isinstance(parameters, dict):
                continue
            given = {str(each).casefold() for each in parameters}
            listed = map(str, left_out if isinstance(left_out, list) else [left_out])
            if missing := [each for each in listed if each.casefold() not in given]:
                yield (
                    f"Resource {name!r} stays offline, because the file lacks its secret {', '.join(missing)}. Before "
                    f"you start it, run: cluster resource set {shlex.quote(name)} --secret-file {missing[0]}=FILE"
                )
