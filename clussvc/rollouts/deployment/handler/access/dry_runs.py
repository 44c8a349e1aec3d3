"""Dry runs of a deployment that run nothing as root, and that cannot confirm a guessed secret."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING, cast

from clussvc.admin.access import ClusterAccess
from clussvc.admin.checks.deploy_tokens import denial
from clussvc.admin.handlers.base import Handler, Refused
from clussvc.admin.redaction import UnprivilegedAccess, redact_report
from clussvc.admin.roles import Caller, Role
from clussvc.api.support.deployments import GroupPlan, Source
from clussvc.model.config import Config
from clussvc.model.reports import Report
from clussvc.model.security.secrets import MASK
from clussvc.model.user_input.config_files import SECRET_FILES
from clussvc.rollouts.deployment.handler import revisions
from clussvc.rollouts.deployment.handler.access.changes import denied_changes
from clussvc.rollouts.deployment.handler.access.placeholders import without_secrets
from clussvc.rollouts.deployment.handler.phases import Phases
from clussvc.state.object_values import PRIVATE

if TYPE_CHECKING:
    from clussvc.api.results.deployments import Comparison


def require_permitted(handler: Handler, source: Source, plans: Sequence[GroupPlan], groups: Collection[str]) -> None:
    """Raise Refused unless a token for the groups with these ids may make the deployment.

    This comes before the real dry run, in which root checks the proposed values.
    """
    config = handler.access.config()
    # A group can have a plan without a change, for example to finish an abandoned deployment.
    names = [plan.name for plan in plans]
    if source.document is None:
        names.append(config.groups[handler.resource(source.resource).group].name if source.resource else source.group)
    for name in names:
        group = config.group_named(name)
        if group is None or group.id not in groups:
            raise Refused(denial(handler.caller, f"deploy the group {name!r}: it is limited to other groups"))
    before = without_secrets(config, source, except_groups=groups)
    after = Phases(_unprivileged(handler, before), source, plans).outcome()
    action = next(denied_changes(before, after, groups), None)
    if action is not None:
        raise Refused(denial(handler.caller, action))
    reverted = Phases(_unprivileged(handler, before), source, plans).reverted()
    action = next(denied_changes(before, reverted, groups), None)
    if action is not None:
        cause = "deploy while an administrator's change waits for a restart, since a revert would"
        raise Refused(denial(handler.caller, f"{cause} {action}"))


def compare_unprivileged(handler: Handler, source: Source) -> Comparison:
    """Return the comparison for a lower role. A secret that the caller gives always counts as changed."""
    if source.document is None and not source.resource:
        return _compare_rollback(handler, source)
    config = without_secrets(handler.access.config(), source)
    return Phases(_unprivileged(handler, config), source, ()).compare()


def _compare_rollback(handler: Handler, source: Source) -> Comparison:
    """Compare the real values, since the caller gives none. As in the history, what was ever secret is masked."""
    group = handler.group(source.group)
    redactor = handler.access.redactor()
    source = Source(group=group.name, revision=source.revision, restore_secrets=source.restore_secrets)
    try:
        comparison = Phases(_unprivileged(handler, handler.access.config()), source, ()).compare()
    except Refused as refused:
        if refused.report.code == "revision-not-found":  # It quotes the caller's number.
            raise
        raise Refused(Report.from_plain(redact_report(refused.report.to_plain(), redactor.redact))) from None
    objects = (stored for revision in group.revisions for stored in revisions.unpack(revision.content).values())
    secret = {PRIVATE + name for stored in objects for name in stored.secret}
    for value in comparison["values"]:
        if value["name"] in secret:
            value["old"] = None if value["old"] is None else MASK
            if value["name"] != PRIVATE + SECRET_FILES:  # Only their paths are left.
                value["new"] = None if value["new"] is None else MASK
    comparison["notes"] = [redactor.redact(note) for note in comparison["notes"]]
    return comparison


def _unprivileged(handler: Handler, config: Config) -> Handler:
    access = cast("ClusterAccess", UnprivilegedAccess(handler.access, config))
    caller = Caller(who=handler.caller.who, role=Role.ADMINISTRATOR, operation=handler.caller.operation)
    return Handler(access, caller, handler.kinds)
