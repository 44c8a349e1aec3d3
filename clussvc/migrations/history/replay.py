"""Replays the events of one group between two gaps, to find its outages and its time in service.

An outage begins when an online resource of the group stops being online, or a resource fails to start. It ends when all
of these are online again. A resource that an administrator takes offline does not count, unless its group was
deleted while it ran and the deletion was undone. A group is also down while its owner is cut off from the network of an
address that is online.
"""

from __future__ import annotations

from bisect import bisect
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from itertools import islice
from typing import Final

from clussvc.migrations.history import states
from clussvc.migrations.history.losses import LOSSES, Onset, find_onsets
from clussvc.migrations.history.outages import NETWORK, ReplayedOutage
from clussvc.migrations.history.sentences import (
    CLUSTER_OUTAGE,
    CUT_OFF,
    DELETED,
    MOVED,
    NODE_OUTAGE,
    RECONNECTED,
    STATE,
    TRIMMED,
    affected_resources,
    delay_of,
    former_names,
    is_link_loss,
    is_move_after_network_failure,
    is_noticed_at_once,
    is_online_unwanted,
    is_quorum_loss,
    is_unlocated,
    reported_late_ms,
    silences_in,
    undone_change,
)
from clussvc.model.records import HistoryEntry, Record
from clussvc.model.reports import Severity

_PLANS: Final = ("group.moving", "group.stopping", "group.restarting", "resource.restarting", "node.stopping")
_REMOVALS: Final = ("resource.wanted_offline", DELETED, MOVED, "group.wanted_offline", "group.instance_removed")
_START_REQUESTS: Final = ("group.wanted_online", "resource.wanted_online")
_STATES: Final = ("resource.online", "resource.offline", "resource.failed")
_STARTING: Final = ("group.moved", "group.placed", "resource.online")
_AUTONOMOUS_RUNS: Final = ("group.kept_running", "group.started_alone")
REPLAYED: Final = (
    *(*LOSSES, *_PLANS, *_REMOVALS, NODE_OUTAGE, CLUSTER_OUTAGE),
    *(CUT_OFF, RECONNECTED, *_AUTONOMOUS_RUNS),
    *("group.moved", "group.placed", "group.released", "group.online", "group.created", "group.deleted"),
    *(*_START_REQUESTS, *_STATES),
)
"""The events that decide when a group was down."""
_STATE_EVIDENCE: Final = frozenset((*REPLAYED, STATE, "group.instance_added"))
_LOOKAHEAD: Final = 1_000
"""How many of a group's events are read to infer a state that was not recorded."""

_DELETION_MS: Final = 60_000
"""A resource that is deleted this shortly before its group counts as deleted with it."""


class GroupHistory:
    """The state and the outages of one group, replayed from events."""

    def __init__(
        self,
        names: Collection[str],
        resources: Collection[str],
        entries: Sequence[HistoryEntry],
        onsets: Mapping[int, Onset] | None = None,
        networks: Mapping[str, Collection[str]] | None = None,
        began_ms: int | None = None,
    ) -> None:
        """``networks`` has the group's address resources by client network. All names must include the former ones.

        ``onsets`` are computed if they are not given. ``began_ms`` is when the history begins, if the group may be
        older.
        """
        self.owner = ""
        self.online: set[str] = set()
        self.outages: list[ReplayedOutage] = []
        self.placed: HistoryEntry | None = None
        self.switched_ms: list[int] = []
        """The times at which the group began and ceased to be in service (online or in an outage), alternately."""
        self._plan: list[HistoryEntry] = []
        self._alive_ms = 0
        """When a resource last came online."""
        self._taken_offline: HistoryEntry | None = None
        """The event with which the group last ceased to be in service."""
        self._wanted_ms = 0
        """When the group was last requested to start after it had been taken offline."""
        self._resources = resources
        self._stopped: dict[str, bool] = {}
        """The resources that were requested to go offline, and whether a later report shows them online."""
        self._unconfirmed: set[str] = set()
        """The resources that were online at a request to stop, and of which the owner has reported nothing since."""
        self._entries = entries
        self._networks = networks or {}
        self._network_of: dict[str, str] = {}
        """The network of each address, according to the latest state."""
        self._cut_off: dict[tuple[str, str], HistoryEntry] = {}
        """The events of the nodes that are cut off now, by node and network."""
        self._deleted: list[HistoryEntry] = []
        """The latest deletion of resources that were in service, followed by that of the group."""
        self._onsets = find_onsets(entries) if onsets is None else onsets
        self._losses = [each for each in entries if each.record.name in LOSSES and each.cursor in self._onsets]
        self.initial: HistoryEntry | None = None
        """The state from which the replay began."""
        self._lacks_state = True
        self._ours = {"group": frozenset(names), "resource": frozenset(resources)}
        self._replay(began_ms)

    def _replay(self, began_ms: int | None) -> None:
        ours = self._ours
        if began_ms is not None:
            self._resume(began_ms)
        for position, entry in enumerate(self._entries):
            record = entry.record
            if record.name in (STATE, TRIMMED):
                if record.name == STATE and record.object in ours["group"]:
                    self._read_state(position, entry)
                continue
            if record.kind != "resource":
                self._track_networks(entry)
            if (
                record.object in ours.get(record.kind, ())
                or (record.kind, record.object) == ("node", self.owner)
                or (record.kind == "cluster" and record.name in REPLAYED)
                or (self._is_of_network(record) and record.node == self.owner)
            ):
                self._apply(entry, record)
                self._track_service(entry)

    def _read_state(self, position: int, state: HistoryEntry) -> None:
        self._network_of = states.networks_in(state.record)
        if state.record.because == states.JOINED:
            for change in state.record.changes:
                self._stopped.pop(change.object, None)
            self._restore(state)
        elif self._lacks_state:
            # A snapshot is dated by its installation, and older events may follow it.
            following = (later for later in islice(self._entries, position, None) if later.cursor > state.cursor)
            self._restore(replace(state, at_ms=min(state.at_ms, next(following, state).at_ms)))

    def _resume(self, at_ms: int) -> None:
        """Assume the state that the first events imply, if none was recorded there."""
        own = (entry for entry in self._entries if entry.record.object in self._ours.get(entry.record.kind, ()))
        replayed = (entry for entry in own if entry.record.name in _STATE_EVIDENCE)
        state = states.initial_state([*islice(replayed, _LOOKAHEAD)], at_ms)
        if state is not None:
            self._restore(state)

    def _restore(self, state: HistoryEntry) -> None:
        """Add what a recorded state knows to what the events so far have shown."""
        self.initial = self.initial or state
        self._lacks_state = state.record.because == states.INFERRED
        self.owner = state.record.node
        self.online |= states.resources_in(state.record, states.ONLINE, self._resources)
        if self.open is None:
            self._mark_down(
                state, states.resources_in(state.record, states.DOWN, self._resources), Onset(at_least=True)
            )
        self._track_service(state)
        self._apply_network(state, self.open)

    @property
    def open(self) -> ReplayedOutage | None:
        """The current outage, if there is one."""
        return self.outages[-1] if self.outages and self.outages[-1].missing else None

    def _apply(self, entry: HistoryEntry, record: Record) -> None:
        if record.name in _AUTONOMOUS_RUNS:
            self._correct_outage(record, entry.at_ms)
            return
        missing: set[str] = set()
        if record.name in _REMOVALS and self.online and self.open is None:
            self._anticipate_loss(entry)
        self._track_unconfirmed(record)
        if record.name not in _STATES:
            self._track_deletion(entry)
            if record.name in _START_REQUESTS and self._stopped and not (self.online or self.open):
                self._wanted_ms = entry.at_ms
            self._track_requests(record)
        elif record.object in self._stopped:
            # The owner sent this report before it read the request, or while it was stopping the resource.
            is_online = record.name == "resource.online"
            self._stopped[record.object] = is_online
            if is_online:
                self._alive_ms = entry.at_ms
            return
        if (outage := self.open) is not None:
            outage.steps.append(entry)
            missing = outage.missing
        match record.name:
            case "group.moved" | "group.placed":
                self.owner, self.placed, self._plan = record.node, entry, []
            case "resource.online":
                self.owner, self._alive_ms = record.node, entry.at_ms
                self.online.add(record.object)
                missing.discard(record.object)
            case "resource.failed" if self.owner == record.node or not (self.owner or self.placed or self.outages):
                if outage is not None and reported_late_ms(record):
                    self._backdate_outage(entry)
                self._mark_down(entry, {record.object}, self._onset_of_failure(record))
            case "resource.failed":
                self._backdate_outage(entry)
            case "resource.offline":
                self._mark_down(entry, {record.object} & self.online, None)
            case name if name in _REMOVALS:
                unwanted = affected_resources(record)
                self.online -= unwanted if record.kind == "resource" else set(self.online)
                missing -= unwanted if record.kind == "resource" else set(missing)
            case "resource.renamed":
                _rename(record, self.online, missing)
            case "group.online":
                missing.clear()
            case name if name in _PLANS:
                self._plan = self._plan or [entry]
            case name if name in (*LOSSES, "group.released"):
                self._mark_down(entry, set(self.online), self._onsets.get(entry.cursor))
                self.owner = ""
            case "cluster.outage":
                self._mark_down(entry, set(), self._onsets.get(entry.cursor))
        if self._cut_off or NETWORK in missing or (outage is not None and outage.doubtful_ms == 0):
            self._apply_network(entry, outage)
        if self._plan and outage is not None and not missing:
            self._plan = [each for each in self._plan if each.record.name in ("group.moving", "node.stopping")]

    def _correct_outage(self, record: Record, at_ms: int) -> None:
        """Withdraw the outage that the loss of the node seemed to cause, or end it at the last unrecorded start."""
        outage = self.outages[-1] if self.outages else None
        if outage is None:
            return
        if record.name == "group.started_alone":
            outage.doubtful_ms = 0
            outage.restarted_ms = at_ms - delay_of(record.because)
        elif outage.cause.name in LOSSES and outage.cause.object == record.node:
            self.online |= set(self.outages.pop().missing_resources)

    def _backdate_outage(self, failure: HistoryEntry) -> None:
        """Begin the last outage at an earlier failure that its node could report only after the outage was known."""
        if not self.outages:
            return
        outage = self.outages[-1]
        failed_ms = failure.at_ms - reported_late_ms(failure.record)
        previous_end_ms = self.outages[-2].ended_ms if len(self.outages) > 1 else None
        served_from_ms = max([previous_end_ms or 0, *self.switched_ms[::2]])
        if not served_from_ms <= failed_ms < outage.began_ms:
            return
        added_ms = outage.began_ms - failed_ms
        outage.failed_ms = None  # No part of it was planned.
        outage.onset = replace(
            outage.onset,
            earlier_ms=outage.onset.earlier_ms + added_ms,
            # The resource may have been restarted in between.
            uncertainty_ms=outage.onset.uncertainty_ms + added_ms,
            planned=False,
        )

    def _track_unconfirmed(self, record: Record) -> None:
        """Count a resource as lost with its owner if its stop was withdrawn before the owner had acted on it."""
        if record.name in _STATES or record.name == "resource.deleted":
            self._unconfirmed.discard(record.object)
        elif record.name == MOVED:
            self._unconfirmed -= affected_resources(record)
        elif record.name == "group.wanted_offline":
            self._unconfirmed |= self.online
        elif record.name == "resource.wanted_offline":
            self._unconfirmed |= self.online & affected_resources(record)
        elif record.name in ("group.released", "group.moved"):
            self._unconfirmed.clear()
        elif record.name in LOSSES:
            self.online |= self._unconfirmed - self._stopped.keys()
            self._unconfirmed.clear()

    def _track_requests(self, record: Record) -> None:
        match record.name:
            case "group.created" | "group.instance_added":
                self._lacks_state = False
            case "group.wanted_offline":
                self._stopped = dict.fromkeys(self._resources, False)
            case "resource.wanted_offline":
                self._stopped |= dict.fromkeys(affected_resources(record), False)
            case "resource.deleted":
                self._stopped.pop(record.object, None)
            case "group.online":
                started = {name for name, is_online in self._stopped.items() if is_online}
                if is_online_unwanted(record):
                    self._unconfirmed |= started
                else:
                    # Setting PersistentState starts a resource without a request in the history.
                    self.online |= started
                    self._stopped = {}
            case name if name in _START_REQUESTS:
                self._stopped = {}

    def _track_service(self, entry: HistoryEntry) -> None:
        in_service, was_in_service = bool(self.online or self.open), bool(len(self.switched_ms) % 2)
        if in_service and not was_in_service:
            self.switched_ms.append(self.open.began_ms if self.open else entry.at_ms)
        elif was_in_service and not in_service:
            # A command is dated when it arrives, and may be committed after events with later dates.
            self.switched_ms.append(max(entry.at_ms, self.switched_ms[-1]))
            self._taken_offline = entry

    def _is_of_network(self, record: Record) -> bool:
        return record.name in (CUT_OFF, RECONNECTED) and record.object in self._networks

    def _track_networks(self, entry: HistoryEntry) -> None:
        record = entry.record
        if self._is_of_network(record):
            # The network may have been renamed since the node was cut off.
            same = [name for name, each in self._networks.items() if each is self._networks[record.object]]
            for name in same:
                self._cut_off.pop((record.node, name), None)
            if record.name == CUT_OFF:
                self._cut_off[record.node, record.object] = entry
        elif record.name in LOSSES and self._cut_off:
            self._cut_off = {key: each for key, each in self._cut_off.items() if key[0] != record.object}

    def _has_address_on(self, network: str) -> bool:
        addresses = self._networks[network]
        recorded = (self._network_of.get(name, network) for name in self.online.intersection(addresses))
        return any(self._networks.get(name) is addresses for name in recorded)

    def _apply_network(self, entry: HistoryEntry, outage: ReplayedOutage | None) -> None:
        """Begin, extend or end the outage according to the owner's networks. ``outage`` was open before this event."""
        own = (each for (node, _), each in self._cut_off.items() if node == self.owner)
        cut = next((each for each in own if self._has_address_on(each.record.object)), None)
        outage = outage or self.open
        is_certain = cut is not None and not is_unlocated(cut.record)
        if outage is not None and outage.doubtful_ms == 0 and (is_certain or outage.missing - {NETWORK}):
            outage.doubtful_ms = entry.at_ms
        if cut is None:
            if outage is not None:
                outage.missing.discard(NETWORK)
            return
        cut_ms = cut.at_ms - delay_of(cut.record.because)
        if outage is None:
            began_ms = max([cut_ms, *self.switched_ms[-1:], *(each.ended_ms or 0 for each in self.outages[-1:])])
            began_ms = began_ms if cut is entry else entry.at_ms
            # Only the loss of a link is reported at once. A silence is dated if its report says how long it has lasted.
            is_dated = cut is not entry or cut_ms < cut.at_ms or is_link_loss(cut.record)
            onset = Onset(earlier_ms=cut.at_ms - began_ms, at_least=is_certain and not is_dated)
            outage = ReplayedOutage(
                [cut] if cut is entry else [cut, entry], onset=onset, doubtful_ms=None if is_certain else 0
            )
            self.outages.append(outage)
        elif outage.planned:
            outage.failed_ms = max(outage.began_ms, cut_ms)
            outage.setbacks.append(ReplayedOutage([cut], onset=Onset(earlier_ms=cut.at_ms - cut_ms)))
        outage.missing.add(NETWORK)

    def _track_deletion(self, entry: HistoryEntry) -> None:
        """Remember the deletion of a running group, and make it the start of an outage if it is undone."""
        record, deleted = entry.record, self._deleted
        down = self.open.missing if self.open else ()
        if record.name == "resource.deleted" and (record.object in self.online or record.object in down):
            self._deleted = [*(each for each in deleted if entry.at_ms - each.at_ms < _DELETION_MS), entry]
        elif record.name == "group.deleted":
            resources = [each for each in deleted if entry.at_ms - each.at_ms < _DELETION_MS]
            self._deleted = [*resources, entry] if resources else []
        elif record.name == "group.created":
            self._deleted = []
            if deleted and deleted[-1].record.name == "group.deleted" and undone_change(record):
                self.outages.append(ReplayedOutage([deleted[-1]], {each.record.object for each in deleted[:-1]}))

    def _anticipate_loss(self, entry: HistoryEntry) -> None:
        """Begin the outage if the owner was already lost at this event, although its loss is recorded only later."""
        later = islice(self._losses, bisect(self._losses, entry.cursor, key=lambda each: each.cursor), None)
        loss = next((each for each in later if each.record.object == self.owner), None)
        if loss is not None and loss.at_ms - self._onsets[loss.cursor].earlier_ms < entry.at_ms:
            self._mark_down(loss, set(self.online), self._onsets[loss.cursor])

    def _onset_of_failure(self, record: Record) -> Onset:
        late_ms = reported_late_ms(record)
        return Onset(
            earlier_ms=late_ms,
            # The restart is reported late too, so the resource may have been back for most of that time.
            uncertainty_ms=late_ms,
            at_least=record.object in self.online and not is_noticed_at_once(record),
        )

    def _mark_down(self, entry: HistoryEntry, resources: set[str], onset: Onset | None) -> None:
        """Add resources to the current outage, or begin one. ``onset`` is None if the event is no failure in itself."""
        if resources and self.open is None:
            self._add_outage(self._begin(entry, onset), entry)
        elif self.open is None:
            return
        outage = self.outages[-1]
        outage.missing |= resources
        self.online -= resources
        if onset is None or onset.planned or (_is_return(entry) and not onset.reports):
            return
        is_new_loss = entry.record.name in LOSSES and entry.cursor != outage.steps[0].cursor
        if not (is_new_loss or outage.planned):
            return
        setback = ReplayedOutage([entry], onset=onset)
        if outage.planned or setback.began_ms > outage.began_ms:
            outage.setbacks.append(setback)
        if outage.planned:
            outage.failed_ms = max(outage.began_ms, setback.began_ms)
        if is_new_loss:
            self._note_unrecorded_start(outage, setback)

    def _add_outage(self, outage: ReplayedOutage, entry: HistoryEntry) -> None:
        """Add a new outage, without the time for which the group was taken offline before the outage became known."""
        stop, is_out_of_service = self._taken_offline, len(self.switched_ms) % 2 == 0
        if stop is not None and is_out_of_service and entry.record.name == "resource.failed":
            previous_end_ms = self.outages[-1].ended_ms if self.outages else None
            before = _not_before(outage, max(previous_end_ms or 0, self.switched_ms[-2]))
            if before.began_ms < stop.at_ms:
                self.outages.append(ReplayedOutage([*before.steps, stop], onset=before.onset))
        self.outages.append(_not_before(outage, min(self._wanted_ms, entry.at_ms)))

    def _note_unrecorded_start(self, outage: ReplayedOutage, loss: ReplayedOutage) -> None:
        """An owner runs its groups until its lease ends, but can record nothing once the other voters are gone."""
        own = (each.record for each in (loss.steps[0], *loss.onset.reports) if each.record.node == self.owner)
        reason = next((each.because for each in own if is_quorum_loss(each.because)), None)
        steps = [each for each in outage.steps if each.record.name in REPLAYED and each.at_ms < loss.began_ms]
        if reason is not None and steps and steps[-1].record.name in _STARTING:
            recorded_ms = max(each.at_ms for each in self._entries if each.at_ms < loss.began_ms)
            silent_from_ms = [loss.began_ms - each for each in silences_in(reason).values()]
            if (from_ms := max([recorded_ms, *silent_from_ms])) < loss.began_ms:
                outage.unrecorded.append((self.owner, from_ms, loss.began_ms))

    def _begin(self, entry: HistoryEntry, onset: Onset | None) -> ReplayedOutage:
        if self._plan and (onset is None or entry.at_ms - onset.earlier_ms >= self._plan[0].at_ms):
            plan = self._plan[0]
            forced = is_move_after_network_failure(plan.record)
            later_ms = max(0, self._alive_ms - plan.at_ms) if self.outages else 0
            planned = not forced and not _follows_failure(plan.record)
            # A group that must stop first waits for its own dependents.
            doubt_ms = max(0, entry.at_ms - plan.at_ms - later_ms) if _follows_failure(plan.record) else 0
            onset = Onset(earlier_ms=-later_ms, uncertainty_ms=doubt_ms, planned=planned, at_least=forced)
            return ReplayedOutage([plan, entry], onset=onset)
        outage = ReplayedOutage([entry], onset=onset or Onset())
        if outage.onset.reports or entry.record.name == "resource.failed":
            # A resource that came online is a later sign of life.
            return _not_before(outage, min(self._alive_ms, entry.at_ms))
        return outage


def _not_before(outage: ReplayedOutage, at_ms: int) -> ReplayedOutage:
    """Return the outage without the part that precedes this time."""
    cut_ms = at_ms - outage.began_ms
    if not at_ms or cut_ms <= 0:
        return outage
    onset = outage.onset
    uncertainty_ms = max(0, onset.uncertainty_ms - cut_ms)
    return replace(outage, onset=replace(onset, earlier_ms=onset.earlier_ms - cut_ms, uncertainty_ms=uncertainty_ms))


def _rename(record: Record, *sets: set[str]) -> None:
    for old in former_names(record):
        for names in sets:
            if old in names:
                names.remove(old)
                names.add(record.object)


def _follows_failure(record: Record) -> bool:
    """Return whether a group stops for a constraint because something else has failed."""
    return record.name == "group.stopping" and record.severity is Severity.WARNING


def _is_return(entry: HistoryEntry) -> bool:
    return entry.record.name == "node.up"
