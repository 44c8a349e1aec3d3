"""The dry run of a deployment, and its two changes of the configuration: before and after the rollout."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final, cast

from clussvc.admin.access import ClusterAccess
from clussvc.admin.checks.properties.property_mistakes import mistake_notes
from clussvc.admin.checks.properties.type_values import verdict_notes
from clussvc.admin.checks.rights.lost_users import lost_user_refusal
from clussvc.admin.checks.rights.sharing import sharing_refusal
from clussvc.admin.document import BadDocument
from clussvc.admin.document.draft import without_generated
from clussvc.admin.document.notes import document_notes
from clussvc.admin.document.short_forms import expand
from clussvc.admin.guard import revealed_secrets
from clussvc.admin.handlers.base import BadArgument, Handler, Refused, raise_if_refused
from clussvc.admin.many import DryRun, WhatIfRun
from clussvc.admin.redaction import UnprivilegedAccess, redactor_of_call, texts_in
from clussvc.api.requests import Change, encoded, plain
from clussvc.api.support.deployments import GroupPlan, Source
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.reports import Report
from clussvc.model.resources.deployments import RUNNING, Revision
from clussvc.model.states import ResourceState
from clussvc.model.win32 import Win32
from clussvc.rollouts.deployment.handler import aftermath, comparison, omissions, pruning, revisions, rollback_notes
from clussvc.rollouts.deployment.handler.hook_plan import groups_to_back_up, hooks_of
from clussvc.rollouts.deployment.handler.preflight import preflight
from clussvc.rollouts.deployment.handler.running import as_running
from clussvc.rollouts.deployment.handler.target import NoSuchRevision, Target, early_changes, late_changes, target_of
from clussvc.rollouts.deployment.handler.task_notes import task_notes
from clussvc.state.audit_trail import value_changes
from clussvc.state.replication.risks import replication_risks
from clussvc.state.updates import Batch, RecordRevision, Update

if TYPE_CHECKING:
    from clussvc.api.results.deployments import Comparison, Preflight

NOTES_MAX: Final = 20


class _Rehearsal(WhatIfRun):
    """A dry run of the late changes. Nothing runs in it, so a dependency on what has yet to start can be added."""

    def __init__(self, access: ClusterAccess, *, restoring: bool) -> None:
        super().__init__(access, restoring=restoring)
        resources = self._config.resources
        offline = {key: replace(resource, state=ResourceState.OFFLINE) for key, resource in resources.items()}
        self._config = replace(self._config, resources=offline)

    def outcome(self, before: Config) -> Config:
        """Return the resulting configuration, with the states that the resources had before."""
        resources = dict(self._config.resources)
        for key in resources.keys() & before.resources.keys():
            resources[key] = replace(resources[key], state=before.resources[key].state)
        return replace(self._config, resources=resources)


class Phases:
    """One request about a deployment. All methods raise Refused."""

    def __init__(self, handler: Handler, source: Source, plans: Sequence[GroupPlan]) -> None:
        self._handler, self._source, self._plans = handler, source, plans
        self._before = handler.access.config()
        self._keeps_users = not source.revert  # A revert returns to what ran, so no program gains anything.

    def compare(self) -> Comparison:
        """Validate all changes, and plan the deployment."""
        with _as_refusal():
            target = self._target()
            after = self._rehearse(target, self._stage(WhatIfRun, target, "supposed"))
            # The new resources are created before the old ones are deleted, so no single batch shows a replacement.
            raise_if_refused(None if self._source.revert else lost_user_refusal(self._before, after))
            pruning.require_updated_rules(self._before, after, target.groups, target.deleted)
            running = self._running(target)
            comparison.require_room(self._before, after)
            if running is not self._before:
                comparison.require_room(running, after)
            plans = comparison.plans_of(self._before, running, after, target)
            notes = [
                *target.notes,
                *self._rollback_notes(after, target),
                *comparison.notes_of(self._before, running, after, target, lists_resources=not self._source.resource),
            ]
            untested = [plan.name for plan in plans if comparison.stays_untested(self._before, after, plan)]
            notes[:0] = [*self._sharing_notes(after), *self._untested_notes(plans, untested)]
            notes += comparison.catch_up_notes(self._before, running, target)
            notes += task_notes(self._before, after)
            notes += mistake_notes(self._before, after)
            notes += verdict_notes(self._handler.access, self._before, after)
            if self._source.document is not None:
                omissions.require_secrets(self._before, after, target.groups, plans)
                notes += omissions.notes_of(self._before, target.groups)
                notes += document_notes(self._before, target.groups)
        changes = [*value_changes(running, after, to_show=True)] or [*value_changes(self._before, after, to_show=True)]
        values = [without_generated(encoded(change), target.generated) for change in changes]
        result: Comparison = {"groups": [*map(encoded, plans)], "values": values, "notes": notes[:NOTES_MAX]}
        found = (*replication_risks(self._before, after), *revealed_secrets(self._before, after))
        risks = [*dict.fromkeys((*self._handler.risks, *found))]
        result["risks"] = [risk.text for risk in risks]
        result["risk_details"] = [*map(encoded, risks)]
        if untested:
            result["untested"] = untested
        hooks = hooks_of(running, after, plans)
        result["hooks"] = [*map(encoded, hooks)]
        if backed_up := groups_to_back_up(after, plans, hooks):
            result["backed_up"] = backed_up
        return result

    def preflight(self, node: NodeId | None) -> Preflight:
        """Check the proposed values on the nodes. For a revert, those have been stored already."""
        after = self._before
        if not self._source.revert:
            with _as_refusal():
                target = self._target()
                after = self._rehearse(target, self._stage(WhatIfRun, target, "supposed"))
        result = preflight(self._handler.access, after, self._plans, node)
        redactor = redactor_of_call(self._handler.access.redactor(), plain(self._source), texts_in(result))
        return cast("Preflight", redactor.redact_nested(result))

    def outcome(self) -> Config:
        """Return the configuration as the deployment would leave it, for the check of a token's rights."""
        self._keeps_users = False  # That check denies it, whereas the refusal would suggest User=root.
        with _as_refusal():
            target = self._target()
            return self._rehearse(target, self._stage(WhatIfRun, target, "supposed"))

    def reverted(self) -> Config:
        """Return the configuration as a revert would leave it, without the stored changes that do not run yet."""
        with _as_refusal():
            return self._running(self._target())

    def stage(self, identifier: str) -> Update:
        """Return the batch with the early changes, the pins and the new revisions."""
        with _as_refusal():
            target = self._target()
            staged = self._stage(DryRun, target, identifier)
            after = staged.config() if self._source.revert else self._rehearse(target, staged)
        running = self._running(target)
        for plan, group in self._groups(staged.config()):
            _add(staged, comparison.pin_updates(running, staged.config(), group))
            if not self._source.revert:
                _add(staged, [self._new_revision(plan, after, group, target)])
        return Batch(updates=tuple(staged.updates), whole=True)

    def complete(self, identifier: str) -> Update:
        """Return the batch with the late changes."""
        dry_run = DryRun(self._handler.access, restoring=self._source.revert)
        self._repair(dry_run)
        with _as_refusal():
            target = self._target()
            self._prepare(dry_run, late_changes(self._before, target), identifier)
        for _, group in self._groups(dry_run.config()):
            _add(dry_run, [comparison.unpin_idle(dry_run.config(), group)])
            if not self._source.revert:
                # Resources fill in some of their properties when they first start.
                revision = self._filled(group.revisions[-1], dry_run.config(), group, target)
                _add(dry_run, [RecordRevision(group=group.id, revision=revision)])
        return Batch(updates=tuple(dry_run.updates), whole=True)

    def _sharing_notes(self, after: Config) -> list[str]:
        """Refuse a conflict over a file or a user, unless an earlier revision returns. Describe the other conflicts."""
        notes: list[str] = []
        if isinstance(cast("object", self._handler.access), UnprivilegedAccess):
            return notes  # Secret files are placeholders here. The plan of the deployment compares the real ones.
        restoring = self._source.revert or bool(self._source.group)
        raise_if_refused(sharing_refusal(self._before, after, notes, restoring=restoring))
        return notes

    def _untested_notes(self, plans: Sequence[GroupPlan], untested: Sequence[str]) -> Iterator[str]:
        for name in untested:
            yield f"Nothing in group '{name}' runs the new values, so they stay untested until it does."
        for plan, group in ((plan, self._before.group_named(plan.name)) for plan in plans if plan.rolls):
            if group is not None and (good := revisions.instead_of_untested(group)):
                yield f"The present revision of group '{plan.name}' is untested, so a failure returns to {good.number}."

    def _rollback_notes(self, after: Config, target: Target) -> Iterator[str]:
        group = self._before.group_named(self._source.group)
        if group is None or not target.restores:
            return
        itemize = not isinstance(cast("object", self._handler.access), UnprivilegedAccess)
        yield from rollback_notes.other_groups_notes(self._before, group, target.restores)
        yield from rollback_notes.restored_secrets_notes(self._before, after, group, itemize=itemize)
        for revision in group.revisions:
            if revision.number == target.restores:
                content = revisions.unpack(revision.content)
                yield from rollback_notes.kept_secrets_notes(after, group, content, itemize=itemize)

    def _target(self) -> Target:
        return target_of(self._before, self._source, self._plans, partial(expand, self._handler, self._before))

    def _running(self, target: Target) -> Config:
        """Return the configuration that the deployment starts from, and to which a revert returns."""
        if self._source.revert:
            return self._before
        group = self._before.group_named(self._source.group)
        resources = self._before.resources_of(group.id) if group else target.resources(self._before)
        return as_running(self._before, resources)

    def _repair(self, dry_run: DryRun) -> None:
        operation = next(one for one in self._before.operations if one.number == self._handler.caller.operation)
        for plan, group in self._groups(self._before):
            if self._source.revert:
                for start in aftermath.missed_starts(self._before, group, plan, operation):
                    dry_run.execute(start)  # A paused node refuses it, which must not stop the revert.
            if plan.rolls and (self._source.revert or plan.stop):
                _add(dry_run, aftermath.cleared_failures(self._before, group, operation))

    def _stage(self, kind: Callable[..., DryRun], target: Target, identifier: str) -> DryRun:
        dry_run = kind(self._handler.access, restoring=self._source.revert)
        if not self._source.revert:
            _add(dry_run, self._baselines(self._running(target)))
        self._prepare(dry_run, early_changes(self._before, target), identifier)
        return dry_run

    def _rehearse(self, target: Target, staged: DryRun) -> Config:
        rehearsal = _Rehearsal(cast("ClusterAccess", staged), restoring=False)
        self._prepare(rehearsal, late_changes(rehearsal.config(), target), "supposed late")
        return rehearsal.outcome(self._before)

    def _prepare(self, dry_run: DryRun, changes: list[Change], identifier: str) -> None:
        dry_run.keeps_users = self._keeps_users
        dry_run.is_outcome = False
        dry_run.rolling_back = bool(self._source.group)
        if changes:
            self._handler.prepare_batch(dry_run, changes, identifier)

    def _groups(self, config: Config) -> list[tuple[GroupPlan, Group]]:
        return [(plan, group) for plan in self._plans if (group := config.group_named(plan.name)) is not None]

    def _baselines(self, running: Config) -> Iterator[Update]:
        """Record what ordinary changes have made of the groups, while the resources still have those files."""
        for _, group in self._groups(self._before):
            if baseline := revisions.unrecorded(running, group):
                yield RecordRevision(group=group.id, revision=baseline)

    def _new_revision(self, plan: GroupPlan, after: Config, group: Group, target: Target) -> Update:
        latest = group.revisions[-1].number if group.revisions else 0
        revision = Revision(
            number=max(plan.revision, latest + 1),
            outcome=RUNNING,
            content=b"",
            operation=self._handler.caller.operation,
            author=next(one.author for one in self._before.operations if one.number == self._handler.caller.operation),
            restores=plan.restores,
        )
        return RecordRevision(group=group.id, revision=self._filled(revision, after, after.groups[group.id], target))

    def _filled(self, revision: Revision, after: Config, group: Group, target: Target) -> Revision:
        from_file = omissions.given_names(target.groups) if self._source.document is not None else {}
        return revisions.with_intent(revisions.with_content(revision, after, group), after, from_file)


def _add(dry_run: DryRun, updates: Iterable[Update]) -> None:
    for update in [*updates]:
        raise_if_refused(dry_run.execute(update))


@contextlib.contextmanager
def _as_refusal() -> Iterator[None]:
    try:
        yield
    except BadDocument as problem:
        raise BadArgument("This cannot be deployed: {problem}.", problem=problem, keys=problem.args[1:]) from problem
    except ClusterError as error:
        if error.code != "too-large":
            raise
        raise BadArgument("This cannot be deployed: {problem}.", problem=comparison.TOO_LARGE) from error
    except NoSuchRevision as problem:
        raise Refused(Report(code="revision-not-found", status=Win32.NOT_FOUND, message=str(problem))) from problem
