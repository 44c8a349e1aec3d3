"""The API object Insight. Explanations and troubleshooting."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.api.requests import ApiObject
from clussvc.api.support.risks import HARMLESS
from clussvc.api.support.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.health import ClusterReport
    from clussvc.api.results.history import (
        AdoptionPlan,
        AvailabilityReport,
        Explained,
        FindingRow,
        IncidentReport,
        LogPage,
        Outages,
        ResourceNeeds,
        ShutdownCheck,
    )
    from clussvc.api.results.upkeep import ConsoleLink

OBJECT: Final = ApiObject("Insight")


@OBJECT.query()
def health(lines_max: int = 200, matching: str = "") -> ClusterReport:
    """Return the health of the cluster, its nodes and the groups whose names contain ``matching``, with the
    ``problems``, worst first. No other node is queried, so this also works without quorum.
    """


@OBJECT.query()
def explain(name: str = "", about: str = "", at_ms: int = 0, node: str = "", kind: str = "") -> Explained:
    """Explain a group, resource, node or network, or without a name the cluster, as titled lists (``parts``).

    ``about`` is ``outage``, ``changes``, ``refusals``, or empty for the state. ``at_ms`` selects an earlier time.
    With ``node``, explain why the group is not on that node. Without ``kind``, ``notes`` name the other
    objects with that name, if there are any. ``outages`` has the times and the cause of an outage that is explained.
    """


@OBJECT.query()
def shutdown_check(name: str) -> ShutdownCheck:
    """Return whether a node is ``safe`` to shut down now. The first of the ``sentences`` is the verdict."""


@OBJECT.query(Role.OPERATOR, nature="action", risks=HARMLESS)
def adoption(groups: list[str] | None = None) -> AdoptionPlan:
    """Probe these offline groups, or all. Return the ``groups`` whose services already run, with their ``nodes``,
    and the ``problems`` that prevent ``Configuration.adopt``.
    """


@OBJECT.query()
def missing_agents(agents: list[str]) -> dict[str, list[str]]:
    """Return for each node that answers which of these OCF agents it lacks."""


@OBJECT.query(nature="action", risks=HARMLESS)
def validate(groups: list[str] | None = None) -> list[FindingRow]:
    """Validate the cluster and return the findings, worst first. With ``groups``, check only whether every possible
    owner can run them.

    Nothing is moved or changed. For an administrator, fence devices are also tested and the networks measured.
    """


@OBJECT.query()
def diagnose(since_ms: int = 0) -> list[FindingRow]:
    """Search the event history and all service logs for known failure patterns; by default those of the
    last week.
    """


@OBJECT.query()
def outages(since_ms: int = 0, until_ms: int = 0, object: str = "") -> list[Outages]:
    """Return the downtimes of the cluster, its nodes and its groups in that period, with their causes.

    ``object`` is a whole name, as in the filter for events. A resource stands for its group.
    """


@OBJECT.query()
def incidents(since_ms: int = 0, until_ms: int = 0) -> IncidentReport:
    """Return the ``incidents`` of all ``nodes``, by default in the last 24 hours. Their ``kind`` is ``pause``,
    ``outage``, ``stop``, ``suspension`` or ``failover``. The result has the period that the history covers.
    """


@OBJECT.query()
def availability(since_ms: int = 0, until_ms: int = 0, group: str = "", object: str = "") -> AvailabilityReport:
    """Return the availability and downtime of one group or of all ``groups``, by default in the last 30 days.

    ``notes`` say which part of the period the event history does not cover. ``object`` selects as in
    ``outages``.
    """


@OBJECT.query()
def dependencies(group: str | None = None) -> list[ResourceNeeds]:
    """Return the resources of one group or of all, each with the resources it ``needs`` and the ``disks`` it
    claims.
    """


@OBJECT.query(Role.OPERATOR)
def log(
    node: str,
    since_ms: int,
    until_ms: int,
    skip: int = 0,
    name: str | None = None,
    text: str = "",
    level: str = "",
    newest: bool = False,
    cursor: str = "",
) -> LogPage:
    """Return redacted ``lines`` of a node's service log, oldest first, or in ``silent`` why it did not answer.

    The node returns only the lines about the group or resource ``name`` that have at least that ``level`` and contain
    every word of ``text``, in any case. While there are ``more``, repeat the request with the answer's ``cursor``; a
    page of a long search may be empty. With ``newest``, the pages go backwards if the answer's ``newest`` confirms it.
    """


@OBJECT.query(Role.ADMINISTRATOR, nature="action", risks=HARMLESS)
def without_secrets(text: str) -> str:
    """Redact this cluster's passwords and keys in the text, and anything that looks like one."""


@OBJECT.query(nature="credential", risks=HARMLESS)
def console_link() -> ConsoleLink:
    """Create a one-time ``link`` with which the caller can sign in to this node's web console."""
