"""What release 0.5.0 wrote about replicas."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from clussvc.migrations.sentences.sentence import Read, Sentence, Wording, Write
from clussvc.model.facts.fact import Fact
from clussvc.model.facts.replicas import exclusions, mirrors, statuses
from clussvc.model.facts.replicas.events import ForcedToPrimary
from clussvc.model.records import Record

NOT_CAUGHT_UP: Final = "has not caught up with the current primary"

_CONNECTION: Final = "replica.connection"
_REMARK: Final = "replica.remark"
_EXCLUSION: Final = "ResourceSpec.excluded_nodes"
_NUMBER: Final = "[0-9]{1,12}"
_PROBATION: Final = " but must keep up for a while to count as in sync"
_NOT_STREAMING: Final = "is not streaming from the primary"
_ASYNCHRONOUS: Final = (
    "commits wait for no replica (Asynchronous=1): a failover loses the commits that the next primary lacks"
)


class _Primary:
    fact = statuses.IsPrimary
    _PATTERN: Final = re.compile(
        rf"is the primary(?: on timeline (?P<timeline>{_NUMBER}))?"
        rf"(?:; (?P<asynchronous>{re.escape(_ASYNCHRONOUS)})"
        rf"|; commits wait for (?:all|any (?P<count>{_NUMBER}) of the) in-sync replicas(?P<strict> \(strict\))?)?"
        r"(?:; (?P<remarks>.*))?",
        re.DOTALL,
    )

    def read(self, text: str, read_quoted: Read) -> Fact | None:
        match = self._PATTERN.fullmatch(text)
        if match is None:
            return None
        parts = match["remarks"].split("; ") if match["remarks"] else []
        return self.fact(
            timeline=int(match["timeline"] or 0),
            synchronous_count=int(match["count"] or 0),
            strict=bool(match["strict"]),
            asynchronous=bool(match["asynchronous"]),
            remarks=statuses.merged_remarks(read_quoted(part, _REMARK) for part in parts),
        )

    def write(self, fact: statuses.IsPrimary, write_quoted: Write) -> str:
        parts = [f"is the primary on timeline {fact.timeline}" if fact.timeline else "is the primary"]
        if fact.asynchronous:
            parts.append(_ASYNCHRONOUS)
        elif fact.synchronous_count or fact.strict:
            which = f"any {fact.synchronous_count} of the" if fact.synchronous_count else "all"
            parts.append(f"commits wait for {which} in-sync replicas{' (strict)' if fact.strict else ''}")
        return "; ".join([*parts, *map(write_quoted, fact.remarks)])


class _Lag:
    fact = statuses.ReplicaLag
    _PATTERN: Final = re.compile(
        r"(?P<connection>[^,;]+), (?:with no lag|and will fall behind at the next write"
        rf"|(?P<bytes>-?[0-9,]{{1,26}}) bytes(?: and (?P<lag>{_NUMBER}\.[0-9]) s)? behind)"
        r"(?:(?P<late>; its replay is late)|; it (?P<exclusion>is .*?))?"
        rf"(?:; it needs about (?P<backlog>{_NUMBER}\.[0-9]) s to replay its backlog)?"
    )

    def read(self, text: str, read_quoted: Read) -> Fact | None:
        match = self._PATTERN.fullmatch(text)
        if match is None:
            return None
        return self.fact(
            connection=read_quoted(match["connection"], _CONNECTION),
            lag_bytes=int(re.sub("[^0-9]", "", match["bytes"] or "") or 0),
            lag_ms=round(float(match["lag"] or 0) * 1_000),
            is_replay_late=bool(match["late"]),
            exclusion=read_quoted(match["exclusion"] or "", _EXCLUSION),
            backlog_ms=round(float(match["backlog"] or 0) * 1_000),
        )

    def write(self, fact: statuses.ReplicaLag, write_quoted: Write) -> str:
        if fact.lag_ms or fact.is_replay_late:
            lag = f"{fact.lag_bytes:,} bytes and {fact.lag_ms / 1000:.1f} s behind"
        elif fact.lag_bytes:
            lag = f"{fact.lag_bytes:,} bytes behind"
        elif statuses.NotStreaming.occurs_in(fact.connection):
            lag = "and will fall behind at the next write"
        else:
            lag = "with no lag"
        text = f"{write_quoted(fact.connection)}, {lag}"
        if fact.exclusion:
            text += f"; it {write_quoted(fact.exclusion)}"
        elif fact.is_replay_late:
            text += "; its replay is late"
        if fact.backlog_ms:
            text += f"; it needs about {fact.backlog_ms / 1000:.1f} s to replay its backlog"
        return text


class _Delayed:
    fact = exclusions.Delayed

    def read(self, text: str, _read_quoted: Read) -> Fact | None:
        match = re.fullmatch(f"is delayed by ({_NUMBER}) s", text)
        return self.fact(delay_ms=1_000 * int(match[1])) if match else None

    def write(self, fact: exclusions.Delayed, _write_quoted: Write) -> str:
        return f"is delayed by {fact.delay_ms // 1_000} s"


class _Resynchronising:
    fact = mirrors.Resynchronising
    _UNIT_BYTES: Final = {"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30}

    def read(self, text: str, _read_quoted: Read) -> Fact | None:
        pattern = rf"is being resynchronised: ({_NUMBER})% done, ({_NUMBER}(?:\.[0-9])?) ([KMG]iB) left"
        match = re.fullmatch(pattern, text)
        if match is None:
            return None
        return self.fact(percent=int(match[1]), left_bytes=round(float(match[2]) * self._UNIT_BYTES[match[3]]))

    def write(self, fact: mirrors.Resynchronising, _write_quoted: Write) -> str:
        return f"is being resynchronised: {fact.percent}% done, {mirrors.format_size(fact.left_bytes)} left"


_DISCONNECTED: Final = Sentence(statuses.NotStreaming, _NOT_STREAMING)

SENTENCES: Final[Mapping[str, Sequence[Wording]]] = {
    "ReplicaStatus.words": (
        _Primary(),
        _Lag(),
        _DISCONNECTED,
        Sentence(statuses.NotCaughtUp, NOT_CAUGHT_UP),
        Sentence(mirrors.Mounted, "is mounted"),
        Sentence(mirrors.InSync, "is in sync"),
        Sentence(mirrors.Verifying, "is in sync, and is being verified: {percent:number}% done"),
        _Resynchronising(),
    ),
    _CONNECTION: (
        _DISCONNECTED,
        Sentence(statuses.Streaming, "streams from the primary", {"timeline": 0, "on_probation": False}),
        Sentence(statuses.Streaming, f"streams from the primary{_PROBATION}", {"timeline": 0, "on_probation": True}),
        Sentence(statuses.Streaming, "streams timeline {timeline:number}", {"on_probation": False}),
        Sentence(statuses.Streaming, "streams timeline {timeline:number}" + _PROBATION, {"on_probation": True}),
        Sentence(statuses.NotAcknowledging, "is connected but has stopped acknowledging writes"),
        Sentence(statuses.NotAcknowledging, "is connected but has stopped acknowledging WAL"),
    ),
    _REMARK: (
        Sentence(statuses.SettingsPending, "a restart is pending to apply {settings:names}"),
        Sentence(statuses.SettingsLowered, "a switchover cannot lower {settings:names}"),
        Sentence(statuses.SlotRetainsWal, "the slot {slot:word} was invalidated at KeepMB", {"invalidated": True}),
        Sentence(
            statuses.SlotRetainsWal, "the slot {slot:word} retains much WAL, up to KeepMB", {"invalidated": False}
        ),
    ),
    _EXCLUSION: (
        _Delayed(),
        Sentence(exclusions.NeverPromoted, "is never promoted"),
        Sentence(
            exclusions.NotPossibleOwner, "is never promoted, because its node is not a possible owner of {primary}"
        ),
        Sentence(exclusions.NeverSynchronous, "is never synchronous"),
        Sentence(exclusions.InAnotherSite, "is in another site, for which commits do not wait"),
    ),
    "Move.because": (
        Sentence(ForcedToPrimary, "{node:word} was forced to become the primary", {"ignores_score": False}),
        Sentence(ForcedToPrimary, "an administrator forced {node:word} to become the primary", {"ignores_score": True}),
    ),
}
EVENTS: Final[Mapping[str, Callable[[Record, Read], Record]]] = {}
