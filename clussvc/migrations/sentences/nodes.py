"""What release 0.5.0 wrote about nodes."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from clussvc.migrations.sentences.sentence import Read, Sentence, Wording, Write
from clussvc.model.facts.fact import Fact
from clussvc.model.facts.nodes import devices, down, events, fencing, links, networks, outages, releasing, timing
from clussvc.model.records import Record
from clussvc.model.user_input.phrases import joined


class _MissingVotes:
    """The reason for a loss of quorum, which has one clause for each way in which votes were missing."""

    fact = releasing.VotesMissing
    _START = "quorum was lost: "
    _UNSPECIFIC = "no majority of the voters has acknowledged this node's recent heartbeats"
    _WITNESS = "the witness was unreachable"
    _PREDICATES: Final = {
        "stopped": " had been stopped",
        "down": " had gone down earlier",
        "unacknowledging": " had not acknowledged this node's recent heartbeats",
    }

    def read(self, text: str, read_quoted: Read) -> Fact | None:
        if not text.startswith(self._START):
            return None
        clauses = text.removeprefix(self._START).split("; ")
        silences = []
        fields: dict[str, Any] = {}
        for clause in clauses:
            if match := re.fullmatch(r"(.+) had not answered for ([0-9]{1,12}\.[0-9]) s", clause):
                silences += [(name, round(1_000 * float(match[2]))) for name in re.split(", | and ", match[1])]
            for field, predicate in self._PREDICATES.items():
                if clause.endswith(predicate):
                    fields[field] = tuple(re.split(", | and ", clause.removesuffix(predicate)))
        return self.fact(silent_ms=tuple(silences), lacks_witness=self._WITNESS in clauses, **fields)

    def write(self, fact: releasing.VotesMissing, write_quoted: Write) -> str:
        clauses = [f"{joined(names)} had not answered for {ms / 1000:.1f} s" for ms, names in fact.together()]
        for field, predicate in self._PREDICATES.items():
            if names := fact.fields[field]:
                clauses.append(joined(names) + predicate)
        if fact.lacks_witness:
            clauses.append(self._WITNESS)
        return self._START + ("; ".join(clauses) or self._UNSPECIFIC)


class _DownWhileUnhealthy:
    """A health problem, and after a semicolon the reason why the node is down. Both may contain semicolons."""

    fact = down.DownWhileUnhealthy

    def read(self, text: str, read_quoted: Read) -> Fact | None:
        for separator in re.finditer("; ", text):
            because = read_quoted(text[separator.end() :], "DownWhileUnhealthy.because")
            if isinstance(because, Fact):
                return self.fact(problem=text[: separator.start()], because=because)
        return None

    def write(self, fact: down.DownWhileUnhealthy, write_quoted: Write) -> str:
        return f"{write_quoted(fact.problem)}; {write_quoted(fact.because)}"


def _silences(fact: type[Fact], predicate: str) -> list[Sentence]:
    """Return the four wordings of a heartbeat timeout."""
    judges = {"a majority of the voters": False, "the owner of the quorum disk": True}
    doubts = {"": False, "; it may have been out of service for longer": True}
    return [
        Sentence(fact, f"{judge} {predicate}{doubt}", {"by_disk_owner": on_disk, "may_have_begun_earlier": earlier})
        for judge, on_disk in judges.items()
        for doubt, earlier in doubts.items()
    ]


_ADMISSIONS: Final = (
    Sentence(down.AdmissionRequested, "{node:word} requested admission and runs no resources", {"is_verified": True}),
    Sentence(down.AdmissionRequested, "{node:word} asked to be admitted", {"is_verified": False}),
)
_FENCE_REASONS: Final = (
    *_silences(fencing.UnreachableBeforeFence, "had received no heartbeat from it for {silent_ms:number} ms"),
    Sentence(fencing.ResourcesNotTerminated, "it had not terminated its resources after {silent_ms:number} ms"),
    Sentence(fencing.CleanupStuck, "its service had not cleaned up {silent_ms:number} ms after its start"),
)
_QUORUM_ENDS: Final = Sentence(releasing.QuorumEnds, "quorum ends with the stop of {stopping:names}")
_DOWN_REASONS: Final = (
    *_silences(
        down.HeartbeatTimeout,
        "has received no heartbeat from {node:word} for {silent_ms:number} ms (limit {limit_ms:number} ms)",
    ),
    Sentence(
        down.RestartStuck,
        "its service was restarted {silent_ms:number} ms ago and has not requested admission; see the service log of"
        " {node}",
    ),
    Sentence(
        down.LastWill, "the service on {node:word} exited, and its resource monitors have terminated all resources"
    ),
    Sentence(down.Withdrew, "it has stopped all its resources", {"problem": ""}),
    Sentence(down.Withdrew, "it has stopped all its resources because {problem}"),
    Sentence(down.NotAdmitted, "it has stopped all its resources, and {obstacle}"),
    Sentence(down.Excluded, "it was excluded, because {cause}"),
    Sentence(down.RejoinedTooOften, "{request:NodeUp.because}, and it has rejoined too often"),
    Sentence(down.ConfirmedDown, "an administrator confirmed that it does not run"),
    Sentence(fencing.ConfirmedDownInTie, "an administrator confirmed that it is down"),
    Sentence(down.HandedOver, "it handed its groups over"),
    Sentence(down.HandoverAbandoned, "it terminated the groups that it could not hand over"),
    Sentence(down.ClusterShutdown, "the whole cluster was shutting down"),
    Sentence(down.RecoveredFromBackup, "the cluster was recovered from a backup"),
    Sentence(fencing.PoweredOff, "fence device {device} powered it off because {because:RecordFencing.because}"),
    Sentence(fencing.PoweredOffByHand, "fence device {device} powered it off at an administrator's request"),
    Sentence(fencing.PoweredOffInTie, "fence device {device} powered it off to break a tie"),
    _QUORUM_ENDS,
)
_OUTAGE_REASONS: Final[Sequence[Wording]] = (
    Sentence(outages.OutageThenReboot, "{first:OpenOutage.because}; then {then:OpenOutage.because}"),
    Sentence(outages.StallTolerated, "it was stalled, and kept its lease"),
    Sentence(outages.Stalled, "it was stalled, and {effect:OpenOutage.because}"),
    Sentence(outages.ServiceStopped, "its cluster service was stopped"),
    Sentence(outages.PowerLoss, "it lost power or was reset"),
    Sentence(outages.WatchdogReset, "its watchdog reset it"),
    Sentence(outages.ServiceExit, "its cluster service exited without a shutdown"),
    Sentence(outages.SelfFenced, "it self-fenced, because {because}"),
    Sentence(
        releasing.DiskOwnerSilent,
        "quorum was lost: the owner of the quorum disk has not acknowledged this node's recent heartbeats",
    ),
    _MissingVotes(),
    Sentence(releasing.OwnDiskLost, "the quorum disk was lost: {because}"),
    Sentence(
        releasing.DeclaredDown, "the other nodes declared this node down (it has joined again since)", {"because": ""}
    ),
    Sentence(releasing.DeclaredDown, "the other nodes declared this node down ({because:NodeDown.because})"),
    Sentence(releasing.ReportedDown, "the other nodes declared this node down, as {peer:word} reports"),
    Sentence(releasing.Withdrawing, "other nodes can take over, and {problem}"),
    Sentence(releasing.StopWasRequested, "the service was asked to stop"),
    _QUORUM_ENDS,
)
_LEASE_REASONS: Final = (
    Sentence(timing.LeaseCapped, "MaximumLease is {maximum_ms:number}, although {need:Config.lease_because}"),
    Sentence(timing.LeaseAtMinimum, "MinimumLease is {minimum_ms:number}"),
    Sentence(timing.NoRecentDelays, "no recent delay was longer than {harmless_ms:number} ms"),
    Sentence(timing.QuorumUsesDevice, "the quorum depends on the response time of a disk or a witness"),
    Sentence(timing.FailoverAwaitsFence, "every failover waits for a fence device"),
    Sentence(timing.TooFewNodes, "the cluster has fewer than three nodes"),
    Sentence(timing.ClusterIsLarge, "the cluster has more than {nodes:number} nodes or {resources:number} resources"),
    Sentence(timing.TypeStopsSlowly, "resources of the type {type} need the full release budget"),
    Sentence(timing.NodeNeedsLease, "{node:word} {need:NodeNeedsLease.need}"),
)
_PAUSED: Final = ": its machine was paused or overloaded. {advice}"

SENTENCES: Final[Mapping[str, Sequence[Wording]]] = {
    "NodeUp.because": _ADMISSIONS,
    "RecordFencing.because": _FENCE_REASONS,
    "DownWhileUnhealthy.because": _DOWN_REASONS,
    "NodeDown.because NodeFenced.because Node.down_because": (*_DOWN_REASONS, _DownWhileUnhealthy()),
    "OpenOutage.because ReportNodeOutage.because Interruption.because": _OUTAGE_REASONS,
    "Group.released_because": (
        Sentence(down.ReleasedByFailedNode, "{node:word} went down: {because:NodeDown.because}"),
        Sentence(down.ReleasedByStoppedNode, "{node:word} was stopped: {because:NodeDown.because}"),
        Sentence(down.OwnerRejoined, "{node:word} rejoined and released its groups"),
    ),
    "Move.because": (Sentence(down.OwnerIsStopping, "{node:word} is being stopped"),),
    "Config.lease_because": _LEASE_REASONS,
    "NodeNeedsLease.need": (Sentence(timing.NotMeasuredYet, "has not completed its first quiet period"),),
    "ReportStall.message": (
        Sentence(timing.NodeStalled, "{node:word} stalled for {stall_ms:number} ms" + _PAUSED, {"unreported": 0}),
        Sentence(
            timing.NodeStalled,
            "{node:word} stalled for {stall_ms:number} ms, after {unreported:number} more since its previous report"
            + _PAUSED,
        ),
    ),
    "ReportNodeFault.because": (
        Sentence(links.LinkRecovered, "A link fault has ended: {node:word} communicates with {peers:names} again"),
    ),
    "ReportQuorumAccess.trouble Node.quorum_trouble": (
        Sentence(
            devices.CredentialRejected,
            "{server:word} rejects the credential ({response}); it is wrong, has expired or lacks the right to"
            " {action}",
        ),
    ),
    "Interface.trouble": (
        Sentence(networks.NoCarrier, "the link {adapter} is down or has no carrier"),
        Sentence(
            networks.OnlyPeerUnreachable,
            "it does not reach the only other node there, and either of them may be at fault",
        ),
        Sentence(
            networks.OnlyPingsWork, "it reaches no other node there, although no ping target is reported as failed"
        ),
    ),
}


# --- Events -----------------------------------------------------------------------------------------------------------


def _told(record: Record, message: Fact, because: str) -> Record:
    return replace(record, message=message.with_text(record.message), because=because)


def _node_down(record: Record, read: Read) -> Record:
    because = read(record.because, "NodeDown.because")
    is_late = record.message.endswith("so it may have failed much earlier.")
    return _told(record, events.NodeWentDown(node=record.object, because=because, follows_quorum_loss=is_late), because)


def _node_stopped(record: Record, read: Read) -> Record:
    because = read(record.because, "NodeDown.because")
    return _told(record, events.NodeWasStopped(node=record.object, because=because), because)


def _outage(record: Record, read: Read) -> Record:
    times = re.fullmatch(r"(.*) \(duration ([0-9]+) ms, uncertainty ([0-9]+) ms\)", record.because, re.DOTALL)
    if times is None:
        return record
    because = read(times[1], "OpenOutage.because")
    outage: outages.EndedOutage = outages.NodeOutageEnded(
        node=record.node, because=because, began_ms=0, duration_ms=int(times[2]), uncertainty_ms=int(times[3])
    )
    if record.name == outages.ClusterOutageEnded.code:
        outage = outages.ClusterOutageEnded(cluster=record.object, **outage.fields)
    return _told(record, outage, because)


def _network_change(record: Record, read: Read) -> Record:
    delayed = re.fullmatch(r"(.*) \(since ([0-9]+) ms\)", record.because, re.DOTALL)
    because = read(delayed[1] if delayed else record.because, "Interface.trouble")
    delay_ms = int(delayed[2]) if delayed else 0
    if record.name == networks.Reconnected.code:
        return _told(record, networks.Reconnected(node=record.node, network=record.object, delay_ms=delay_ms), because)
    cut_off = networks.CutOff(node=record.node, network=record.object, because=because, delay_ms=delay_ms)
    return _told(record, cut_off, because)


def _stall(record: Record, read: Read) -> Record:
    return replace(record, message=read(record.message, "ReportStall.message"))


def _trouble(record: Record, read: Read) -> Record:
    because = read(record.because, "ReportNodeFault.because")
    return _told(record, events.NodeTrouble(because=because), because)


def _attributes(record: Record, read: Read) -> Record:
    match = re.fullmatch(r"The (transient|permanent) attributes of node \S+ were changed: (.*)\.", record.message)
    if match is None:
        return record
    names, transient = tuple(match[2].split(", ")), match[1] == "transient"
    message = events.NodeAttributesChanged(node=record.object, names=names, transient=transient)
    return _told(record, message, record.because)


EVENTS: Final[Mapping[str, Callable[[Record, Read], Record]]] = {
    "node.down": _node_down,
    "node.stopped": _node_stopped,
    "node.stalled": _stall,
    "node.trouble": _trouble,
    "node.attributes": _attributes,
    "node.outage": _outage,
    "cluster.outage": _outage,
    "network.cut-off": _network_change,
    "network.reconnected": _network_change,
}
