"""The API object Patch. Updates and reboots the nodes, one at a time."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.api.requests import NAMED_BY_HANDLER, ApiObject
from clussvc.api.support.risks import HARMLESS, NODE_OUTAGE, OUTAGE
from clussvc.api.support.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.operations import OperationRow
    from clussvc.api.results.patching import (
        PatchContinuation,
        PatchDifference,
        PatchFailure,
        PatchJob,
        PatchNodeState,
        PatchObstacle,
        PatchOutlook,
        PatchReadiness,
        PatchReport,
        PatchStatus,
    )

OBJECT: Final = ApiObject("Patch")


@OBJECT.operation(Role.OPERATOR, NAMED_BY_HANDLER, risks=NODE_OUTAGE, accepted_by=Role.ADMINISTRATOR)
def run(nodes: list[str] | None = None, continues: int | None = None) -> OperationRow:
    """Patch these nodes, or all, with the stored settings.

    ``continues`` is the number of a cancelled or failed run. Only the nodes that it has not finished are patched.
    """


@OBJECT.operation(Role.ADMINISTRATOR, NAMED_BY_HANDLER, risks=NODE_OUTAGE)
def run_with(
    settings: dict[str, str], nodes: list[str] | None = None, force: bool = False, continues: int | None = None
) -> OperationRow:
    """Like ``run``, but override settings such as ``PatchCommand``. ``force`` accepts the outages of the preview.

    A continued run keeps its own overrides, except those that are given here.
    """


@OBJECT.operation(Role.ADMINISTRATOR, NAMED_BY_HANDLER, risks=HARMLESS)
def run_scheduled(start_ms: int, end_ms: int, missed: str = "") -> OperationRow:
    """Patch all nodes in the window that is due, or record why it was ``missed``. The coordinator sends this."""


@OBJECT.query()
def status() -> PatchStatus:
    """Return the settings, the next window and the report of the latest run."""


@OBJECT.query()
def report(number: int | None = None) -> PatchReport:
    """Return the report of the run with that operation number, or of the latest run."""


@OBJECT.query()
def continuation(number: int | None = None) -> PatchContinuation:
    """Return what is left of the run with that operation number, or of the latest run that has left nodes unpatched."""


@OBJECT.query()
def outlook(settings: dict[str, str], nodes: list[str] | None = None, details: bool = False) -> PatchOutlook:
    """Return the order of the nodes, and what keeps each from being patched. ``details`` adds moves and updates."""


@OBJECT.query()
def obstacles(name: str, reboots: bool = True) -> list[PatchObstacle]:
    """Return why the cluster cannot spare the node now."""


@OBJECT.query()
def node_state(name: str, groups: list[str] | None = None) -> PatchNodeState:
    """Return what runs on the node, and whether it and these groups have recovered."""


@OBJECT.query()
def readiness(name: str) -> PatchReadiness:
    """Run the node's preflight checks for all resources that it may own."""


@OBJECT.query()
def differences(nodes: list[str], planned: bool = False) -> list[PatchDifference]:
    """Return where these nodes' package versions differ from any node's, or will by the run's ``planned`` updates."""


@OBJECT.query()
def failures(since_ms: int = 0) -> list[PatchFailure]:
    """Return the failures after that time: the latest of each resource on each node."""


@OBJECT.query()
def failbacks(name: str, groups: list[str] | None = None, wait_s: int = 0) -> list[str]:
    """Return the groups that will fail back to the node within ``wait_s``, and those of ``groups`` that are moving."""


@OBJECT.change(Role.OPERATOR, risks=OUTAGE)
def hand_over(name: str, later: list[str]) -> None:
    """Steps of a run only: pause the node, move its failover groups, and drain its load-balancing hosts."""


@OBJECT.change(Role.OPERATOR, risks=OUTAGE)
def stop_rest(name: str, later: list[str], groups: list[str]) -> None:
    """Steps of a run only: stop the node's instances and these failover groups until they are brought back."""


@OBJECT.change(Role.OPERATOR, risks=HARMLESS)
def bring_back(name: str, hosts: bool) -> None:
    """Steps of a run only: let the stopped groups return to the paused node, with ``hosts`` also for load balancing."""


@OBJECT.query(Role.OPERATOR, nature="action", risks=HARMLESS)
def job(name: str, action: str) -> PatchJob:
    """Steps of a run only: start a job on the node unless it has been started, and return its state."""
