"""What release 0.5.0 wrote about groups, their placement, and administrators' changes."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from clussvc.migrations.sentences.sentence import Read, Sentence, Wording, Write
from clussvc.model.facts.changes.audit import ChangeUndone, Signed, UndoOf
from clussvc.model.facts.changes.objects import (
    MAINTENANCE_SET,
    RENAMED,
    ClusterPropertiesSet,
    FenceDevicePropertiesSet,
    GroupPropertiesSet,
    NetworkPropertiesSet,
    NodePropertiesSet,
    PropertiesSet,
    ResourcePropertiesSet,
    TypePropertiesSet,
)
from clussvc.model.facts.changes.resources import (
    ResourceCreated,
    ResourceDeleted,
    ResourcesMoved,
    ResourceWantedOffline,
    ResourceWantedOnline,
)
from clussvc.model.facts.fact import Fact
from clussvc.model.facts.groups.candidates import CandidateLostNetwork
from clussvc.model.facts.groups.constraints import ConditionUnmet, ProviderPartlyOffline, ProviderUnavailable
from clussvc.model.facts.groups.events import (
    FailoverWanted,
    GroupCreated,
    GroupDeleted,
    GroupMoved,
    GroupMoving,
    GroupPlaced,
    GroupWantedOffline,
    GroupWantedOnline,
)
from clussvc.model.facts.groups.farms import FarmHealthIs
from clussvc.model.facts.groups.reasons import (
    BecomingParallel,
    ClusterIsNew,
    Explained,
    FailingBack,
    FailoverRefused,
    GroupIsNew,
    InstanceIsNew,
    InstancesReduced,
    IsParallel,
    MoveCancelled,
    MovedBy,
    OwnerRuledOut,
    OwnerWasStopped,
    OwnerWentDown,
    PreferredSiteChanged,
    QuorumNeedChanged,
    StartedOn,
)
from clussvc.model.records import Record
from clussvc.state.audit_trail import describe_change

_ReadEvent = Callable[[Record, Read], Record]


class _Clauses:
    """A reason with details. Only its first clause is read, because a detail may contain the separator."""

    fact = Explained

    def read(self, text: str, read_quoted: Read) -> Fact | None:
        main, _, details = text.partition("; ")
        return Explained(clauses=(read_quoted(main, "Move.because"), details)) if main and details else None

    def write(self, fact: Any, write_quoted: Write) -> str | None:
        return "; ".join(map(write_quoted, fact.clauses))


_PROVIDER_STATES: Final = {
    "absent": "does not run",
    "offline": "is set to offline",
    "empty": "has no enabled resource to run",
    "blocked": "cannot start",
    "stalled": "cannot start",
    "failed": "has failed",
    "moving": "is moving or restarting",
    "starting": "is not online yet",
    "unsettled": "is not fully online yet",
    "online": "is online",
    "lost-node": "has lost its node",
    "restarting": "is restarting",
    "stopping": "has to stop",
    "leaving": "is moving",
}
_UNAVAILABLE_PROVIDERS: Final = [
    Sentence(ProviderUnavailable, f"it depends on {{provider}}, which {phrase}{where}", {"state": state, **fixed})
    for state, phrase in _PROVIDER_STATES.items()
    for where, fixed in (("", {"node": ""}), (" on {node:word}", {}))
]
_REASONS: Final = (
    "MoveGroup.because AssignGroup.because GroupReleased.because Move.because Group.placed_because "
    "Group.released_because"
)
SENTENCES: Final[Mapping[str, Sequence[Wording]]] = {
    _REASONS: (
        Sentence(FailingBack, "failback: {because}"),
        Sentence(MovedBy, "{who:word} moved it", {"why": ""}),
        Sentence(MovedBy, "{who:word} moved it ({why})"),
        Sentence(MoveCancelled, "its move was cancelled, because {because:CancelMove.because}"),
        _Clauses(),
        Sentence(OwnerWentDown, "{node:word} went down"),
        Sentence(OwnerWasStopped, "{node:word} was stopped"),
        Sentence(CandidateLostNetwork, "{node:word} has lost {network} ({because})"),
        # ``apply`` stores these.
        *_UNAVAILABLE_PROVIDERS,
        Sentence(ProviderPartlyOffline, "it depends on {provider}, whose resource {resource} is set to offline"),
        Sentence(
            ConditionUnmet,
            "{node:word} does not meet the condition {condition} ({attribute:word} is not set)",
            {"value": ""},
        ),
        Sentence(ConditionUnmet, "{node:word} does not meet the condition {condition} ({attribute:word} is {value})"),
        Sentence(ClusterIsNew, "the cluster was created"),
        Sentence(GroupIsNew, "the group was created", {"node": ""}),
        Sentence(GroupIsNew, "the group was created on {node}"),
        Sentence(InstanceIsNew, "the instance was added"),
        Sentence(BecomingParallel, "{group} is becoming a parallel group"),
        Sentence(IsParallel, "it is a parallel group"),
        Sentence(InstancesReduced, "{group} was reduced to {instances:number} instances"),
        Sentence(QuorumNeedChanged, "{group} now needs quorum", {"needs_quorum": True}),
        Sentence(QuorumNeedChanged, "{group} no longer needs quorum", {"needs_quorum": False}),
        Sentence(StartedOn, "an administrator started it on {node}"),
        Sentence(OwnerRuledOut, "resource {resource} may no longer run on {node}"),
        Sentence(PreferredSiteChanged, "its preferred site is now {site}"),
    ),
    "DenyFailover.because": (Sentence(FailoverRefused, "{request:RequestFailover.because}; but {obstacle}"),),
}


# --- Stored events ----------------------------------------------------------------------------------------------------


def read_signed(record: Record, read_unsigned: Callable[[Record], Record]) -> Record:
    """Read the signature and the mark of an undo, which any event may have. ``read_unsigned`` reads the rest."""
    who, why = record.author.who, record.author.why
    undo = re.fullmatch(r"undo of change ([0-9]{1,18})", record.because) if who else None
    endings = {f" ({signature}).": 0 for signature in (f"{who}: {why}", who, why) if signature}
    if undo:
        endings[f" ({who} undid change {undo[1]}{f': {why}' if why else ''})."] = int(undo[1])
    ending = next((ending for ending in endings if record.message.endswith(ending)), "")
    if ending:
        read = read_unsigned(replace(record, message=f"{record.message.removesuffix(ending)}."))
        signed = Signed(event=read.message, who=who, why=why, undone=endings[ending])
        read = replace(read, message=signed.with_text(record.message))
    else:
        read = read_unsigned(record)
    # Before 0.5.0, an undo named its change only as the author's reason.
    if undo or why.startswith("undo of change "):
        return replace(read, because=UndoOf(change=int(undo[1]) if undo else 0).with_text(record.because))
    return read


def _by(*sentences: Sentence) -> _ReadEvent:
    """Return a reader for the events that have one of these wordings."""

    def read(record: Record, read_quoted: Read) -> Record:
        for sentence in sentences:
            fact = sentence.read(record.message, read_quoted)
            if fact is not None:
                return _with_message(record, fact)
        return record

    return read


def _with_message(record: Record, fact: Fact) -> Record:
    return replace(record, message=fact.with_text(record.message))


def _placement(*sentences: Sentence) -> _ReadEvent:
    """Return a reader for the events whose reason is that of a move."""
    read_message = _by(*sentences)

    def read(record: Record, read_quoted: Read) -> Record:
        return replace(read_message(record, read_quoted), because=read_quoted(record.because, "Move.because"))

    return read


def _excepted(record: Record, numbers: str | None) -> tuple[str, ...]:
    return tuple(record.object + number for number in numbers.split(", ")) if numbers else ()


_ON_NODES: Final = r" on (?P<instances>\d+) nodes(?:, except for (?P<numbers>#\d+(?:, #\d+)*))?"


def _group_wanted_online(record: Record, _: Read) -> Record:
    match = re.search(rf" come online(?:{_ON_NODES}| on (?P<node>\S+))?\.$", record.message)
    if match is None:
        return record
    excepted = _excepted(record, match["numbers"])
    fact = GroupWantedOnline(
        group=record.object, node=match["node"] or "", instances=int(match["instances"] or 0), excepted=excepted
    )
    return _with_message(record, fact)


def _failover_wanted(record: Record, _: Read) -> Record:
    match = re.search(r" requests a failover from \S+: resource (.*?): ", record.message)
    if match is None:
        return record
    return _with_message(record, FailoverWanted(group=record.object, node=record.node, resource=match[1]))


def _resource_wanted_online(record: Record, _: Read) -> Record:
    match = re.search(rf" come online(?:{_ON_NODES})?(?:, with its dependencies \((?P<names>.*)\))?\.$", record.message)
    if match is None:
        return record
    fact = ResourceWantedOnline(
        resource=record.object,
        dependencies=_names(match["names"]),
        instances=int(match["instances"] or 0),
        excepted=_excepted(record, match["numbers"]),
    )
    return _with_message(record, fact)


def _resource_wanted_offline(record: Record, _: Read) -> Record:
    """The message names at most 12 dependents. The values name all, but none are recorded for an instance."""
    match = re.search(r"its dependents \((.*)\)\.$", record.message)
    changed = tuple(change.object for change in record.changes if change.object != record.object)
    dependents = changed if record.changes else _names(match and match[1])
    return _with_message(record, ResourceWantedOffline(resource=record.object, dependents=dependents))


def _names(listed: str | None) -> tuple[str, ...]:
    return tuple(listed.removesuffix(", ...").split(", ")) if listed else ()


def _resources_moved(record: Record, read_quoted: Read) -> Record:
    changes = [change for change in record.changes if change.name == "Group"]
    if not changes:
        sentence = Sentence(ResourcesMoved, "Moved from group {source} to group {target}: {resources:names}.")
        return _by(sentence)(record, read_quoted)
    resources = tuple(change.object for change in changes)
    return _with_message(
        record, ResourcesMoved(resources=resources, source=str(changes[0].old), target=str(changes[0].new))
    )


def _renamed(record: Record, _: Read) -> Record:
    pattern = rf"The {record.kind} (.*?) was renamed to {re.escape(record.object)}(?: \(.*\))?\."
    match = re.fullmatch(pattern, record.message)
    if match is None:
        return record
    return _with_message(record, RENAMED[record.kind](kind=record.kind, old=match[1], new=record.object))


def _maintenance_set(record: Record, _: Read) -> Record:
    has_ended = " is no longer in maintenance mode" in record.message
    fact = MAINTENANCE_SET[record.kind](kind=record.kind, object=record.object, has_ended=has_ended)
    return _with_message(record, fact)


def _farm_health(record: Record, _: Read) -> Record:
    health = record.because.removeprefix("the health of the farm is ")
    return replace(record, because=FarmHealthIs(health=health, has_failed=health == "failed").with_text(record.because))


def _properties_set(fact: type[PropertiesSet]) -> _ReadEvent:
    def read(record: Record, _: Read) -> Record:
        own = [change for change in record.changes if (change.kind, change.object) == (record.kind, record.object)]
        values = tuple(map(describe_change, own))
        if not values:
            return record
        names = tuple(value.name for value in values)
        return _with_message(record, fact(kind=record.kind, object=record.object, names=names, values=values))

    return read


EVENTS: Final[Mapping[str, _ReadEvent]] = {
    "group.created": _by(Sentence(GroupCreated, "Group {group} was created.")),
    "group.deleted": _by(Sentence(GroupDeleted, "Group {group} was deleted.")),
    "group.wanted_online": _group_wanted_online,
    "group.wanted_offline": _by(Sentence(GroupWantedOffline, "Group {group} was requested to go offline.")),
    "group.moving": _placement(
        Sentence(GroupMoving, "Group {group} is moving from {source:word} to the best possible node: {because}."),
        Sentence(GroupMoving, "Group {group} is moving from {source:word} to {target:word}: {because}."),
        Sentence(GroupMoving, "Group {group} is moving to the best possible node: {because}."),
        Sentence(GroupMoving, "Group {group} is moving to {target:word}: {because}."),
        Sentence(GroupMoving, "Group {group} is stopping on {source:word}: {because}.", {"only_stops": True}),
    ),
    "group.moved": _placement(
        Sentence(GroupMoved, "Group {group} moved from {source:word} to {target:word}: {because}.")
    ),
    "group.placed": _placement(
        Sentence(GroupPlaced, "Group {group} is now on {node:word}: {because}."),
        Sentence(GroupPlaced, "Group {group} stays on {node:word}: {because}.", {"stays": True}),
    ),
    "group.failover_wanted": _failover_wanted,
    "resource.created": _by(
        Sentence(ResourceCreated, "Resource {resource} of type {type} was created in group {group}.")
    ),
    "resource.deleted": _by(Sentence(ResourceDeleted, "Resource {resource} was deleted from group {group}.")),
    "resource.moved": _resources_moved,
    "resource.wanted_online": _resource_wanted_online,
    "resource.wanted_offline": _resource_wanted_offline,
    "nlb.health": _farm_health,
    "cluster.undo": _by(Sentence(ChangeUndone, "Change {change:number} was undone.")),
    "cluster.properties": _properties_set(ClusterPropertiesSet),
    "node.properties": _properties_set(NodePropertiesSet),
    "group.properties": _properties_set(GroupPropertiesSet),
    "resource.properties": _properties_set(ResourcePropertiesSet),
    "network.properties": _properties_set(NetworkPropertiesSet),
    "type.properties": _properties_set(TypePropertiesSet),
    "fence.properties": _properties_set(FenceDevicePropertiesSet),
    **{f"{kind}.renamed": _renamed for kind in RENAMED},
    **{f"{kind}.hold": _maintenance_set for kind in MAINTENANCE_SET},
}
