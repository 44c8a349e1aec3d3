"""The API object Nlb. Network load balancing (NLB) clusters."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.api.requests import ApiObject
from clussvc.api.support.risks import HARMLESS, OUTAGE
from clussvc.api.support.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.nlb import (
        FarmRow,
        NlbCluster,
        NlbConnections,
        NlbDecision,
        NlbDeletion,
        NlbDiagnosis,
        NlbDisplay,
        NlbHistory,
        NlbParameters,
        NlbPortStatus,
        NlbReload,
        NlbStatus,
        NlbVerdict,
    )
    from clussvc.api.results.operations import OperationRow

OBJECT: Final = ApiObject("Nlb")


@OBJECT.query()
def clusters(name: str | None = None) -> list[NlbCluster]:
    """Return the parameters, rules and hosts of one NLB cluster or of all."""


@OBJECT.query()
def judge(name: str, command: str, host: str, ports: str) -> list[NlbVerdict]:
    """Return the nlb.exe status code that a control command would give on each selected host."""


@OBJECT.change(Role.OPERATOR, risks=OUTAGE)
def control(name: str, command: str, host: str, ports: str) -> None:
    """Run a control command on the hosts whose state allows it. An empty ``host`` selects all hosts.

    Without quorum, only the host of the contacted node takes the command, and the log gets it later.
    """


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE)
def edit_rules(name: str, what: str, rule: str, bound_to: str = "", probe: str = "") -> None:
    """``add`` or ``remove`` a port rule, or ``set`` (replace) the rule with the same address, ports and protocol.

    ``bound_to`` names the resource that the rule follows and ``probe`` its health probe, if the rule text does not.
    """


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE)
def set_weight(name: str, node: str, ports: str, value: str) -> None:
    """Set a host's load weight in the selected rules, or its handling priority in single-host rules."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def add_host(name: str, node: str, priority: str = "", dip: str = "") -> None:
    """Add a node as a host. Without ``priority`` it gets the lowest free number."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE)
def remove_host(name: str, node: str) -> None:
    """Remove a host. The resource goes offline on that node."""


@OBJECT.query(Role.ADMINISTRATOR)
def deletion(name: str, whole_group: bool = False) -> NlbDeletion:
    """Return what ``delete`` would remove and leave, and the nodes that serve now."""


@OBJECT.change(Role.ADMINISTRATOR, risks=OUTAGE)
def delete(name: str, whole_group: bool = False) -> None:
    """Delete the NLB resource, or with ``whole_group`` all resources of its group. The group itself remains."""


@OBJECT.operation(Role.ADMINISTRATOR, "deletion", risks=OUTAGE)
def stop_and_delete(name: str, whole_group: bool = False) -> OperationRow:
    """Drain the hosts, make the change ``delete``, and then delete the group if that has left it empty."""


@OBJECT.query()
def status(name: str) -> NlbStatus:
    """Return the state and the NLB status code of every host, as the local host sees it."""


@OBJECT.query()
def health(name: str | None = None) -> list[FarmRow]:
    """Return the health of one NLB cluster or of all, with the state and counters that each host reports."""


@OBJECT.query()
def port_status(name: str, ports: str) -> NlbPortStatus:
    """Return the selected rules with their state on every host. Packets are counted on this node only."""


@OBJECT.query()
def params(name: str) -> NlbParameters:
    """Return the local host's parameters (under their nlb.exe names), rules and statistics."""


@OBJECT.query()
def display(name: str) -> NlbDisplay:
    """Return the local host's parameters, rules, events, addresses, packet counts and state."""


@OBJECT.query()
def reload(name: str) -> NlbReload:
    """Return whether the local host is using the current parameters."""


@OBJECT.query()
def connections(name: str) -> NlbConnections:
    """Return the connections that the local host tracks."""


@OBJECT.query()
def history(name: str) -> NlbHistory:
    """Return the local host's convergence history."""


@OBJECT.query()
def explain(name: str, protocol: str, client: str, server: str, flags: str = "") -> NlbDecision:
    """Return which host accepts a packet with these addresses, and why."""


@OBJECT.query()
def diagnose(name: str) -> NlbDiagnosis:
    """Return the problems in the configuration and those that the hosts report, each with a remedy."""


@OBJECT.query()
def host_list() -> list[str]:
    """Return the administration address (HOST:PORT) of every node."""
