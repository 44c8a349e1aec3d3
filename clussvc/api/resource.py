"""The API object Resource. Resources."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.api.requests import ApiObject, Plain
from clussvc.api.support.arguments import Assigned
from clussvc.api.support.risks import ANY_RISK, DATA_LOSS, DISCLOSURE, HARMLESS, LESS_PROTECTION, OUTAGE
from clussvc.api.support.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.history import ResourceLogPage
    from clussvc.api.results.objects import CheckpointRow, MetricRow, PropertyRow, ResourceRow
    from clussvc.api.results.operations import OperationRow

OBJECT: Final = ApiObject("Resource")


@OBJECT.query()
def status(name: str | None = None, node: str | None = None) -> list[ResourceRow]:
    """Return one resource or all, limited to those that ``node`` runs if it is given. The instances of a resource
    in a parallel group are nested in it.
    """


@OBJECT.query()
def instance(name: str, node: str) -> str:
    """Return the name of the resource's instance on the node, for a resource of a parallel group."""


@OBJECT.query()
def properties(name: str | None = None) -> list[PropertyRow]:
    """Return the common properties of one resource or of all."""


@OBJECT.query()
def private(name: str | None = None) -> list[PropertyRow]:
    """Return the private properties of one resource or of all."""


@OBJECT.query()
def dependencies(name: str) -> list[ResourceRow]:
    """Return the resource's direct dependencies."""


@OBJECT.query()
def dependents(name: str) -> list[ResourceRow]:
    """Return the resources that depend directly on the resource."""


@OBJECT.query()
def owners(name: str) -> list[str]:
    """Return the possible owners."""


@OBJECT.query(Role.OPERATOR)
def logs(
    name: str,
    node: str | None = None,
    since_ms: int = 0,
    lines: int | None = None,
    cursor: str = "",
    group: bool = False,
    until_ms: int = 0,
    text: str = "",
) -> ResourceLogPage:
    """Return redacted log ``lines`` of a resource from all nodes, oldest first, and why nodes are ``missing``.

    The name is that of a group if ``group`` is set or no resource has it. ``since_ms`` and ``lines`` (the last so many)
    select where to begin. Pass the ``cursor`` to continue, at once if there are ``more``; ``lines`` then applies to
    each node.

    The nodes return only the lines up to ``until_ms`` that contain every word of ``text``, in any case. Repeat both
    with the cursor. The pages of a long search may be empty, and may begin before the last ``lines``.
    """


@OBJECT.change(Role.ADMINISTRATOR, risks=ANY_RISK)
def create(
    name: str,
    type: str,
    group: str,
    separate_monitor: bool = False,
    common: list[Assigned] | None = None,
    private: list[Assigned] | None = None,
) -> None:
    """Create a resource, which starts offline."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE)
def delete(name: str) -> None:
    """Delete the resource."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def rename(name: str, new_name: str) -> None:
    """Rename the resource."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE)
def move(name: str, group: str, follow_paths: bool = True) -> None:
    """Move the resource to another group, with all that is connected to it by dependencies.

    Without ``follow_paths``, the dependencies that paths imply do not count.
    """


@OBJECT.change(Role.OPERATOR, risks=OUTAGE)
def online(name: str) -> None:
    """Bring the resource and its dependencies online."""


@OBJECT.change(Role.OPERATOR, risks=OUTAGE)
def offline(name: str) -> None:
    """Take the resource and its dependents offline."""


@OBJECT.change(Role.OPERATOR, risks=OUTAGE)
def restart(name: str) -> None:
    """Stop the resource and its dependents, and start them again on the same node."""


@OBJECT.change(Role.OPERATOR, risks=HARMLESS)
def reload(name: str) -> None:
    """Write the configuration files of a running program and send its ReloadSignal, on all its instances."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE)
def enable(name: str) -> None:
    """Allow a disabled resource to start again. It stays offline until then."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE)
def disable(name: str) -> None:
    """Stop the resource and its dependents, and skip them when the group starts."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE)
def fail(name: str) -> None:
    """Mark the resource as failed."""


@OBJECT.change(Role.ADMINISTRATOR, risks=DATA_LOSS)
def force_leader(name: str, node: str) -> None:
    """Force the promotion of the replica on a node, although it may lack commits."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE)
def add_dependency(name: str, provider: str) -> None:
    """Make the resource depend on ``provider``."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE)
def set_alternatives(name: str, expression: str) -> None:
    """Set which dependencies suffice, as in ``[A] or [B]``. Without an "or", all are required."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE)
def remove_dependency(name: str, provider: str) -> None:
    """Remove the dependency on ``provider``."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE)
def add_owner(name: str, node: str) -> None:
    """Add a possible owner."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE + LESS_PROTECTION)
def set_all_owners(name: str, listed: bool = False) -> None:
    """Make all nodes possible owners, including future ones unless ``listed`` is set."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE + LESS_PROTECTION)
def remove_owner(name: str, node: str) -> None:
    """Remove a possible owner."""


@OBJECT.query()
def checkpoints(name: str, secret: bool = False) -> list[CheckpointRow]:
    """Return the checkpointed files and directories, or with ``secret`` the encrypted ones."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE)
def add_checkpoints(name: str, paths: list[str], secret: bool = False) -> None:
    """Add checkpoints: files and directories that follow the resource. ``secret`` ones are encrypted."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def remove_checkpoints(name: str, paths: list[str], secret: bool = False) -> None:
    """Remove checkpoints. The files on the nodes are kept."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE + DISCLOSURE)
def set_properties(name: str, assigned: list[Assigned], reset: list[str]) -> None:
    """Set common properties."""


@OBJECT.change(Role.ADMINISTRATOR, risks=ANY_RISK)
def set_private(
    name: str,
    assigned: list[Assigned],
    reset: list[str],
    expected: list[Assigned] | None = None,
    expected_absent: list[str] | None = None,
) -> None:
    """Set private properties. Refused with ``property-changed`` if the ``expected`` values do not match. An online
    resource may reload them; otherwise they take effect at its next start.
    """


@OBJECT.operation(Role.OPERATOR, "rolling_restart", risks=OUTAGE)
def rolling_restart(name: str, step_limit_s: float | None = 300) -> OperationRow:
    """Like ``Group.rolling_restart``, for one resource and its dependents."""


@OBJECT.query()
def metrics(name: str) -> list[MetricRow]:
    """Return the samples that the resource, or each of its instances, has published."""


@OBJECT.query(Role.ADMINISTRATOR, nature="action", risks=DATA_LOSS)
def start_job(name: str, node: str, job_id: str, job: str, arguments: str = "{}") -> Plain:
    """Start a job of the resource's plug-in on a node, once for each ``job_id``. ``arguments`` is a JSON object."""


@OBJECT.query(Role.ADMINISTRATOR, nature="action", risks=HARMLESS)
def job(node: str, job_id: str, stop: bool = False) -> Plain:
    """Return the ``progress`` of a running job, its ``result``, or its ``error`` and ``code``. ``stop`` kills it."""
