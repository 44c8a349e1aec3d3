"""The target of a deployment as a document, and the order in which its changes are made.

*Early* changes are made before the first instance is replaced. They do not affect what runs, since the old values are
pinned. *Late* changes would affect all instances at once, so they wait until all have been replaced.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from clussvc import api
from clussvc.admin.document import BadDocument, changes_to, checked
from clussvc.admin.document.defaults import with_defaults
from clussvc.admin.document.desired_states import with_inherited_states
from clussvc.admin.document.draft import Draft
from clussvc.admin.document.layout import ENABLED, PARAMETERS, RESOURCES, WISH, Plain, resource_entries
from clussvc.api.engine.abandoned_revisions import abandoned_revision
from clussvc.api.requests import Change
from clussvc.api.support.deployments import GroupPlan, Source
from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.deployments import Revision, in_effect, last_known_good
from clussvc.model.suggestions import command
from clussvc.nlb.balancers import has_balancer
from clussvc.rollouts.deployment.handler import omissions, pruning, revisions
from clussvc.rollouts.deployment.handler.running import as_running
from clussvc.state.constraints.dependencies import is_wanted

_EARLY_FOR_RUNNING: Final = (api.resource.set_private, api.resource.set_properties, api.resource.remove_dependency)


class NoSuchRevision(Exception):
    """A rollback has no target; the message says why."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Target:
    """What a deployment is to achieve."""

    groups: Plain
    """The section ``groups`` of a document."""
    deleted: Sequence[str] = ()
    restores: int = 0
    notes: Sequence[str] = ()
    generated: Sequence[str] = ()
    """The random texts in ``groups``."""

    def resources(self, config: Config) -> list[Resource]:
        """Return the existing resources that it lists or deletes."""
        names = [*(name for name, _ in resource_entries(self.groups)), *self.deleted]
        return [resource for resource in map(config.resource_named, names) if resource is not None]


def target_of(config: Config, source: Source, plans: Sequence[GroupPlan], expand: Callable[[Plain], Draft]) -> Target:
    """Return the target, or with ``plans`` the part of it for those groups. Raises BadDocument or NoSuchRevision."""
    target = _previous(config, plans) if source.revert else _whole_target(config, source, expand)
    deleted = [name for plan in plans for name in plan.deleted] if plans else target.deleted
    if source.revert:
        deleted = pruning.without_replicated(config, deleted)
    pruning.detach(config, target.groups, deleted)
    if not plans:
        return target
    entries = {name.casefold(): entry for name, entry in target.groups.items()}
    groups = {}
    for plan in plans:
        entry: Plain = entries.get(plan.name.casefold(), {})
        resources = entry.setdefault(RESOURCES, {})
        spelled = {name.casefold(): name for name in resources}
        for name in plan.start:
            resources.setdefault(spelled.get(name.casefold(), name), {})[WISH] = 1
        groups[plan.name] = entry
    return Target(groups=groups, deleted=deleted)


def _whole_target(config: Config, source: Source, expand: Callable[[Plain], Draft]) -> Target:
    notes: Sequence[str] = ()
    generated: Sequence[str] = ()
    deleted: Sequence[str] = ()
    restores = 0
    if source.document is not None:
        draft = expand(with_defaults(source.document, config))
        groups, notes, generated = _groups_of(config, draft.document), draft.notes, draft.generated
        omissions.add_removals(config, groups)
        if source.prune:
            deleted = pruning.unlisted_resources(config, groups)
    elif (resource := config.resource_named(source.resource)) is not None:
        private = dict.fromkeys(source.reset) | {one.name: one for one in source.private}
        entry = {one.name: one for one in source.common} | {PARAMETERS: private}
        groups = {config.groups[resource.group].name: {RESOURCES: {resource.name: entry}}}
    elif (group := config.group_named(source.group)) is not None:
        running = as_running(config, config.resources_of(group.id))
        revision = _revision(running, group, source.revision, has_pending=running is not config)
        group = revisions.with_present_files(running, group)
        content = revisions.unpack(revision.content)
        if not source.restore_secrets:
            content = revisions.with_newest_secrets(config, group, revision)
        groups = {group.name: revisions.document_entry(config, group, content)}
        deleted = pruning.without_replicated(config, revisions.deployed_since(config, group, revision))
        restores = revision.number
    else:
        raise BadDocument("it names no group")
    groups = _with_desired_states(config, groups)
    return Target(groups=groups, deleted=deleted, restores=restores, notes=notes, generated=generated)


def _groups_of(config: Config, document: Plain) -> Plain:
    others = checked(document)
    groups: Plain = others.pop("groups", {})
    for section, entries in others.items():
        if changes_to(config, {section: entries}, prune=False):
            raise BadDocument(
                f"it changes the section {section!r}, and a deployment changes only groups; remove that section, or "
                "apply it with 'cluster config apply'"
            )
    if not groups:
        raise BadDocument("it has no groups")
    return groups


def _with_desired_states(config: Config, groups: Plain) -> Plain:
    """Let new groups start, and the new resources of running groups, unless the document says otherwise."""
    document = checked({"groups": groups})
    for name, entry in document["groups"].items():
        group = config.group_named(name)
        if group is not None and revisions.has_only_failed(group):
            _add_unstarted(config, group, entry)
        if revisions.is_first(config, group) or (group is not None and revisions.has_only_failed(group)):
            entry.setdefault(WISH, 1)
        elif group is not None and WISH not in entry and is_wanted(config, group):
            for resource, values in entry.get(RESOURCES, {}).items():
                if config.resource_named(resource) is None:
                    values.setdefault(WISH, 1)
    completed: Plain = with_inherited_states(config, document, prune=False)["groups"]
    return completed


def _add_unstarted(config: Config, group: Group, entry: Plain) -> None:
    """List the resources that a failed first deployment was to start, so that they get the group's desired state."""
    asked = revisions.unpack(group.revisions[-1].content)
    resources = entry.setdefault(RESOURCES, {})
    listed = {name.casefold() for name in resources}
    for resource in config.resources_of(group.id):
        was_left_offline = resource.id in asked and asked[resource.id].offline
        if resource.enabled and not was_left_offline and resource.name.casefold() not in listed:
            resources[resource.name] = {}


def _revision(config: Config, group: Group, number: int | None, *, has_pending: bool) -> Revision:
    known = revisions.all_revisions(config, group)
    usable = [revision for revision in known if revision.took_effect]
    see_history = f"See: {command('deploy', 'history', group.name)}"
    if not usable and revisions.has_only_failed(group):
        raise NoSuchRevision(
            f"No deployment of group '{group.name}' has succeeded, so there is no revision to return to. Fix the cause "
            f"and deploy again. {see_history}"
        )
    if number is None and usable and (has_pending or abandoned_revision(config, group) == known[-1]):
        return last_known_good(usable) or usable[-1]
    if number is None:
        contents = [revisions.unpack(revision.content) for revision in usable]
        for revision, content in reversed([*zip(usable, contents, strict=True)]):
            if revision.is_known_good and not revisions.is_same(content, contents[-1]):
                return revision
        kind = "revision" if all(revision.is_known_good for revision in usable[:-1]) else "revision that has run"
        raise NoSuchRevision(f"Group '{group.name}' has no earlier {kind} to return to. {see_history}")
    for revision in known:
        if revision.number == number and revision.took_effect:
            return revision
        if revision.number == number:
            raise NoSuchRevision(f"Revision {number} of group '{group.name}' never took effect. {see_history}")
    if has_pending and known and number == known[-1].number + 1:
        restart = command("group", "restart", group.name)
        raise NoSuchRevision(f"Revision {number} of group '{group.name}' only waits for a restart: {restart}")
    raise NoSuchRevision(f"Group '{group.name}' has no revision {number}. {see_history}")


def _previous(config: Config, plans: Sequence[GroupPlan]) -> Target:
    groups = {}
    for plan in plans:
        group = config.group_named(plan.name)
        revision = in_effect(group.revisions) if group is not None and not plan.first else None
        if group is None or revision is None:
            continue
        content = revisions.unpack(revision.content)
        if plan.rolls and (good := revisions.instead_of_untested(group)):
            content = revisions.with_newest_secrets(config, group, good, present=False)
        groups[group.name] = revisions.document_entry(config, group, content)
    return Target(groups=checked({"groups": groups})["groups"])


def early_changes(config: Config, target: Target) -> list[Change]:
    """Return the changes that start nothing, stop nothing, and that pinned values hide from what runs."""
    groups = {name: _early_entry(config, name, entry, target.deleted) for name, entry in target.groups.items()}
    changes = changes_to(config, {"groups": groups}, prune=False)
    for change in changes:
        if change.is_a(api.resource.move):
            name, group = change.argument("name"), change.argument("group")
            move = command("resource", "move", name, group)
            raise BadDocument(f"resource {name!r} is in another group than {group!r}; rename it, or run '{move}'")
    return [change for change in changes if _is_early(config, change)]


def _early_entry(config: Config, name: str, entry: Plain, deleted: Sequence[str]) -> Plain:
    group = config.group_named(name)
    is_running = group is not None and is_wanted(config, group)
    resources = {}
    for member, values in entry.get(RESOURCES, {}).items():
        resource = config.resource_named(member)
        late = [WISH]
        if is_running and resource is not None:
            late += [ENABLED] if resource.enabled else []
            late += [PARAMETERS] if has_balancer([resource]) else []  # Its hosts all read the same values.
        resources[member] = {key: value for key, value in values.items() if key not in late}
        if resource is not None and PARAMETERS in late:
            resources[member][PARAMETERS] = pruning.interim_rules(resource, deleted)
    own = {} if is_running else {key: value for key, value in entry.items() if key != WISH}
    return {**own, RESOURCES: resources}


def _is_early(config: Config, change: Change) -> bool:
    resource = config.resource_named(change.argument("name")) if change.object == "Resource" else None
    if resource is None or not is_wanted(config, config.groups[resource.group]):
        return True
    return change.is_a(*_EARLY_FOR_RUNNING)


def late_changes(config: Config, target: Target) -> list[Change]:
    """Return all changes that are left."""
    gone = [("resource", name) for name in target.deleted]
    return changes_to(config, {"groups": target.groups}, prune=False, gone=gone)
