"""Requests pages of a node's service log (:mod:`clussvc.service.queries.service_log`)."""

from __future__ import annotations

import re
from dataclasses import asdict, dataclass
from typing import TYPE_CHECKING, Any, Final, cast

from clussvc.admin.access import ClusterAccess
from clussvc.admin.checks.names import resolve_name
from clussvc.admin.handlers.base import BadArgument, Refused
from clussvc.model.config import Config
from clussvc.model.messages import Listed, Message
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.service_log.search import LOG_LEVELS, TEXT_LENGTH_MAX, ServiceLogSearch
from clussvc.model.win32 import Win32
from clussvc.state.instances import resource_instances

if TYPE_CHECKING:
    from clussvc.api.results.history import LogPage

_CURSOR: Final = re.compile(r"(?:[0-9]{1,10}(?::[0-9]{1,8}:[0-9]{1,9})?)?")


def keys_of(config: Config, name: str) -> list[str]:
    """Return the names and ids of a resource, or of a group and its resources, with those of their instances.

    Raises Refused.
    """
    objects: list[Group | Resource] = []
    resources: list[Resource] = []
    if group := resolve_name(name, config.group_named, config.groups.values()):
        objects += [group, *config.instances_of(group.id)]
        resources += config.resources_of(group.id)
    if namesake := resolve_name(name, config.resource_named, config.resources.values()):
        resources.append(namesake)
    for resource in resources:
        objects += [resource, *resource_instances(config, resource)]
    if not objects:
        message = Message("There is no group or resource {name!r}.", name=name)
        raise Refused(Report(code="resource-not-found", status=Win32.RESOURCE_NOT_FOUND, message=message))
    return [key for named in objects for key in (named.name, named.id)]


def check_search_text(text: str) -> None:
    """Raise Refused if a search text is too long."""
    if len(text) > TEXT_LENGTH_MAX:
        raise BadArgument("The search text is too long; use at most {limit} characters.", limit=TEXT_LENGTH_MAX)


@dataclass(frozen=True, slots=True, kw_only=True)
class LogQuestion:
    """The selection of lines. ``about`` has the result of :func:`keys_of`, or is empty for all objects."""

    since_ms: int
    until_ms: int
    about: list[str]
    text: str
    level: str
    newest: bool


def read_page(access: ClusterAccess, node: Node, wanted: LogQuestion, skip: int, cursor: str) -> LogPage:
    """Answer ``Insight.log``. Raises Refused."""
    check_search_text(wanted.text)
    if wanted.level not in ("", *LOG_LEVELS):
        raise BadArgument("The level must be one of {levels}.", levels=Listed(LOG_LEVELS))
    if not _CURSOR.fullmatch(cursor):
        raise BadArgument("The cursor is not valid. Pass that of the previous answer, or none.")
    if cursor.isdecimal():
        skip, cursor = int(cursor), ""
    question = {"topic": "log", **asdict(wanted), "skip": skip, "cursor": cursor}
    page: dict[str, Any] = dict(*access.inquire(question, [node.name]).values())
    if "lines" in page:
        page["newest"] = wanted.newest and "cursor" in page
    if "lines" in page and "cursor" not in page:
        # A node of release 0.5.0 does not search, and reads only forwards. Its cursor is a number of lines.
        page["cursor"] = str(skip + len(page["lines"])) if page.get("more") else ""
        page["lines"] = [*filter(ServiceLogSearch(wanted.text, wanted.level, wanted.about).matches, page["lines"])]
    return cast("LogPage", page)
