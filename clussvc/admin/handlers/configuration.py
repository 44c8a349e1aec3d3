"""The API object Configuration: export, compare, apply, restore and undo, and previews of changes (dry runs)."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final, cast

from clussvc import api
from clussvc.admin.access import ClusterAccess
from clussvc.admin.checks.properties.type_values import initial_properties
from clussvc.admin.document import BadDocument, changes_to, document_of, with_aliases
from clussvc.admin.document.defaults import with_defaults, without_defaults
from clussvc.admin.document.desired_states import with_inherited_states
from clussvc.admin.document.draft import without_generated
from clussvc.admin.document.notes import document_notes
from clussvc.admin.document.primary_address import correct_primary_addresses
from clussvc.admin.document.schema import schema_of
from clussvc.admin.document.short_forms import expand, short_forms_of
from clussvc.admin.guard import assess_change
from clussvc.admin.handlers.base import BadArgument, DeferredUpdate, Handler, Refused, raise_if_refused
from clussvc.admin.handlers.dispatch import answers, makes
from clussvc.admin.many import DryRun, WhatIfRun
from clussvc.admin.redaction import UnprivilegedAccess
from clussvc.admin.restore import restoring
from clussvc.admin.restore.history import EarlierState, HistoryIncomplete, earlier_document, earlier_state, renames
from clussvc.admin.restore.steps import steps_of
from clussvc.admin.restore.undo import CannotUndo, last_change, state_without
from clussvc.admin.restore.undoable_operations import spans
from clussvc.admin.roles import Caller, Role
from clussvc.admin.views import shown_values
from clussvc.admin.wire import POLL_EVENTS_MAX
from clussvc.api.requests import Change, Plain, encoded, plain
from clussvc.api.support import json_steps
from clussvc.api.support.arguments import Shown
from clussvc.diagnostics.history.coverage import describe_periods, missing_periods
from clussvc.groups.impact.values import Deletion, Impact
from clussvc.model.config import Config
from clussvc.model.records import RECORDS_PER_ENTRY_MAX, HistoryEntry, Selection, ValueChange
from clussvc.model.reports import Report
from clussvc.model.suggestions import command
from clussvc.model.win32 import Win32
from clussvc.state.audit_trail import value_changes
from clussvc.state.format_versions import allowed_at_level
from clussvc.state.updates import AssignGroup, Batch, ExpectValue, RecordUndo, Update

if TYPE_CHECKING:
    from clussvc.api.results.history import Difference, Preview

HISTORY_TIMEOUT_S = 3.0
"""How long to wait for the latest change to appear in the event history."""
UNDONE_SHOWN_MAX = 10
CURSOR_MAX = 1 << 62
_NO_SUCH_EVENT: Final = (
    "This node has no such event. Use the number in the column EVENT of 'cluster events list', not the ID, which is "
    "the same for all events of a kind."
)
_CHANGED: Final = Report(
    code="configuration-changed",
    status=Win32.INVALID_STATE,
    message="The configuration has changed since the difference was shown; nothing was done. Review the difference "
    "again.",
)


class ConfigurationHandler(Handler):
    """The configuration as a whole."""

    _generated: Sequence[str] = ()
    """The random texts in the changes that were computed last."""

    @answers(api.configuration.export)
    def export(self, defaults: bool = True, aliases: bool = False) -> Plain:
        document = document_of(self.config)
        document = with_aliases(self.config, document) if aliases else document
        return document if defaults else without_defaults(document)

    @answers(api.configuration.schema)
    def schema(self) -> Plain:
        return schema_of(self.config, short_forms_of(self.access.packages()))

    @answers(api.configuration.suppose)
    def suppose(self, changes: list[Change]) -> Preview:
        return self._previewer()._preview(changes, self.access)

    @answers(api.configuration.check_values)
    def check_values(self, shown: list[Shown]) -> None:
        self._expectations(shown)

    @makes(api.configuration.expect)
    def expect(self, shown: list[Shown]) -> Update:
        expectations = self._expectations(shown)
        # Below their functional level, only this node compares the values, just before it proposes the batch.
        allowed = tuple(update for update in expectations if allowed_at_level(self.config, update))
        return Batch(updates=allowed, whole=bool(allowed))

    def _expectations(self, shown: list[Shown]) -> list[ExpectValue]:
        config = self.config
        return [raise_if_refused(shown_values.expectation(config, one, self.access)) for one in shown]

    @answers(api.configuration.secret_names)
    def secret_names(self, kind: str, name: str = "") -> dict[str, list[str]]:
        config = self.config
        return shown_values.secret_names(config, raise_if_refused(shown_values.object_of(config, kind, name)))

    @answers(api.configuration.secret_fingerprints)
    def secret_fingerprints(self, kind: str, name: str = "") -> dict[str, str]:
        config = self.config
        obj = raise_if_refused(shown_values.object_of(config, kind, name))
        return shown_values.secret_fingerprints(config, obj, self.access)

    @answers(api.configuration.compare)
    def compare(
        self, document: dict[str, Any], prune: bool = False, cursor: int | None = None, brief: bool = False
    ) -> Difference:
        previewer = self._previewer()
        changes, notes = previewer._changes(document, prune=prune, cursor=cursor)
        return self._difference(previewer, changes, notes, brief=brief, restores=_restores(document, cursor))

    def _difference(
        self, previewer: ConfigurationHandler, changes: list[Change], notes: list[str], *, brief: bool, restores: bool
    ) -> Difference:
        now, waiting = _split(self.config, changes)
        plan: Difference = {
            "changed": bool(changes),
            "digest": _digest(changes, previewer._generated),
            "steps": len([*steps_of(now), *steps_of(waiting)]),
        }
        if brief:
            return plan
        found = previewer._preview(now, self.access, always=bool(waiting), restores=restores, of_document=True)
        deleted = [ValueChange(kind="group", object=name, name="Name", old=name) for _, _, (name,), _ in waiting]
        found["impact"]["deletes"] += [encoded(Deletion(kind="group", name=each.object)) for each in deleted]
        values = [
            *(without_generated(value, previewer._generated) for value in found["values"]),
            *map(encoded, deleted),
        ]
        return {**found, **plan, "values": values, "notes": notes + found["notes"], "brief": False}

    @makes(api.configuration.apply)
    def apply(
        self, document: dict[str, Any], digest: str, prune: bool = False, cursor: int | None = None
    ) -> DeferredUpdate:
        return self._next_step(
            lambda: self._changes(document, prune=prune, cursor=cursor)[0], digest, restores=_restores(document, cursor)
        )

    @answers(api.configuration.compare_undo)
    def compare_undo(self, cursor: int, resume: bool = False) -> Difference:
        previewer = self._previewer()
        changes, notes, events = previewer._changes_to_undo(cursor, resume=resume)
        undone = [each.record.message for each in events[:UNDONE_SHOWN_MAX]]
        difference = self._difference(previewer, changes, notes, brief=resume, restores=True)
        return {**difference, "undone": undone, "undone_count": len(events)}

    @makes(api.configuration.undo)
    def undo(self, cursor: int, digest: str, resume: bool = False) -> DeferredUpdate:
        return self._next_step(
            lambda: self._changes_to_undo(cursor, resume=resume)[0], digest, restores=True, undone=cursor
        )

    @answers(api.configuration.last_change)
    def last_change(self) -> int:
        self._wait_for_history(self.config.changes)
        own = self.access.history(after=0, limit=POLL_EVENTS_MAX, only=Selection(who=self.author.who, newest=True))
        result = last_change(own, self.author.who)
        notes = self._missing(0)
        if isinstance(result, Report) and notes:
            result = replace(result, message=" ".join([result.message, *notes]))
        found = raise_if_refused(result)
        entry = next(entry for entry in own if entry.cursor == found)
        return next((span.start for span in spans(self.access) if span.has(entry)), found)

    def _next_step(
        self, compare: Callable[[], list[Change]], digest: str, *, restores: bool, undone: int = 0
    ) -> DeferredUpdate:
        """Return the first step of the changes, provided that they still have that digest.

        ``undone`` is the event whose change they undo, if any.
        """

        def build(identifier: str) -> Update:
            # Compare inside ``build``: if an earlier attempt of this request has just changed the configuration,
            # ``execute`` then returns that attempt's outcome instead of a refusal.
            changes = compare()
            if _digest(changes, self._generated) != digest:
                raise Refused(_CHANGED)
            now, waiting = _split(self.config, changes)
            dry_run = DryRun(self.access, restoring=restores)
            step = next(steps_of(now or waiting), [])
            if undone:
                dry_run.execute(RecordUndo(event=undone, partial=len(step) < len(changes)))
            batch = self.prepare_batch(dry_run, step, identifier)
            self.types_checked, self.of_document = True, True
            return batch

        return DeferredUpdate(build)

    def _previewer(self) -> ConfigurationHandler:
        """Return the handler for previews. For a lower role, it can preview any change but knows no secrets."""
        if self.caller.role is Role.ADMINISTRATOR:
            return self
        access = cast("ClusterAccess", UnprivilegedAccess(self.access))
        return ConfigurationHandler(access, Caller(who=self.caller.who, role=Role.ADMINISTRATOR), self.kinds)

    def _preview(
        self,
        changes: list[Change],
        nodes: ClusterAccess,
        *,
        always: bool = False,
        restores: bool = False,
        of_document: bool = False,
    ) -> Preview:
        """Preview the changes. ``nodes`` is the access for target checks, which use only stored values."""
        if not changes and not always:
            return {"changed": False, "values": [], "notes": [], "what_if": None, "impact": encoded(Impact())}
        before, access = self.config, self.access
        updates: list[Update] = []
        notes: list[str] = []
        self.risks = []
        for number, some in enumerate(steps_of(changes)):
            dry_run = WhatIfRun(access, restoring=restores)
            _place_new_groups(dry_run, before)
            step = self.prepare_batch(dry_run, some, f"supposed {number}")
            updates += step.updates
            notes += dry_run.notes
            access = cast("ClusterAccess", dry_run)
        notes += _lost_access_notes(before, access.config()) if of_document else ()
        values = [encoded(each) for each in value_changes(before, access.config(), to_show=True)]
        drained = [
            self.node(each.argument("name")) for each in changes if each.is_a(api.node.drain, api.node.drain_avoiding)
        ]
        what_if, impact = assess_change(nodes, before, updates, self.risks, of_document=of_document, drained=drained)
        return {
            "changed": True,
            "values": values,
            "notes": notes,
            "what_if": encoded(what_if),
            "impact": encoded(impact),
        }

    def _changes(self, document: Plain, *, prune: bool, cursor: int | None) -> tuple[list[Change], list[str]]:
        """Return the necessary changes, and notes about them."""
        self._generated = ()
        try:
            if cursor is None and restoring.IDENTIFIERS in document:
                return self._changes_to_backup(document, prune=prune)
            if cursor is None:
                return self._changes_to_file(document, prune=prune)
            return self._changes_to_event(cursor)
        except BadDocument as problem:
            raise BadArgument(
                "The document cannot be applied: {problem}.", problem=problem, keys=problem.args[1:]
            ) from problem
        except HistoryIncomplete as problem:
            raise BadArgument(
                "The configuration at event {cursor} cannot be restored: {problem}. {remedy}.",
                cursor=cursor,
                problem=problem,
                remedy="Apply a file that was exported at that time (cluster config apply FILE)",
            ) from problem

    def _changes_to_file(self, document: Plain, *, prune: bool) -> tuple[list[Change], list[str]]:
        config = self.config
        draft = expand(self, config, with_defaults(document, config))
        self._generated = draft.generated
        document = with_inherited_states(config, draft.document, prune=prune)
        groups = document.get("groups", {})
        notes = correct_primary_addresses(config, groups)
        changes = changes_to(config, document, prune=prune, initial=partial(initial_properties, self.access, config))
        # A later step would find a part of what a short form creates, and take it for the whole.
        if draft.created and len([*steps_of(_split(config, changes)[0])]) > 1:
            raise BadDocument("it needs several steps; first apply the new templates and volumes in a smaller file")
        return changes, [*draft.notes, *notes, *document_notes(config, groups)][:20]

    def _changes_to_backup(self, document: Plain, *, prune: bool) -> tuple[list[Change], list[str]]:
        named = [*restoring.renames_to_backup(self.config, document)]
        config = self._renamed(named)
        document, notes = restoring.fit_to_cluster(config, document)
        notes += () if prune else restoring.kept_objects(config, document)
        return named + changes_to(config, document, prune=prune), notes

    def _renamed(self, renames: list[Change]) -> Config:
        """Return the configuration as it would be after these renames."""
        dry_run = WhatIfRun(self.access)
        for some in steps_of(renames):
            self.prepare_batch(dry_run, some, "former names")
        return dry_run.config()

    def _changes_since(self, cursor: int, number: int) -> tuple[list[HistoryEntry], int]:
        """Return the events with changes after the cursor, newest first, and the number of the change before them or 0.

        ``number`` is the latest change.
        """
        since: list[HistoryEntry] = []
        reached, before = 0, 0
        self._wait_for_history(number)
        while not reached:
            only = Selection(numbered=True, newest=True, before=before)
            page = self.access.history(after=0, limit=POLL_EVENTS_MAX, only=only)[::-1]
            since += [entry for entry in page if entry.cursor > cursor]
            reached = next((entry.record.number for entry in page if entry.cursor <= cursor), 0)
            if len(page) < POLL_EVENTS_MAX:
                break
            before = page[-1].cursor
        return since, reached

    def _changes_to_undo(self, cursor: int, *, resume: bool) -> tuple[list[Change], list[str], list[HistoryEntry]]:
        """Return the changes that undo an event's change, notes about them, and the events of that change."""
        self._generated = ()
        now = self.config
        first = cursor - cursor % RECORDS_PER_ENTRY_MAX
        since = [each for each in self._changes_since(first - 1, now.changes)[0] if each.record.number <= now.changes]
        since.reverse()
        span = next((span for span in spans(self.access) if span.start == cursor), None)
        events = [each for each in since if (span.has(each) if span else each.cursor < first + RECORDS_PER_ENTRY_MAX)]
        try:
            named = self.access.history(after=cursor - 1, limit=1) if 0 < cursor < CURSOR_MAX else []
            if not named or named[0].cursor != cursor:
                raise CannotUndo(cursor, self._missing(cursor - 1, cursor + 1) or [_NO_SUCH_EVENT])
            if span and not span.operation.ended:
                raise CannotUndo(cursor, [f"Operation {span.operation.number} is still running; cancel it first."])
            if not events:
                raise CannotUndo(cursor, [f"It changed nothing that an export contains: {named[0].record.message}"])
            since = [each for each in since if each.cursor >= events[0].cursor]
            if len(since) != now.changes - events[0].record.number + 1:
                raise CannotUndo(cursor, ["Some later changes are unknown.", *self._missing(cursor)])
            own = {each.cursor for each in events}
            later = [each for each in since if each.cursor not in own]
            found = state_without(now, events, later, cursor=cursor, check=not resume)
            return *self._changes_to_state(found, desired_states=True), events
        except BadDocument as problem:
            raise Refused(CannotUndo(cursor, [f"The reason: {problem}."]).report) from problem
        except CannotUndo as problem:
            raise Refused(problem.report) from problem

    def _missing(self, after: int, before: int = 0) -> list[str]:
        """Return a note if the event history lacks events between two cursors."""
        return describe_periods(missing_periods(self.access.history, Selection(before=before), after))

    def _changes_to_event(self, cursor: int) -> tuple[list[Change], list[str]]:
        now = self.config
        since, reached = self._changes_since(cursor, now.changes)
        if not reached and not self._history_complete_since(cursor):
            raise HistoryIncomplete(
                "this node's event history does not reach back that far, or did not record values then"
            )
        return self._changes_to_state(earlier_state(now, since, reached))

    def _changes_to_state(self, found: EarlierState, *, desired_states: bool = False) -> tuple[list[Change], list[str]]:
        named = [*renames(found)]
        then = self._renamed(named)
        changes = changes_to(
            then, earlier_document(then, found, desired_states=desired_states), prune=False, gone=found.new
        )
        notes = [
            f"The event history does not store the secret {name} of {object_name}; set it again if it has to change."
            for object_name, name in found.secrets
        ]
        return named + changes, notes + found.notes

    def _history_complete_since(self, cursor: int) -> bool:
        """Return whether every change since the cursor is numbered. A history from before an upgrade may not be."""
        oldest = self.access.history(after=0, limit=1)
        reaches = bool(oldest) and (oldest[0].cursor <= cursor or oldest[0].record.name == "cluster.formed")
        raised = self.access.history(after=cursor, limit=1, only=Selection(kind="cluster.level"))
        return reaches and not raised

    def _wait_for_history(self, number: int) -> None:
        """Wait for the latest change, which is written to the event history shortly after it is applied."""
        until_s = time.monotonic() + HISTORY_TIMEOUT_S
        while time.monotonic() < until_s:
            newest = self.access.history(after=0, limit=1, only=Selection(numbered=True, newest=True))
            if not number or (newest and newest[0].record.number >= number):
                return
            time.sleep(0.05)


def _restores(document: Plain, cursor: int | None) -> bool:
    return cursor is not None or restoring.IDENTIFIERS in document


def _lost_access_notes(before: Config, after: Config) -> list[str]:
    """Warn of a change that turns off the HTTP API or the console, as one does that goes back to before their setup."""
    notes = []
    if before.setting("HttpApi") == "1" and after.setting("HttpApi") != "1":
        notes.append(f"This change turns off the HTTP API. To turn it on again: {command('api', 'enable')}")
    old_port, new_port = before.setting("ConsolePort"), after.setting("ConsolePort")
    if new_port == "0" and old_port != "0":
        notes.append("This change turns off the web console, because it sets ConsolePort to 0.")
    elif old_port not in ("", "0") and not new_port:
        notes.append(f"This change removes ConsolePort, which turns off the web console on port {old_port}.")
    return notes


def _place_new_groups(dry_run: WhatIfRun, before: Config) -> None:
    """Assign each newly created group to its requested node, as the coordinator will between two steps."""
    for group in dry_run.config().groups.values():
        if group.id not in before.groups and group.owner is None and group.move and group.move.to is not None:
            dry_run.execute(
                AssignGroup(group=group.id, epoch=group.epoch, to=group.move.to, because=group.move.because)
            )


def _split(config: Config, changes: list[Change]) -> tuple[list[Change], list[Change]]:
    """Split off the deletions of parallel groups, which must wait until no instance is left."""
    parallel = {config.groups[each.instance_of].name for each in config.groups.values() if each.instance_of is not None}
    now: list[Change] = []
    waiting: list[Change] = []
    for each in changes:
        (waiting if each.is_a(api.group.delete) and each.argument("name") in parallel else now).append(each)
    return now, waiting


def _digest(changes: list[Change], generated: Sequence[str]) -> str:
    """Return the digest of the changes without their random texts, which each comparison draws anew."""
    if not generated:
        return json_steps.digest(plain(changes))
    text = "".join(piece.decode() for piece in json_steps.pieces(plain(changes), sort_keys=True))
    for random_text in generated:
        text = text.replace(random_text, "")
    return json_steps.digest(text)
