"""The API object Deployment. Changes of groups that are rolled out, and reverted if they fail."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from clussvc.api.requests import NAMED_BY_HANDLER, ApiObject, Encoded
from clussvc.api.support.arguments import Assigned, Shown
from clussvc.api.support.deployments import GroupPlan, Source
from clussvc.api.support.risks import ANY_RISK, HARMLESS, OUTAGE
from clussvc.api.support.roles import Role
from clussvc.model.programs.hooks import CommandState

if TYPE_CHECKING:
    from clussvc.api.results.deployments import CheckResults, Comparison, Preflight, RevisionRow, ServerRestart
    from clussvc.api.results.operations import OperationRow

OBJECT: Final = ApiObject("Deployment")
EDITS_LEVEL: Final = 5
"""From this functional level on, every coordinator knows the arguments ``reset`` and ``based_on``."""


@OBJECT.operation(Role.ADMINISTRATOR, NAMED_BY_HANDLER, secret=("document",), risks=ANY_RISK)
def apply(
    document: dict[str, Any],
    min_healthy_s: float | None = None,
    ready_timeout_s: float | None = None,
    prune: bool = False,
) -> OperationRow:
    """Make the groups of a document match it, one instance at a time. Each must be ready within ``ready_timeout_s``,
    and stay healthy for ``min_healthy_s``, by default the group's MinHealthyTime. Otherwise everything is reverted.
    With ``prune``, the resources that these groups lack in the document are deleted.
    """


@OBJECT.operation(
    Role.ADMINISTRATOR,
    NAMED_BY_HANDLER,
    secret=("common", "private", "based_on"),
    risks=ANY_RISK,
)
def set_properties(
    name: str,
    common: list[Assigned] | None = None,
    private: list[Assigned] | None = None,
    min_healthy_s: float | None = None,
    ready_timeout_s: float | None = None,
    reset: list[str] | None = None,
    based_on: list[Shown] | None = None,
) -> OperationRow:
    """Like :meth:`apply`, for properties of one resource. The private ones in ``reset`` are removed. It fails with
    ``property-changed`` if one of its values in ``based_on`` has changed.
    """


@OBJECT.operation(Role.ADMINISTRATOR, NAMED_BY_HANDLER, risks=ANY_RISK)
def roll_back(
    name: str,
    revision: int | None = None,
    min_healthy_s: float | None = None,
    ready_timeout_s: float | None = None,
    restore_secrets: bool = False,
) -> OperationRow:
    """Like :meth:`apply`, for an earlier revision of a group. By default that is the previous one. Without
    ``restore_secrets``, changed secrets and certificates stay, and removed secrets do not return.
    """


@OBJECT.query()
def history(name: str) -> list[RevisionRow]:
    """Return the revisions of a group, oldest first, each with what it changed. Secrets are masked."""


@OBJECT.query(nature="action", risks=HARMLESS)
def compare(source: Source) -> Comparison:
    """Return what a deployment would change, and its plan for each group. For a lower role than administrator, a given
    secret always counts as changed.
    """


@OBJECT.query(nature="action", risks=HARMLESS)
def preflight(source: Source, groups: list[GroupPlan], node: str | None = None) -> Preflight:
    """Check on one possible owner or on all whether the resources could start with the new values. For a lower role
    than administrator, nothing is checked.
    """


@OBJECT.query(Role.OPERATOR, nature="action", risks=HARMLESS)
def check(names: list[str], ticket: str) -> CheckResults:
    """Run the checks of these groups or instances now. Repeat it with the same ``ticket`` while they are pending."""


@OBJECT.change(Role.ADMINISTRATOR, risks=ANY_RISK)
def stage(source: Source, groups: list[GroupPlan]) -> None:
    """Only for operations: store the new values, and pin those with which the instances run."""


@OBJECT.query(Role.ADMINISTRATOR)
def server_restarts(name: str) -> list[ServerRestart]:
    """Return the replicas of an instance that cannot reload the stored values in place of the pinned ones."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE)
def replace(name: str, start: list[str], stop: list[str]) -> None:
    """Only for operations: give an instance the stored values, and start and stop these resources in it."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE)
def complete(source: Source, groups: list[GroupPlan]) -> None:
    """Only for operations: make the changes that had to wait until all instances were replaced."""


@OBJECT.change(Role.OPERATOR, risks=OUTAGE)
def take_out(name: str, drain: bool = True) -> None:
    """Only for operations: keep a group or an instance from failing over, and drain its load-balancing hosts."""


@OBJECT.change(Role.OPERATOR, risks=HARMLESS)
def put_back(name: str) -> None:
    """Only for operations: start the hosts that were drained for an instance."""


@OBJECT.change(Role.OPERATOR, risks=OUTAGE)
def release(broken: list[str]) -> None:
    """Only for operations: revert each :meth:`take_out`. The hosts of the ``broken`` instances stay drained."""


@OBJECT.query(Role.ADMINISTRATOR, nature="action", risks=HARMLESS)
def start_hook(name: str, node: str, command_id: str, release: bool, reuse: bool) -> Encoded[CommandState]:
    """Only for operations: start the release step or the preparation of a resource, once for each ``command_id``."""


@OBJECT.query(Role.ADMINISTRATOR, nature="action", risks=HARMLESS)
def start_command(
    name: str, command: list[str], command_id: str, node: str | None = None, timeout_s: int | None = None
) -> Encoded[CommandState]:
    """Start a command with the settings of a resource, by default on an owner. A node starts it once for each
    ``command_id``, which is 8 to 64 hexadecimal digits. It is stopped unless :meth:`command_state` follows every 30 s.
    """


@OBJECT.query(Role.ADMINISTRATOR, nature="action", risks=HARMLESS)
def command_state(
    node: str, command_id: str, offset: int = 0, stop: bool = False, renew: bool = True
) -> Encoded[CommandState]:
    """Return the state of a command, and its output from ``offset``. ``renew`` keeps it running."""
