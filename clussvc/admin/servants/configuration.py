"""The object Configuration: all of it as one document, and what a change would mean."""

from __future__ import annotations

import hashlib
import json
import time
from typing import Any, Final, cast

from clussvc.admin import dto, restoring
from clussvc.admin.discretion import Unprivileged
from clussvc.admin.document import BadDocument, changes_to, document_of
from clussvc.admin.dto import Plain
from clussvc.admin.ignored_values import ignored_values
from clussvc.admin.many import Ahead, Change, Supposed, prepare
from clussvc.admin.past import NoWayBack, document_of_past, past, renames
from clussvc.admin.roles import Caller, Role
from clussvc.admin.servant import Derived, Refused, Servant, change, query
from clussvc.admin.steps import steps_of
from clussvc.admin.wire import POLL_EVENTS_MAX
from clussvc.codec import to_plain
from clussvc.global_update.authorship import value_changes
from clussvc.global_update.update import AssignGroup, Update
from clussvc.groups.what_if import Changed, simulate
from clussvc.model.config import Config
from clussvc.model.records import HistoryEntry, Selection, ValueChange
from clussvc.model.reports import Report, bad_argument
from clussvc.ports import ClusterAccess

HISTORY_LATE_S = 3.0
"""How long to wait for what was changed last to stand in the history."""
_CHANGED: Final = Report(
    code="configuration-changed",
    status=5023,
    message="Somebody has changed the configuration since the difference was shown; nothing was done. Look at the"
    " difference again.",
)


class ConfigurationServant(Servant):
    """The configuration as a whole."""

    @query()
    def export(self) -> Plain:
        """Everything that administrators have said, without secrets; see :mod:`clussvc.admin.document`."""
        return document_of(self.config)

    @query()
    def suppose(self, changes: list[Change]) -> Plain:
        """What such changes as ``Cluster.change_many`` takes would change, and what would follow; none is made."""
        return self._previewer()._supposed(changes)

    @query()
    def compare(
        self, document: dict[str, Any], prune: bool = False, cursor: int | None = None, brief: bool = False
    ) -> Plain:
        """What :meth:`apply` would change, with the ``digest`` that it takes. ``steps``: how often it must be called,
        as one step of the log holds a limited number of changes. With ``cursor`` the document is left empty: wanted is
        what the configuration was at that event. With ``brief`` only ``changed``, ``digest`` and ``steps`` are
        computed."""
        previewer = self._previewer()
        changes, notes = previewer._changes(document, prune=prune, cursor=cursor)
        now, waiting = _split(self.config, changes)
        plan = {
            "changed": bool(changes),
            "digest": _digest(changes),
            "steps": len([*steps_of(now), *steps_of(waiting)]),
        }
        if brief:
            return plan
        found = previewer._supposed(now, always=bool(waiting), restores=_restores(document, cursor))
        deleted = [ValueChange(kind="group", object=name, name="Name", old=name) for _, _, (name,), _ in waiting]
        values = [*found["values"], *map(dto.change_of, deleted)]
        return {**found, **plan, "values": values, "notes": notes + found["notes"], "brief": False}

    @change(Role.ADMINISTRATOR)
    def apply(self, document: dict[str, Any], digest: str, prune: bool = False, cursor: int | None = None) -> Any:
        """Make the configuration what the document says, if the difference is still the one that was shown."""

        def build(identifier: str) -> Update:
            # Here, so that a repeated request whose first attempt has come true is not told of its own change.
            changes, _ = self._changes(document, prune=prune, cursor=cursor)
            if _digest(changes) != digest:
                raise Refused(_CHANGED)
            now, waiting = _split(self.config, changes)
            ahead = Ahead(self.access, restoring=_restores(document, cursor))
            batch = prepare(self.access, next(steps_of(now or waiting), []), identifier, self.change_on, ahead)
            if isinstance(batch, Report):
                raise Refused(batch)
            self.judged = True
            return batch

        return Derived(build)

    def _previewer(self) -> ConfigurationServant:
        """The object that computes previews. For a lower role it may suppose any change, but knows no secret."""
        if self.caller.role is Role.ADMINISTRATOR:
            return self
        access = cast("ClusterAccess", Unprivileged(self.access))
        return ConfigurationServant(access, Caller(who=self.caller.who, role=Role.ADMINISTRATOR), self.kinds)

    def _supposed(self, changes: list[Change], *, always: bool = False, restores: bool = False) -> Plain:
        if not changes and not always:
            return {"changed": False, "values": [], "notes": [], "what_if": None}
        before, access = self.config, self.access
        updates: list[Update] = []
        notes: list[str] = []
        for number, some in enumerate(steps_of(changes)):
            ahead = Supposed(access, restoring=restores)
            _place_new_groups(ahead, before)
            step = prepare(access, some, f"supposed {number}", self.change_on, ahead)
            if isinstance(step, Report):
                raise Refused(step)
            updates += step.updates
            notes += ahead.notes
            access = cast("ClusterAccess", ahead)
        values = [dto.change_of(each) for each in value_changes(before, access.config())]
        what_if = simulate(before, Changed(updates=tuple(updates)), now_ms=time.time_ns() // 1_000_000)
        return {"changed": True, "values": values, "notes": notes, "what_if": to_plain(what_if)}

    def _changes(self, document: Plain, *, prune: bool, cursor: int | None) -> tuple[list[Change], list[str]]:
        """What has to be changed, and what should be known of it."""
        try:
            if cursor is None and restoring.IDENTIFIERS in document:
                return self._changes_to_backup(document, prune=prune)
            if cursor is None:
                return changes_to(self.config, document, prune=prune), [*ignored_values(self.config, document)][:20]
            return self._changes_back(cursor)
        except BadDocument as problem:
            raise Refused(bad_argument(f"The document cannot be applied: {problem}.")) from problem
        except NoWayBack as problem:
            way = "Apply a file that was exported then (cluster /apply:FILE)"
            raise Refused(bad_argument(f"There is no way back to {cursor}: {problem}. {way}.")) from problem

    def _changes_to_backup(self, document: Plain, *, prune: bool) -> tuple[list[Change], list[str]]:
        named = [*restoring.former_names(self.config, document)]
        config = self._renamed(named)
        document, notes = restoring.fitted(config, document)
        return named + changes_to(config, document, prune=prune), notes

    def _renamed(self, renames: list[Change]) -> Config:
        """The configuration as it would be after these changes of names."""
        ahead = Supposed(self.access)
        for some in steps_of(renames):
            step = prepare(self.access, some, "former names", self.change_on, ahead)
            if isinstance(step, Report):
                raise Refused(step)
        return ahead.config()

    def _changes_back(self, cursor: int) -> tuple[list[Change], list[str]]:
        now = self.config
        since: list[HistoryEntry] = []
        reached, before = 0, 0
        self._wait_for_history(now.changes)
        while not reached:
            only = Selection(numbered=True, newest=True, before=before)
            page = self.access.history(after=0, limit=POLL_EVENTS_MAX, only=only)[::-1]
            since += [entry for entry in page if entry.cursor > cursor]
            reached = next((entry.record.number for entry in page if entry.cursor <= cursor), 0)
            if len(page) < POLL_EVENTS_MAX:
                break
            before = page[-1].cursor
        if not reached and not self._tells_values_since(cursor):
            raise NoWayBack("the history of this node does not reach back so far, or held no values then")
        found = past(now, since, reached)
        named = [*renames(found)]
        then = self._renamed(named)
        changes = changes_to(then, document_of_past(then, found), prune=False, gone=found.new)
        notes = [
            f"The history does not hold {each}; set it again if it has to be another one." for each in found.secrets
        ]
        return named + changes, notes

    def _tells_values_since(self, cursor: int) -> bool:
        """Whether every change since then would have a number. Below functional level 1 none has."""
        oldest = self.access.history(after=0, limit=1)
        reaches = bool(oldest) and (oldest[0].cursor <= cursor or oldest[0].record.name == "cluster.formed")
        raised = self.access.history(after=cursor, limit=1, only=Selection(kind="cluster.level"))
        return self.config.level > 0 and reaches and not raised

    def _wait_for_history(self, number: int) -> None:
        """What has just been changed is written a moment later."""
        until_s = time.monotonic() + HISTORY_LATE_S
        while time.monotonic() < until_s:
            newest = self.access.history(after=0, limit=1, only=Selection(numbered=True, newest=True))
            if not number or (newest and newest[0].record.number >= number):
                return
            time.sleep(0.05)


def _restores(document: Plain, cursor: int | None) -> bool:
    return cursor is not None or restoring.IDENTIFIERS in document


def _place_new_groups(ahead: Supposed, before: Config) -> None:
    """Give each group that was created on a node that owner, as the coordinator will between two steps."""
    for group in ahead.config().groups.values():
        if group.id not in before.groups and group.owner is None and group.move and group.move.to is not None:
            ahead.execute(AssignGroup(group=group.id, epoch=group.epoch, to=group.move.to, because=group.move.because))


def _split(config: Config, changes: list[Change]) -> tuple[list[Change], list[Change]]:
    """The changes that can be made now, and the deletions of parallel groups, which wait until no instance is left."""
    parallel = {config.groups[each.instance_of].name for each in config.groups.values() if each.instance_of is not None}
    now: list[Change] = []
    waiting: list[Change] = []
    for each in changes:
        (waiting if each[:2] == ("Group", "delete") and each[2][0] in parallel else now).append(each)
    return now, waiting


def _digest(changes: list[Change]) -> str:
    return hashlib.sha256(json.dumps(changes, sort_keys=True).encode()).hexdigest()
