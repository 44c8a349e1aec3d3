"""Results of the object Deployment."""

from __future__ import annotations

from typing import Literal, NotRequired, TypedDict

from clussvc.api.requests import Encoded
from clussvc.api.results.history import ChangedValue
from clussvc.api.support.deployments import GroupPlan
from clussvc.model.programs.hooks import Hook
from clussvc.model.security.risks import Risk

Outcome = Literal["running", "succeeded", "rolled-back", "cancelled", "failed", "applied", "untested"]


class RevisionInstance(TypedDict):
    """A started instance, or a failover group itself."""

    name: str
    node: str


class RevisionRow(TypedDict):
    """One revision of a group. The outcome ``applied`` stands for changes that were made without a deployment.
    ``untested`` is that of a revision that is configured but has not run, for example because its group is stopped.

    ``restores`` is the revision to which a rollback returned, or 0. ``changes`` is the difference from the revision
    that was in effect before. ``instances`` are those that run with its values.
    """

    revision: int
    current: bool
    outcome: Outcome
    at_ms: int
    author: str
    reason: str
    operation: int
    restores: int
    error: str
    changes: list[ChangedValue]
    instances: list[RevisionInstance]


class ServerRestart(TypedDict):
    """A replica that must restart its server: ``now``, or ``after_primary`` has lowered a limit, or both."""

    replica: str
    primary: str
    primary_group: str
    now: bool
    after_primary: bool


class Comparison(TypedDict):
    """What a deployment would do. ``groups`` is empty if there is nothing to do."""

    groups: list[Encoded[GroupPlan]]
    values: list[ChangedValue]
    notes: list[str]
    hooks: NotRequired[list[Encoded[Hook]]]
    backed_up: NotRequired[list[str]]
    """The groups whose programs stop for a backup before the release runs."""
    untested: NotRequired[list[str]]
    """The groups in which nothing would run the new values."""
    risks: NotRequired[list[str]]
    risk_details: NotRequired[list[Encoded[Risk]]]
    warnings: NotRequired[list[str]]


class Preflight(TypedDict):
    """``checked`` has the nodes that answered. ``problems`` and ``unchecked`` are sentences."""

    checked: list[str]
    problems: list[str]
    unchecked: list[str]


class CheckResults(TypedDict):
    """``failures`` has the reason for each group that did not pass. ``pending`` has those that are being checked."""

    failures: dict[str, str]
    pending: list[str]
