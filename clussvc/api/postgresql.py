"""The API object PostgreSQL. Replicated PostgreSQL databases, for the ``cluster postgresql`` commands."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.api.requests import ApiObject, Plain
from clussvc.api.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.storage import DatabaseParts

OBJECT: Final = ApiObject("PostgreSQL")


@OBJECT.query()
def describe(group: str) -> DatabaseParts:
    """Return the groups, resources and nodes of the database whose primary or replicas are in this group."""


@OBJECT.query(Role.ADMINISTRATOR, nature="action")
def start_job(group: str, node: str, job_id: str, name: str, arguments: str, other: str = "") -> Plain:
    """Start a job on a node, once for each ``job_id``. ``arguments`` is a JSON object.

    The jobs are internal to the commands, and may change between releases. An empty ``group`` stands for the
    default properties, and ``other`` names a second database.
    """


@OBJECT.query(Role.ADMINISTRATOR, nature="action")
def job(node: str, job_id: str) -> Plain:
    """Return the ``progress`` of a running job, its ``result``, or its ``error`` and ``code``."""
