"""The changes that create a new database."""

from __future__ import annotations

from clussvc import api
from clussvc.api.requests import Change


def creation_changes(group: str, **values: str) -> list[Change]:
    """Return the changes that create an empty database from the template, which is a file on this machine."""
    from clussvc.plugin.commands import templates

    return [
        api.group.create(group),
        *templates.find_template("postgresql-ha").resources_for(group, values | {"new": "0"}),
    ]
