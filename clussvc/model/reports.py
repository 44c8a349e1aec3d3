"""Refusals and findings as values: the problem, the object and the remedy.

A :class:`Report` has a stable ``code`` for programs, the ``status`` that cluster.exe would return (the published Win32
cluster errors 5001-5910), and a message.

Do not reword a message that ``apply`` can return: it is stored in the replicated configuration. Change what users see
in :mod:`clussvc.model.wording` instead.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum, unique

from clussvc.model.witness import WitnessTie


@unique
class Severity(Enum):
    """The severity of a report or event."""

    INFORMATION = "information"
    WARNING = "warning"
    ERROR = "error"


@dataclass(frozen=True, slots=True, kw_only=True)
class Report:
    """A refusal or finding. ``force_code`` names the override that would turn a refusal into a warning, if there is
    one.
    """

    code: str
    status: int
    message: str
    severity: Severity = Severity.ERROR
    force_code: str | None = None


def node_not_found(name: str, known: Iterable[str]) -> Report:
    """No member has that name."""
    return Report(
        code="node-not-found",
        status=5042,
        message=f"Node {name!r} is not a member of this cluster; its nodes are: {_listed(known)}.",
    )


def group_not_found(name: str) -> Report:
    """No group has that name."""
    return Report(
        code="group-not-found", status=5013, message=f"There is no group {name!r}; 'cluster group' lists them."
    )


def resource_not_found(name: str) -> Report:
    """No resource has that name."""
    return Report(
        code="resource-not-found", status=5007, message=f"There is no resource {name!r}; 'cluster res' lists them."
    )


def type_not_found(name: str, known: Iterable[str], *, installed: bool = False) -> Report:
    """The cluster has no resource type of that name. ``installed`` means that the type is installed on the queried node
    but not registered.
    """
    message = f"There is no resource type {name!r}; the types are: {_listed(known)}."
    if installed:
        message = (
            f"The resource type {name!r} is installed on this node but not registered in the cluster. Register it "
            f"with 'cluster restype \"{name}\" /create'."
        )
    return Report(code="type-not-found", status=5078, message=message)


def type_refused(name: str, reason: str) -> Report:
    """The declaration of a resource type cannot be registered."""
    return Report(
        code="type-refused",
        status=87,
        message=f"The resource type {name!r} cannot be registered: {reason}. Nothing was changed.",
    )


def type_in_use(name: str, resources: Iterable[str]) -> Report:
    """Resources of that type exist."""
    return Report(
        code="type-in-use",
        status=5023,
        message=f"The resource type {name!r} is used by {_listed(resources)}; delete these resources first.",
    )


def type_is_built_in(name: str) -> Report:
    """A built-in type cannot be deleted."""
    return Report(
        code="type-fixed",
        status=5023,
        message=f"The resource type {name!r} comes with clussvc and cannot be deleted; unused, it does no harm.",
    )


def type_missing(group: str, node: str, resource: str, type_name: str) -> Report:
    """A resource type that the group needs is not installed on the node."""
    return Report(
        code="type-missing",
        status=5071,
        message=f"Group {group!r} cannot run on {node}: the type {type_name} of resource {resource!r} is not installed"
        " there. Install the package that brings it, and restart the cluster service of that node.",
    )


def claimed_twice(resource: str, kind: str, item: str, other: str, *, shared: bool = False) -> Report:
    """An address, disk, name or port is already in use. ``shared`` means that one of the two resources uses the item on
    several nodes at once.
    """
    reason = f" What several nodes have at once can be no other's {kind}." if shared else ""
    return Report(
        code=f"{kind}-in-use",
        status=5057,
        message=f"Resource {resource!r} cannot have the {kind} {item}: it belongs to {other}.{reason} Choose"
        f" another {kind} for one of them. Nothing was changed.",
    )


def object_exists(kind: str, name: str) -> Report:
    """An object of that kind already has the name."""
    return Report(
        code="object-exists", status=5010, message=f"A {kind} named {name!r} already exists; choose another name."
    )


def bad_name(kind: str, name: str, reason: str) -> Report:
    """The name cannot be used."""
    return Report(code="bad-name", status=87, message=f"{name!r} cannot name a {kind}: {reason}.")


def bad_property(owner: str, name: str, reason: str) -> Report:
    """A property value is invalid."""
    return Report(code="bad-property", status=87, message=f"Property {name} of {owner}: {reason}. Nothing was changed.")


def unknown_property(owner: str, name: str, known: Iterable[str]) -> Report:
    """A common property of that name does not exist."""
    return Report(
        code="unknown-property",
        status=87,
        message=f"{owner} has no common property {name!r}; it has: {_listed(known)}. Other names go to /priv.",
    )


def read_only_property(owner: str, name: str) -> Report:
    """The property is read-only."""
    remedy = _REMEDIES.get(name, "It is shown for information only.")
    return Report(code="read-only-property", status=5089, message=f"Property {name} of {owner} cannot be set. {remedy}")


_REMEDIES = {
    "Name": "Use /rename:NEW-NAME instead.",
    "Type": "Create a resource of the other type and delete this one.",
    "SeparateMonitor": "It is chosen with /separate when the resource is created.",
}
"""The remedy for each read-only property."""


def not_configured(resource: str, problems: str) -> Report:
    """A resource cannot be brought online because its private properties are incomplete."""
    return Report(
        code="bad-property",
        status=87,
        message=f"Resource {resource!r} cannot be brought online: {problems}. Set it with"
        f" 'cluster res \"{resource}\" /priv NAME=VALUE'. Nothing was changed.",
    )


def group_not_empty(name: str, resources: Iterable[str]) -> Report:
    """A group that has resources cannot be deleted."""
    return Report(
        code="group-not-empty",
        status=5023,
        message=f"Group {name!r} still holds {_listed(resources)}; delete or move these resources first.",
    )


def dependency_cycle(path: Iterable[str]) -> Report:
    """The dependency would create a cycle."""
    return Report(
        code="dependency-cycle",
        status=5069,
        message=f"This dependency would close a circle: {' -> '.join(path)}. Remove one of these dependencies first.",
    )


def dependency_other_group(resource: str, provider: str, group: str) -> Report:
    """The two resources are in different groups."""
    return Report(
        code="dependency-other-group",
        status=5069,
        message=f"{resource!r} cannot depend on {provider!r}, which is in group {group!r}; move one of them"
        " (cluster res NAME /moveto:GROUP), since a dependency holds within one group only.",
    )


def dependency_exists(resource: str, provider: str) -> Report:
    """The dependency already exists."""
    return Report(code="dependency-exists", status=5003, message=f"{resource!r} already depends on {provider!r}.")


def dependency_not_found(resource: str, provider: str) -> Report:
    """The dependency does not exist."""
    return Report(
        code="dependency-not-found",
        status=5002,
        message=f"{resource!r} does not depend on {provider!r}; 'cluster res NAME /listdep' lists what it depends on.",
    )


def dependents_exist(resource: str, dependents: Iterable[str]) -> Report:
    """Other resources depend on the resource."""
    return Report(
        code="dependents-exist",
        status=5001,
        message=f"{_listed(dependents)} depend(s) on {resource!r}; remove the dependency or delete them first.",
    )


def missing_dependency(resource: str, type_name: str, wanted: str) -> Report:
    """A dependency that the type requires is missing."""
    return Report(
        code="missing-dependency",
        status=5002,
        message=f"{resource!r} is a {type_name} and needs a dependency on a resource of type {wanted};"
        " add it with /adddep.",
    )


def not_possible_owner(group: str, node: str, resource: str, possible: Iterable[str]) -> Report:
    """The node may not run one of the group's resources."""
    return Report(
        code="not-possible-owner",
        status=5071,
        message=f"Group {group!r} cannot run on {node}: resource {resource!r} may only run on {_listed(possible)};"
        f" 'cluster res \"{resource}\" /addowner:{node}' would allow it.",
    )


def node_is_down(node: str, because: str = "") -> Report:
    """The node is down."""
    reason = f" ({because})" if because else ""
    return Report(
        code="node-down",
        status=5050,
        message=f"Node {node} is down{reason}; start its cluster service ('cluster node {node} /start')"
        " or choose another.",
    )


def node_is_unhealthy(node: str, because: str) -> Report:
    """The node is up but unhealthy, so it cannot run groups."""
    message = f"Node {node} is unhealthy and cannot take groups: {because}. Fix that or choose another node."
    return Report(code="node-unfit", status=5050, message=message)


def node_is_paused(node: str) -> Report:
    """The node is paused and accepts no groups."""
    return Report(
        code="node-paused",
        status=5070,
        message=f"Node {node} is paused and takes no groups; 'cluster node {node} /resume' ends the pause.",
    )


def node_not_paused(node: str) -> Report:
    """A node that is not paused cannot be resumed."""
    return Report(code="node-not-paused", status=5058, message=f"Node {node} is not paused.")


def node_in_quarantine(node: str) -> Report:
    """The node is quarantined because it failed too often."""
    return Report(
        code="node-quarantined",
        status=5050,
        message=f"Node {node} is in quarantine since it was lost too often; 'cluster node {node} /clearquarantine'"
        " ends it.",
    )


def node_not_quarantined(node: str) -> Report:
    """The node is not quarantined."""
    return Report(code="node-not-quarantined", status=5058, message=f"Node {node} is not in quarantine.")


def fence_device_not_found(name: str) -> Report:
    """No fence device has that name."""
    return Report(
        code="fence-device-not-found",
        status=5007,
        message=f"There is no fence device {name!r}; 'cluster fence' lists them.",
    )


def network_not_found(name: str) -> Report:
    """No network has that name."""
    return Report(
        code="network-not-found", status=5045, message=f"There is no network {name!r}; 'cluster network' lists them."
    )


def no_fence_device(node: str) -> Report:
    """The node has no fencing configured."""
    return Report(
        code="no-fence-device",
        status=5007,
        message=f"Node {node} has no fence device. Create one with 'cluster fence NAME /create /node:{node} "
        f"/agent:AGENT', or power the node off and confirm that with 'cluster node {node} /confirmdown'.",
    )


def node_is_up(node: str, wanted: str) -> Report:
    """The operation requires the node to be down."""
    return Report(
        code="node-up",
        status=5056,
        message=f"Node {node} is up, so {wanted}; stop it first ('cluster node {node} /stop').",
    )


def last_node(node: str) -> Report:
    """The last voting node cannot be removed."""
    return Report(
        code="last-node",
        status=5009,
        message=f"Node {node} is the last voting node; taking it away would leave no cluster. To end the cluster, stop"
        " its service there and give 'cluster node /forcecleanup'.",
    )


def vote_needed(node: str, down: Iterable[str]) -> Report:
    """Without this node's vote, the up nodes would not be a majority."""
    return Report(
        code="vote-needed",
        status=5009,
        message=f"Node {node} cannot be evicted now: its vote is needed, since without it the nodes that are up would"
        f" be no majority of the voters. Start {_listed(down)} first, or bring {node} back.",
    )


def voters_changed() -> Report:
    """The proposal was based on a different set of voters."""
    return Report(code="voters-changed", status=5083, message="The set of voters changed meanwhile; try again.")


def stale(what: str) -> Report:
    """The precondition of an update no longer holds because another update came first. Never shown for commands."""
    return Report(code="stale", status=5023, message=f"Nothing was done: {what}.")


def no_quorum(node: str, detail: str, tie: WitnessTie | None = None) -> Report:
    """This node has no quorum and cannot change anything."""
    if tie is not None:
        message = f"Node {node} has no quorum ({tie.cause}). {tie.remedy} Nothing was changed."
        return Report(code="no-quorum", status=5050, message=message)
    return Report(
        code="no-quorum",
        status=5050,
        message=f"Node {node} has no quorum ({detail}). Use a node of the majority or start the missing nodes; if the "
        "service has just started, try again in a moment. If the other nodes or the quorum disk are "
        "permanently lost, stop the service on all nodes and start this one with 'clussvc run "
        f"/forcequorum:{node}'. Nothing was changed.",
    )


def tie_not_broken(node: str, detail: str) -> Report:
    """One of two nodes has lost the other, and cannot change anything until it has fenced it."""
    return Report(code="no-quorum", status=5050, message=f"Node {node} has no quorum: {detail}. Nothing was changed.")


def outcome_unknown(detail: str) -> Report:
    """It is unknown whether the change took effect."""
    return Report(
        code="outcome-unknown",
        status=1460,
        message=f"It is unknown whether the change took effect ({detail}). Check before you repeat it.",
    )


def needs_level(wanted: int, present: int) -> Report:
    """The change needs a higher functional level, because nodes of the previous release could not read it."""
    return Report(
        code="level-too-low",
        status=1306,
        message=f"This needs functional level {wanted}, but the cluster is at level {present}. Upgrade every node to "
        "this release, then run 'cluster /upgrade'.",
    )


def cannot_raise_level(reason: str) -> Report:
    """The functional level cannot be raised now."""
    return Report(code="level-stays", status=1306, message=f"The functional level cannot be raised: {reason}.")


def group_is_moving(group: str, to: str) -> Report:
    """The group is already moving."""
    return Report(
        code="group-moving",
        status=5908,
        message=f"Group {group!r} is already moving{to}; wait for the end of that move.",
    )


def not_online(resource: str, state: str) -> Report:
    """The operation requires the resource to be online."""
    return Report(
        code="resource-not-online",
        status=5004,
        message=f"Resource {resource!r} is {state}, not Online; bring it online first.",
    )


def dependency_not_online(resource: str) -> Report:
    """A running resource would depend on one that is not online."""
    return Report(
        code="resource-online",
        status=5019,
        message=f"Resource {resource!r} is online; take it offline before giving it a dependency that is not online.",
    )


def token_refused(reason: str) -> Report:
    """A join token was not accepted."""
    return Report(
        code="token-refused",
        status=5,
        message=f"The join token was refused: {reason}. Make a new one with 'cluster /addnodes:NAME' on a member.",
    )


def joins_refused(cluster: str) -> Report:
    """No node can join a cluster with a local quorum."""
    return Report(
        code="local-quorum",
        status=5039,
        message=f"Cluster {cluster} has a local quorum, which is one node's own, so no other node can join it; change"
        " the quorum on that node first: cluster /quorum:majority, or cluster /quorum:DEVICE for a shared disk.",
    )


def quorum_cannot_become(before: str, wanted: str, reason: str) -> Report:
    """The quorum cannot be changed in this way."""
    return Report(
        code="quorum-change-refused",
        status=5068,
        message=f"The {before} cannot become a {wanted} now: {reason}.",
    )


def witness_refused(reason: str) -> Report:
    """The file share cannot be the witness."""
    return Report(
        code="witness-refused",
        status=5069,
        message=f"This cannot be the witness: {reason}.",
    )


def limit_reached(what: str, limit: int) -> Report:
    """A documented limit was reached."""
    return Report(code="limit-reached", status=87, message=f"This cluster already has {limit} {what}, the maximum.")


def bad_argument(message: str) -> Report:
    """An argument of a command is invalid."""
    return Report(code="bad-argument", status=87, message=message)


def access_denied(who: str, needed: str) -> Report:
    """The caller's role does not permit the operation."""
    return Report(
        code="access-denied",
        status=5,
        message=f"{who} is not permitted to do this; it needs the role {needed}. Ask an administrator for a "
        "certificate with that role.",
    )


def _listed(names: Iterable[str]) -> str:
    shown = list(names)
    if len(shown) > 12:
        shown = [*shown[:12], f"and {len(shown) - 12} more"]
    return ", ".join(shown) if shown else "(none)"
