"""Refusals and findings as values: the problem, the object and the remedy.

A :class:`Report` has a stable ``code`` for programs, the ``status`` that cluster.exe would return (the published Win32
cluster errors 5001-5910), and a message.

Its message keeps its fields and suggested commands; see :mod:`clussvc.model.messages`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import Enum, unique
from typing import TYPE_CHECKING, Any, Final

from clussvc.model.aliases import type_substitute
from clussvc.model.messages import Flag, Listed, Message, Suggestion, fields_of, message_from_plain, message_to_plain
from clussvc.model.user_input.spelling import closest_name
from clussvc.model.win32 import Win32

if TYPE_CHECKING:
    from clussvc.model.voting.witness import WitnessTie


@unique
class Severity(Enum):
    """The severity of a report or event."""

    INFORMATION = "information"
    WARNING = "warning"
    ERROR = "error"


LEVELS: Final = ("information", "warning", "error")


def severities_from(level: str) -> tuple[str, ...]:
    """Return the severities that pass a filter for this level. An empty level lets all pass."""
    return LEVELS[LEVELS.index(level) :] if level else LEVELS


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

    @classmethod
    def of(cls, code: str, status: int, template: str, /, **fields: object) -> Report:
        """Return a refusal whose message is the template with these fields."""
        return cls(code=code, status=status, message=Message(template, **fields))

    @property
    def fields(self) -> dict[str, Any]:
        """The names, values and limits in the message, as JSON values."""
        return fields_of(self.message)

    def to_plain(self) -> dict[str, Any]:
        """Return the report as a client receives it."""
        return {
            "code": self.code,
            "status": self.status,
            **message_to_plain(self.message),
            "severity": self.severity.value,
            "force_code": self.force_code,
        }

    @classmethod
    def from_plain(cls, plain: Mapping[str, Any]) -> Report:
        """Invert :meth:`to_plain`."""
        return cls(
            code=str(plain["code"]),
            status=int(plain["status"]),
            message=message_from_plain(plain),
            severity=Severity(plain.get("severity", "error")),
            force_code=plain.get("force_code"),
        )


def node_not_found(name: str, known: Iterable[str]) -> Report:
    """No member has that name."""
    return Report.of(
        "node-not-found",
        Win32.NODE_NOT_FOUND,
        "Node {name!r} is not a member of this cluster; its nodes are: {known}.",
        name=name,
        known=_listed(known),
    )


def group_not_found(name: str) -> Report:
    """No group has that name."""
    return Report.of(
        "group-not-found",
        Win32.GROUP_NOT_FOUND,
        "There is no group {name!r}; '{command}' lists them.",
        name=name,
        command=Suggestion("group list"),
    )


def resource_not_found(name: str) -> Report:
    """No resource has that name."""
    return Report.of(
        "resource-not-found",
        Win32.RESOURCE_NOT_FOUND,
        "There is no resource {name!r}; '{command}' lists them.",
        name=name,
        command=Suggestion("resource list"),
    )


def type_not_found(name: str, known: Iterable[str], *, installed: bool = False) -> Report:
    """The cluster has no resource type of that name. ``installed`` means that the type is installed on the queried node
    but not registered.
    """
    names = list(known)
    message = Message("There is no resource type {name!r}; the types are: {known}.", name=name, known=_listed(names))
    if (substitute := type_substitute(name)) in names:
        message = Message(
            "There is no resource type {name!r}. Use {substitute!r}, which replaces this type of Windows but has other"
            " properties.",
            name=name,
            substitute=substitute,
        )
    if installed:
        message = Message(
            "The resource type {name!r} is installed on this node but not registered in the cluster. Register it with:"
            " {command}",
            name=name,
            command=Suggestion("type register", name),
        )
    return Report(code="type-not-found", status=Win32.RESOURCE_TYPE_NOT_FOUND, message=message)


def type_refused(name: str, reason: str) -> Report:
    """The declaration of a resource type cannot be registered."""
    return Report.of(
        "type-refused",
        Win32.INVALID_PARAMETER,
        "The resource type {name!r} cannot be registered: {reason}.{unchanged}",
        name=name,
        reason=reason,
    )


def type_in_use(name: str, resources: Iterable[str]) -> Report:
    """Resources of that type exist."""
    return Report.of(
        "type-in-use",
        Win32.INVALID_STATE,
        "The resource type {name!r} is used by {resources}; delete these resources first.",
        name=name,
        resources=_listed(resources),
    )


def type_is_built_in(name: str) -> Report:
    """A built-in type cannot be deleted."""
    return Report.of(
        "type-fixed",
        Win32.INVALID_STATE,
        "The resource type {name!r} is built in and cannot be deleted.",
        name=name,
    )


def type_missing(group: str, node: str, resource: str, type_name: str) -> Report:
    """A resource type that the group needs is not installed on the node."""
    return Report.of(
        "type-missing",
        Win32.NODE_CANT_HOST_RESOURCE,
        "Group {group!r} cannot run on {node}: the type {type_name} of resource {resource!r} is not installed there."
        " Install the package that provides it.",
        group=group,
        node=node,
        type_name=type_name,
        resource=resource,
    )


def type_unusable(group: str, node: str, type_name: str, reason: str, remedy: str) -> Report:
    """A resource type that the group needs is installed on the node, but cannot be used there."""
    template = "Group {group!r} cannot run on {node}: the type {type_name} {reason}. On that node, {remedy}."
    message = Message(template, group=group, node=node, type_name=type_name, reason=reason, remedy=remedy)
    return Report(code="type-missing", status=Win32.NODE_CANT_HOST_RESOURCE, message=message)


def claimed_twice(resource: str, kind: str, item: str, other: str, *, shared: bool = False) -> Report:
    """An address, disk, name or port is already in use. ``shared`` means that one of the two resources uses the item on
    several nodes at once.
    """
    reason = Message(" One of them uses the {kind} on several nodes at once.", kind=kind) if shared else ""
    return Report.of(
        f"{kind}-in-use",
        Win32.IPADDR_IN_USE,
        "Resource {resource!r} cannot have the {kind} {item}: it belongs to {other}.{reason} Choose another {kind} for"
        " one of them.{unchanged}",
        resource=resource,
        kind=kind,
        item=item,
        other=other,
        reason=reason,
    )


def object_exists(kind: str, name: str) -> Report:
    """An object of that kind already has the name."""
    return Report.of(
        "object-exists",
        Win32.OBJECT_ALREADY_EXISTS,
        "A {kind} named {name!r} already exists; choose another name.",
        kind=kind,
        name=name,
    )


def bad_name(kind: str, name: str, reason: str) -> Report:
    """The name cannot be used."""
    return Report.of(
        "bad-name",
        Win32.INVALID_PARAMETER,
        "{name!r} is not a valid {kind} name: {reason}.",
        name=name,
        kind=kind,
        reason=reason,
    )


def bad_property(owner: str, name: str, reason: str) -> Report:
    """A property value is invalid."""
    return Report.of(
        "bad-property",
        Win32.INVALID_PARAMETER,
        "Property {name} of {owner}: {reason}.{unchanged}",
        name=name,
        owner=owner,
        reason=reason,
    )


def unknown_property(kind: str, owner: str, name: str, known: Iterable[str]) -> Report:
    """A common property of that name does not exist."""
    names = list(known)
    if meant := closest_name(name, names):
        remedy = Message("Did you mean {meant!r}?", meant=meant)
    elif kind == "group":
        remedy = Message(
            "If it belongs to a resource of the group, set it there. Put a private property of the group itself"
            " under Parameters in a file, or use {option}. The common properties are: {known}.",
            known=_listed(names),
            option=Flag("private"),
        )
    else:
        remedy = Message(
            "If it is a private property, put it under Parameters in a file, or use {option} in a command or"
            " set_private in the API. The common properties are: {known}.",
            known=_listed(names),
            option=Flag("private"),
        )
    return Report.of(
        "unknown-property",
        Win32.INVALID_PARAMETER,
        "There is no common property {name!r} of {owner}. {remedy}",
        owner=owner,
        name=name,
        known=_listed(names),
        remedy=remedy,
    )


def read_only_property(owner: str, name: str) -> Report:
    """The property is read-only."""
    remedy = _REMEDIES.get(name, "It is shown for information only.")
    return Report.of(
        "read-only-property",
        Win32.RESOURCE_PROPERTY_UNCHANGEABLE,
        "Property {name} of {owner} cannot be set. {remedy}",
        name=name,
        owner=owner,
        remedy=remedy,
    )


_REMEDIES = {
    "Name": Message(
        "Rename the object instead.",
    ),
    "Type": "Create a resource of the other type and delete this one.",
    "SeparateMonitor": Message(
        "It is chosen when the resource is created.",
    ),
}
"""The remedy for each read-only property."""


def not_configured(resource: str, problems: str) -> Report:
    """A resource cannot be brought online because its private properties are incomplete."""
    return Report.of(
        "bad-property",
        Win32.INVALID_PARAMETER,
        "Resource {resource!r} cannot be brought online: {problems}. Set it ({command}).{unchanged}",
        resource=resource,
        problems=problems,
        command=Suggestion("resource set", resource, "NAME=VALUE"),
    )


def group_not_empty(name: str, resources: Iterable[str]) -> Report:
    """A group that has resources cannot be deleted."""
    return Report.of(
        "group-not-empty",
        Win32.INVALID_STATE,
        "Group {name!r} still contains {resources}; delete or move them first.",
        name=name,
        resources=_listed(resources),
    )


def dependency_cycle(path: Iterable[str]) -> Report:
    """The dependency would create a cycle."""
    return Report.of(
        "dependency-cycle",
        Win32.DEPENDENCY_NOT_ALLOWED,
        "This dependency would create a cycle: {path}. Remove one of these dependencies first.",
        path=Listed(path, " -> "),
    )


def dependency_other_group(resource: str, provider: str, group: str) -> Report:
    """The two resources are in different groups."""
    return Report.of(
        "dependency-other-group",
        Win32.DEPENDENCY_NOT_ALLOWED,
        "{resource!r} cannot depend on {provider!r}, which is in group {group!r}; move one of them ({command}),"
        " because dependencies work only within a group.",
        resource=resource,
        provider=provider,
        group=group,
        command=Suggestion("resource move", "NAME", "GROUP"),
    )


def dependency_exists(resource: str, provider: str) -> Report:
    """The dependency already exists."""
    return Report.of(
        "dependency-exists",
        Win32.DEPENDENCY_ALREADY_EXISTS,
        "{resource!r} already depends on {provider!r}.",
        resource=resource,
        provider=provider,
    )


def dependency_not_found(resource: str, provider: str) -> Report:
    """The dependency does not exist."""
    return Report.of(
        "dependency-not-found",
        Win32.DEPENDENCY_NOT_FOUND,
        "{resource!r} does not depend on {provider!r}. To list its dependencies: {command}",
        resource=resource,
        provider=provider,
        command=Suggestion("resource show", resource),
    )


def dependents_exist(resource: str, dependents: Iterable[str]) -> Report:
    """Other resources depend on the resource."""
    return Report.of(
        "dependents-exist",
        Win32.DEPENDENT_RESOURCE_EXISTS,
        "{dependents} would be left depending on {resource!r}; remove the dependency first, or delete what depends on"
        " it.",
        dependents=_listed(dependents),
        resource=resource,
    )


def missing_dependency(resource: str, type_name: str, wanted: str) -> Report:
    """A dependency that the type requires is missing."""
    return Report.of(
        "missing-dependency",
        Win32.DEPENDENCY_NOT_FOUND,
        "{resource!r} is a {type_name} and needs a dependency on a resource of type {wanted}. Add it with: {command}",
        resource=resource,
        type_name=type_name,
        wanted=wanted,
        command=Suggestion("resource add-dependency", resource, "PROVIDER"),
    )


def not_possible_owner(group: str, node: str, resource: str, possible: Iterable[str]) -> Report:
    """The node may not run one of the group's resources."""
    return Report.of(
        "not-possible-owner",
        Win32.NODE_CANT_HOST_RESOURCE,
        "Group {group!r} cannot run on {node}: resource {resource!r} may only run on {possible}. To make that node a"
        " possible owner: {command}",
        group=group,
        node=node,
        resource=resource,
        possible=_listed(possible),
        command=Suggestion("resource add-owner", resource, node),
    )


def node_is_down(node: str, because: str = "") -> Report:
    """The node is down."""
    reason = f" ({because})" if because else ""
    return Report.of(
        "node-down",
        Win32.NODE_DOWN,
        "Node {node} is down{reason}; start its cluster service ('{command}') or choose another node.",
        node=node,
        reason=reason,
        command=Suggestion("node start", node),
    )


def node_is_unhealthy(node: str, because: str) -> Report:
    """The node is up but unhealthy, so it cannot run groups."""
    message = Message(
        "Node {node} is unhealthy and cannot take groups: {because}. Fix that or choose another node.",
        node=node,
        because=because,
    )
    return Report(code="node-unfit", status=Win32.NODE_DOWN, message=message)


def node_is_paused(node: str) -> Report:
    """The node is paused and accepts no groups."""
    return Report.of(
        "node-paused",
        Win32.NODE_PAUSED,
        "Node {node} is paused and accepts no groups; '{command}' uncordons it.",
        node=node,
        command=Suggestion("node resume", node),
    )


def node_not_paused(node: str) -> Report:
    """A node that is not paused cannot be resumed."""
    return Report.of("node-not-paused", Win32.NODE_NOT_PAUSED, "Node {node} is not paused.", node=node)


def node_in_quarantine(node: str) -> Report:
    """The node is quarantined because it failed too often."""
    return Report.of(
        "node-quarantined",
        Win32.NODE_DOWN,
        "Node {node} is quarantined because it failed too often; '{command}' ends it.",
        node=node,
        command=Suggestion("node clear-quarantine", node),
    )


def node_not_quarantined(node: str) -> Report:
    """The node is not quarantined."""
    return Report.of("node-not-quarantined", Win32.NODE_NOT_PAUSED, "Node {node} is not in quarantine.", node=node)


def fence_device_not_found(name: str) -> Report:
    """No fence device has that name."""
    return Report.of(
        "fence-device-not-found",
        Win32.RESOURCE_NOT_FOUND,
        "There is no fence device {name!r}; '{command}' lists them.",
        name=name,
        command=Suggestion("fence list"),
    )


def network_not_found(name: str, known: Iterable[str]) -> Report:
    """No network has that name."""
    return Report.of(
        "network-not-found",
        Win32.NETWORK_NOT_FOUND,
        "There is no network {name!r}; the networks are: {known}.",
        name=name,
        known=_listed(known),
    )


def no_fence_device(node: str) -> Report:
    """The node has no fencing configured."""
    return Report.of(
        "no-fence-device",
        Win32.RESOURCE_NOT_FOUND,
        "Node {node} has no fence device. Create one with '{create}', or power the node off and confirm that with"
        " '{command}'.",
        node=node,
        create=Suggestion("fence create", "NAME", node, "AGENT"),
        command=Suggestion("node confirm-down", node),
    )


def node_is_up(node: str, wanted: str) -> Report:
    """The operation requires the node to be down."""
    return Report.of(
        "node-up",
        Win32.NODE_UP,
        "Node {node} is up, so {wanted}; stop it first ('{command}').",
        node=node,
        wanted=wanted,
        command=Suggestion("node stop", node),
    )


def last_node(node: str) -> Report:
    """The last voting node cannot be removed."""
    return Report.of(
        "last-node",
        Win32.CANT_EVICT_ACTIVE_NODE,
        "Node {node} is the last voting node and cannot be removed. To destroy the cluster, stop the service on that"
        " node and run '{command}'.",
        node=node,
        command=Suggestion("node force-cleanup", node),
    )


def vote_needed(node: str, down: Iterable[str]) -> Report:
    """Without this node's vote, the up nodes would not be a majority."""
    return Report.of(
        "vote-needed",
        Win32.CANT_EVICT_ACTIVE_NODE,
        "Node {node} cannot be evicted now: without its vote, the nodes that are up would not be a majority. Start"
        " {down} first, or bring {node} back.",
        node=node,
        down=_listed(down),
    )


def voters_changed() -> Report:
    """The proposal was based on a different set of voters."""
    return Report(
        code="voters-changed",
        status=Win32.DATABASE_SEQMISMATCH,
        message="The set of voters changed meanwhile; try again.",
    )


def stale(what: str) -> Report:
    """The precondition of an update no longer holds because another update came first. Never shown for commands."""
    return Report.of("stale", Win32.INVALID_STATE, "Nothing was done: {what}.", what=what)


def no_quorum(node: str, detail: str, tie: WitnessTie | None = None) -> Report:
    """This node has no quorum and cannot change anything."""
    if tie is not None:
        message = Message(
            "Node {node} has no quorum ({cause}). {remedy}{unchanged}",
            node=node,
            cause=tie.cause,
            remedy=tie.remedy,
        )
        return Report(code="no-quorum", status=Win32.NODE_DOWN, message=message)
    return Report.of(
        "no-quorum",
        Win32.NODE_DOWN,
        "Node {node} has no quorum ({detail}). Use a node of the majority or start the missing nodes; if the service"
        " has just started, try again in a moment. If the other nodes or the quorum disk are permanently lost, stop"
        " the service on all other nodes and run 'cluster node start {node} --force-quorum {node} --force'."
        "{unchanged}",
        node=node,
        detail=detail,
    )


def tie_not_broken(node: str, detail: str) -> Report:
    """One of two nodes has lost the other, and cannot change anything until it has fenced it."""
    return Report.of(
        "no-quorum",
        Win32.NODE_DOWN,
        "Node {node} has no quorum: {detail}.{unchanged}",
        node=node,
        detail=detail,
    )


def outcome_unknown(detail: str) -> Report:
    """It is unknown whether the change took effect."""
    return Report.of(
        "outcome-unknown",
        Win32.TIMEOUT,
        "It is unknown whether the change took effect ({detail}). Check before you repeat it.",
        detail=detail,
    )


def needs_level(wanted: int, present: int) -> Report:
    """The change needs a higher functional level, because nodes of the previous release could not read it."""
    return Report.of(
        "level-too-low",
        Win32.REVISION_MISMATCH,
        "This needs functional level {wanted}, but the cluster is at level {present}. Upgrade every node to this"
        " release, then run '{command}'.",
        wanted=wanted,
        present=present,
        command=Suggestion("upgrade finish"),
    )


def cannot_raise_level(reason: str) -> Report:
    """The functional level cannot be raised now."""
    return Report.of(
        "level-stays", Win32.REVISION_MISMATCH, "The functional level cannot be raised: {reason}.", reason=reason
    )


def group_is_moving(group: str, to: str) -> Report:
    """The group is already moving."""
    return Report.of(
        "group-moving",
        Win32.GROUP_MOVING,
        "Group {group!r} is already moving{to}; wait until that move has finished.",
        group=group,
        to=to,
    )


def group_awaits_turn(group: str, to: str, because: str) -> Report:
    """The group has a planned move, and keeps serving until its turn."""
    return Report.of(
        "group-moving",
        Win32.GROUP_MOVING,
        "Group {group!r} is waiting for its turn to move{to} ({because}); try again after that move.",
        group=group,
        to=to,
        because=because,
    )


def not_online(resource: str, state: str) -> Report:
    """The operation requires the resource to be online."""
    return Report.of(
        "resource-not-online",
        Win32.RESOURCE_NOT_ONLINE,
        "Resource {resource!r} is {state}, not Online; bring it online first.",
        resource=resource,
        state=state,
    )


def dependency_not_online(resource: str) -> Report:
    """A running resource would depend on one that is not online."""
    return Report.of(
        "resource-online",
        Win32.RESOURCE_ONLINE,
        "Resource {resource!r} is online; take it offline before giving it a dependency that is not online.",
        resource=resource,
    )


def token_refused(reason: str) -> Report:
    """A join token was not accepted."""
    return Report.of(
        "token-refused",
        Win32.ACCESS_DENIED,
        "The join token was refused: {reason}. Create a new one with '{command}' on a member.",
        reason=reason,
        command=Suggestion("node add", "NAME"),
    )


def joins_refused(cluster: str) -> Report:
    """No node can join a cluster with a local quorum."""
    return Report.of(
        "local-quorum",
        Win32.INVALID_NODE,
        "Cluster {cluster} has a local quorum, so no other node can join it. Change the quorum first: {majority}, or"
        " {disk} for a shared disk.",
        cluster=cluster,
        majority=Suggestion("quorum set majority"),
        disk=Suggestion("quorum set disk", "DEVICE"),
    )


def quorum_cannot_become(before: str, wanted: str, reason: str) -> Report:
    """The quorum cannot be changed in this way."""
    return Report.of(
        "quorum-change-refused",
        Win32.INVALID_OPERATION_ON_QUORUM,
        "The {before} cannot become a {wanted} now: {reason}.",
        before=before,
        wanted=wanted,
        reason=reason,
    )


def witness_refused(reason: str) -> Report:
    """The file share cannot be the witness."""
    return Report.of(
        "witness-refused", Win32.DEPENDENCY_NOT_ALLOWED, "This cannot be the witness: {reason}.", reason=reason
    )


def limit_reached(what: str, limit: int) -> Report:
    """A documented limit was reached."""
    return Report.of(
        "limit-reached",
        Win32.INVALID_PARAMETER,
        "This cluster already has {limit} {what}, the maximum.",
        limit=limit,
        what=what,
    )


def credential_limit_reached(what: str, limit: int) -> Report:
    """A table of credentials is full, and a revocation makes room."""
    return Report.of(
        "limit-reached",
        Win32.INVALID_PARAMETER,
        "This cluster already has {limit} {what}, the maximum. Revoke one that is no longer needed.",
        limit=limit,
        what=what,
    )


def bad_argument(template: str, /, **fields: object) -> Report:
    """An argument of a command is invalid. The arguments are those of a :class:`Message`, or a finished message."""
    message = Message(template, **fields) if fields else template
    return Report(code="bad-argument", status=Win32.INVALID_PARAMETER, message=message)


def access_denied(who: str, needed: str, credential: str = "certificate") -> Report:
    """The caller's role does not permit the operation."""
    return Report.of(
        "access-denied",
        Win32.ACCESS_DENIED,
        "{who} is not permitted to do this; it needs the role {needed}. Ask an administrator for a {credential}"
        " with that role.",
        credential=credential,
        who=who,
        needed=needed,
    )


def _listed(names: Iterable[str]) -> Listed:
    return Listed(names, limit=12, empty="(none)")
