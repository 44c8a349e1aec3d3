"""The API object Group. Resource groups."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.api.requests import ApiObject
from clussvc.api.support.arguments import Assigned
from clussvc.api.support.risks import DISCLOSURE, HARMLESS, OUTAGE
from clussvc.api.support.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.health import GroupDependencies, GroupLocation, GroupReport
    from clussvc.api.results.objects import GroupRow, Placement, PropertyRow, RebalancePlan, RestartStepRow
    from clussvc.api.results.operations import OperationRow

OBJECT: Final = ApiObject("Group")


@OBJECT.query()
def status(name: str | None = None, node: str | None = None) -> list[GroupRow]:
    """Return one group or all, limited to those that ``node`` owns if it is given. Instances are nested."""


@OBJECT.query()
def health(name: str) -> GroupReport:
    """Return the group's desired state, observed state and health, with its ``resources`` and ``problems``."""


@OBJECT.query()
def instance(name: str, node: str) -> str:
    """Return the name of a parallel group's instance on the node."""


@OBJECT.query()
def properties(name: str | None = None) -> list[PropertyRow]:
    """Return the common properties of one group or of all."""


@OBJECT.query()
def private(name: str | None = None) -> list[PropertyRow]:
    """Return the private properties of one group or of all."""


@OBJECT.query()
def owners(name: str) -> list[str]:
    """Return the preferred owners, most preferred first."""


@OBJECT.query()
def explain(name: str) -> Placement:
    """Explain why the group is on its node, and which other nodes could run it."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def create(name: str, on: str | None = None) -> None:
    """Create an empty group."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def delete(name: str) -> None:
    """Delete an empty group."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def rename(name: str, new_name: str) -> None:
    """Rename the group."""


@OBJECT.change(Role.OPERATOR, risks=OUTAGE)
def move(name: str, to: str | None = None) -> None:
    """Move the group (switchover) to the node ``to``, or to the best available node."""


@OBJECT.change(Role.OPERATOR, risks=OUTAGE)
def online(name: str, to: str | None = None) -> None:
    """Bring all resources of the group online. For a parallel group, ``to`` selects one instance."""


@OBJECT.change(Role.OPERATOR, risks=OUTAGE)
def offline(name: str) -> None:
    """Take all resources of the group offline."""


@OBJECT.change(Role.OPERATOR, risks=OUTAGE)
def restart(name: str) -> None:
    """Stop the group's resources and start them again on the same node."""


@OBJECT.query()
def restart_steps(name: str, failover: bool = False) -> list[RestartStepRow]:
    """Return the running instances of a parallel group in the order of a rolling restart. For a failover group the
    result is empty, or with ``failover`` the group itself.
    """


@OBJECT.query()
def restart_steps_of(names: list[str], failover: bool = False) -> list[list[RestartStepRow]]:
    """Return the result of :meth:`restart_steps` for each of these groups."""


@OBJECT.change(Role.OPERATOR, risks=OUTAGE)
def clear_failures(name: str) -> None:
    """Reset the fail counts, and retry resources that exceeded their limits."""


@OBJECT.query()
def dependencies(name: str) -> GroupDependencies:
    """Return the group's direct ``providers`` and ``dependents``, each with its state and the ``kind``."""


@OBJECT.query()
def firm_dependents(names: list[str]) -> list[GroupLocation]:
    """Return the groups and instances that cannot run without one of these groups, directly or indirectly."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE)
def add_dependency(name: str, provider: str, local: bool = False, soft: bool = False) -> None:
    """Make the group depend on another group."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE)
def remove_dependency(name: str, provider: str) -> None:
    """Remove the group's dependencies of all kinds on another group."""


@OBJECT.query()
def rebalance_plan() -> RebalancePlan:
    """Return the ``moves`` that would improve the placement, each with ``group``, ``source``, ``target`` and
    ``because``. ``more`` counts those that do not fit into one change.
    """


@OBJECT.change(Role.OPERATOR, risks=OUTAGE)
def rebalance(targets: dict[str, str]) -> None:
    """Make the moves of :meth:`rebalance_plan`. ``targets`` has the target node by group. Refused with
    ``plan-changed`` if that is no longer the plan.
    """


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def set_owners(name: str, nodes: list[str]) -> None:
    """Set the preferred owners."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE + DISCLOSURE)
def set_properties(
    name: str,
    assigned: list[Assigned],
    reset: list[str],
    expected: list[Assigned] | None = None,
    expected_default: list[str] | None = None,
) -> None:
    """Set common properties. Refused with ``property-changed`` if the ``expected`` values do not match."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def set_private(
    name: str,
    assigned: list[Assigned],
    reset: list[str],
    expected: list[Assigned] | None = None,
    expected_absent: list[str] | None = None,
) -> None:
    """Set private properties. Refused with ``property-changed`` if the ``expected`` values do not match."""


@OBJECT.operation(Role.OPERATOR, "rolling_restart", risks=OUTAGE)
def rolling_restart(name: str, step_limit_s: float | None = 300) -> OperationRow:
    """Restart the instances of a parallel group one at a time, or any other group at once. The operation fails if one
    of its waits takes longer than ``step_limit_s``.
    """


@OBJECT.operation(Role.ADMINISTRATOR, "deletion", risks=OUTAGE)
def delete_with_resources(name: str) -> OperationRow:
    """Delete the group's resources, and then the group, once the instances of a parallel group have stopped."""
