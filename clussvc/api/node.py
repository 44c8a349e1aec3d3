"""The API object Node. Cluster nodes."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.api.requests import ApiObject
from clussvc.api.support.arguments import Assigned
from clussvc.api.support.risks import DISCLOSURE, HARMLESS, LESS_PROTECTION, NODE_OUTAGE, OUTAGE
from clussvc.api.support.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.health import CapacityRow
    from clussvc.api.results.objects import DrainPlan, NodeAttribute, NodeRow, NodeSamples, PropertyRow, StuckGroup
    from clussvc.api.results.operations import OperationRow

OBJECT: Final = ApiObject("Node")


@OBJECT.query()
def status(name: str | None = None) -> list[NodeRow]:
    """Return one node or all, ordered by id."""


@OBJECT.query()
def local() -> NodeRow:
    """Return the node that answers the call."""


@OBJECT.query()
def capacity(name: str | None = None) -> list[CapacityRow]:
    """Return the ``name``, ``limit``, ``used`` and ``free`` amount of each limit of the node, or of this one."""


@OBJECT.query()
def samples(name: str | None = None) -> list[NodeSamples]:
    """Return the last hour of measurements of one node or of all, or in ``silent`` why a node did not answer.

    ``usage_percent``, ``round_trip_ms`` and ``lag_bytes`` each map a series to its values at the times ``at_ms``.
    """


@OBJECT.query()
def properties(name: str | None = None) -> list[PropertyRow]:
    """Return the common properties of one node or of all."""


@OBJECT.query()
def private(name: str | None = None) -> list[PropertyRow]:
    """Return the private properties of one node or of all."""


@OBJECT.change(Role.ADMINISTRATOR, risks=NODE_OUTAGE + DISCLOSURE)
def set_properties(name: str, assigned: list[Assigned], reset: list[str]) -> None:
    """Set common properties."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def set_private(name: str, assigned: list[Assigned], reset: list[str]) -> None:
    """Set private properties."""


@OBJECT.query()
def attributes(name: str | None = None) -> list[NodeAttribute]:
    """Return the attributes of one node or of all, each with ``node``, ``name``, ``value`` and ``lifetime``."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE)
def set_attributes(name: str, values: dict[str, str | None], transient: bool = False) -> None:
    """Set node attributes; None deletes one. Transient attributes last until the node goes down."""


@OBJECT.change(Role.OPERATOR, risks=HARMLESS)
def pause(name: str | None = None) -> None:
    """Cordon the node: it keeps its groups and accepts no others."""


@OBJECT.change(Role.OPERATOR, risks=OUTAGE)
def drain(name: str | None = None) -> None:
    """Cordon the node and move its groups to other nodes where possible."""


@OBJECT.query()
def stuck(name: str | None = None) -> list[StuckGroup]:
    """Return the node's groups that no other node can take, each with the reason."""


@OBJECT.query()
def drain_plan(name: str | None = None) -> DrainPlan:
    """Ask the other nodes whether they are ready for the node's groups. Return the nodes to ``avoid`` for each
    group, the groups that would ``stay``, the wanted ones among the ``moves`` of this drain and of an earlier
    one that has not been ended, and the ``unchecked`` nodes.
    """


@OBJECT.change(Role.OPERATOR, risks=OUTAGE)
def drain_avoiding(name: str, avoid: dict[str, list[str]]) -> None:
    """Like ``drain``, but keep groups off the nodes in ``avoid``. A group without another target stays."""


@OBJECT.change(Role.ADMINISTRATOR, risks=NODE_OUTAGE)
def stop_avoiding(name: str, avoid: dict[str, list[str]]) -> None:
    """Like ``stop``, but a group goes to a node in ``avoid`` only if it has no other target."""


@OBJECT.query()
def best_target(group: str) -> str:
    """Ask the other nodes whether they are ready for the group. Return the best one, or an empty string if all
    are equally ready.
    """


@OBJECT.change(Role.OPERATOR, risks=OUTAGE)
def resume(name: str | None = None) -> None:
    """Resume a paused node. Groups that a drain moved away return."""


@OBJECT.change(Role.ADMINISTRATOR, risks=NODE_OUTAGE)
def stop(name: str | None = None) -> None:
    """Move the node's groups away, then stop its service."""


@OBJECT.change(Role.ADMINISTRATOR, risks=NODE_OUTAGE)
def confirm_down(name: str) -> None:
    """Declare the node down. The caller must have made sure that the machine is off."""


@OBJECT.change(Role.ADMINISTRATOR, risks=NODE_OUTAGE)
def fence(name: str) -> None:
    """Fence the node now, by running its fence devices from this node."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def clear_quarantine(name: str) -> None:
    """End the quarantine of a node that was lost too often."""


@OBJECT.change(Role.OPERATOR, risks=HARMLESS)
def clear_failures(name: str) -> None:
    """Forget the node's recent stalls, lease losses and crashes, also of monitors, and those that all nodes shared."""


@OBJECT.change(Role.ADMINISTRATOR, risks=NODE_OUTAGE + LESS_PROTECTION)
def evict(name: str) -> None:
    """Evict a node that is down. The coordinator removes its vote first."""


@OBJECT.change(Role.ADMINISTRATOR, risks=NODE_OUTAGE + LESS_PROTECTION)
def replace(name: str) -> None:
    """Evict a node that is down, but keep its settings for the next machine that joins under its name."""


@OBJECT.operation(Role.ADMINISTRATOR, "service_restart", risks=HARMLESS)
def restart_service(name: str) -> OperationRow:
    """Restart the node's service in place, while its resources keep running. Leases are longer while that lasts."""
