"""The changes that create a new database."""

from __future__ import annotations

from clussvc import api
from clussvc.api.requests import Change
from clussvc.resources.manifests import PACKAGES


def creation_changes(group: str, **values: str) -> list[Change]:
    """Return the changes that create an empty database from the template, which is a file on this machine."""
    from clussvc.plugin.commands.templates import Templates

    template = Templates(PACKAGES).find("postgresql-ha")
    return [api.group.create(group), *template.resources_for(group, values | {"new": "0"})]
