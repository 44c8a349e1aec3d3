"""The content of revisions: storing it, comparing it, and turning it into a document."""

from __future__ import annotations

import json
import zlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final, NamedTuple, cast

from clussvc.admin.document.export import entry_of
from clussvc.admin.document.layout import PARAMETERS, RESOURCES, WISH, Plain
from clussvc.api.engine.abandoned_revisions import abandoned_revision
from clussvc.api.requests import encoded
from clussvc.model.config import Config
from clussvc.model.ids import ResourceId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.operations import running
from clussvc.model.records import ValueChange
from clussvc.model.resources.dependency_expression import format_expression, parse_expression
from clussvc.model.resources.deployments import APPLIED, RUNNING, UNTESTED, Revision, in_effect, last_known_good
from clussvc.model.security.secrets import SECRET_PROPERTIES
from clussvc.model.states import ResourceState
from clussvc.model.user_input.file_digests import files_by_digest, with_digests, with_files
from clussvc.model.user_input.programs import ENVIRONMENT
from clussvc.rollouts.deployment.handler.newest_secrets import Item, items_in, with_newer_secrets, without_items
from clussvc.rollouts.deployment.handler.referents import Referents, referents_of, with_present_names
from clussvc.state.audit_trail import value_change
from clussvc.state.constraints.dependencies import instances_or_self, is_wanted
from clussvc.state.instances import resource_instances
from clussvc.state.object_values import ALTERNATIVES, DEPENDENCIES, FILES, KEYS, PRIVATE
from clussvc.state.rollouts import runs_proven
from clussvc.state.secret_values import wholly_secret

if TYPE_CHECKING:
    from clussvc.api.results.deployments import Outcome, RevisionRow

_NOT_IN_REVISIONS: Final = (WISH, "MaintenanceMode")
"""A rollback neither starts nor stops a group, and leaves maintenance mode alone."""
_GROUP: Final = ""
"""The key of the group itself among the ids of its resources."""


class Stored(NamedTuple):
    """A group or a resource in a revision."""

    name: str
    entry: Plain
    """As in an export, with the secrets, and with digests in place of configuration files."""
    secret: list[str]
    """The private properties that were secret at the time."""
    from_file: list[str] | None = None
    """The case-folded names of the private properties that the deployed file gave, if it defined the resource."""
    offline: bool = False
    """The deployment was not to start the resource."""
    referents: Referents | None = None
    """The objects that its properties named. The previous release cannot read this field."""


Content = Mapping[str, Stored]
"""The objects of a revision by id, so that a rename does not make a resource another one."""


def content_of(config: Config, group: Group) -> Content:
    """Return the present configuration of a group."""
    objects: dict[str, Group | Resource] = {_GROUP: group}
    objects |= {resource.id: resource for resource in config.resources_of(group.id)}
    content = {}
    for key, item in objects.items():
        entry = entry_of(config, item, reveal=True)
        entry = {name: value for name, value in entry.items() if name not in _NOT_IN_REVISIONS}
        if PARAMETERS in entry:  # An export has mappings in place of some lists, in which secrets would not be found.
            values = {name: item.private[name] for name in entry[PARAMETERS]}
            entry[PARAMETERS] = values if key == _GROUP else with_digests(values)
        content[key] = Stored(
            item.name, entry, sorted(wholly_secret(config, item)), referents=referents_of(config, item)
        )
    return unpack(pack(content))


def with_intent(revision: Revision, config: Config, from_file: Mapping[str, list[str]]) -> Revision:
    """Add what a deployment asked for. ``config`` is its outcome, and ``from_file`` is by case-folded name."""
    content = dict(unpack(revision.content))
    for key in content.keys() - {_GROUP}:
        resource = config.resources[ResourceId(key)]
        is_online = any(one.persistent_state for one in (resource, *resource_instances(config, resource)))
        content[key] = content[key]._replace(from_file=from_file.get(resource.name.casefold()), offline=not is_online)
    return replace(revision, content=pack(content))


def last_file_values(group: Group, resource: Resource) -> Plain:
    """Return the private properties that the last file in effect gave the resource, with their values then."""
    # A first deployment that fails is not reverted.
    candidates = [revision for revision in group.revisions if revision.took_effect] or group.revisions
    restored = 0
    for revision in reversed(candidates):
        if restored and revision.number > restored:
            continue
        restored = revision.restores
        stored = unpack(revision.content).get(resource.id)
        if stored is not None and stored.from_file is not None:
            values = with_files(stored.entry.get(PARAMETERS, {}), group.revision_files)
            return {name: value for name, value in values.items() if name.casefold() in stored.from_file}
    return {}


def has_only_failed(group: Group) -> bool:
    """Return whether the group has had deployments, and no revision has taken effect."""
    return bool(group.revisions) and in_effect(group.revisions) is None


def pack(content: Content) -> bytes:
    """Return the stored form."""
    fields = {key: stored if stored.referents else stored[:-1] for key, stored in content.items()}
    return zlib.compress(json.dumps(fields).encode())


def unpack(packed: bytes) -> Content:
    """Invert :func:`pack`."""
    return {key: Stored(*fields) for key, fields in json.loads(zlib.decompress(packed)).items()}


def with_content(revision: Revision, config: Config, group: Group) -> Revision:
    """Return the revision with the present configuration of a group."""
    return replace(revision, content=pack(content_of(config, group)), files=tuple(_present_files(config, group)))


def _present_files(config: Config, group: Group) -> dict[str, str]:
    return files_by_digest(resource.private for resource in config.resources_of(group.id))


def with_present_files(config: Config, group: Group) -> Group:
    """Return the group with the files that it would have if this configuration were recorded."""
    return replace(group, revision_files={**group.revision_files, **_present_files(config, group)})


def _expanded(config: Config, group: Group, content: Content) -> Content:
    """Return the content with its configuration files. Those of an unrecorded revision are still in the resources."""
    files = with_present_files(config, group).revision_files
    expanded = dict(content)
    for key, stored in content.items():
        if PARAMETERS in stored.entry:
            values = with_files(stored.entry[PARAMETERS], files)
            expanded[key] = stored._replace(entry={**stored.entry, PARAMETERS: values})
    return expanded


def is_first(config: Config, group: Group | None) -> bool:
    """Return whether there is nothing to return to: the group is new or empty, or only its deployments have failed."""
    if group is None or not any(config.resources_of(group.id)):
        return True
    if not has_only_failed(group):
        return False
    if abandoned_revision(config, group) is not None:  # Nothing has stopped the group.
        return not any(_is_online(config, instance) for instance in instances_or_self(config, group))
    return not is_wanted(config, group)


def _is_online(config: Config, instance: Group) -> bool:
    states = {resource.state for resource in config.resources_of(instance.id) if resource.persistent_state}
    return states == {ResourceState.ONLINE}


def is_being_deployed(config: Config, group: Group) -> bool:
    """Return whether the latest revision belongs to a running operation."""
    numbers = {operation.number for operation in running(config.operations)}
    return any(revision.operation in numbers for revision in group.revisions[-1:] if revision.outcome == RUNNING)


def unrecorded(config: Config, group: Group) -> Revision | None:
    """Return a revision for the present configuration, if ordinary changes have made it differ from the recorded."""
    if is_first(config, group) or is_being_deployed(config, group):
        return None
    content, latest = content_of(config, group), in_effect(group.revisions)
    if latest is not None and is_same(content, unpack(latest.content)):
        return None
    abandoned = abandoned_revision(config, group)
    if latest and abandoned and _is_between(content, unpack(latest.content), unpack(abandoned.content)):
        return None
    number = group.revisions[-1].number + 1 if group.revisions else 1
    outcome = UNTESTED if is_untested(config, group) else APPLIED
    return with_content(Revision(number=number, outcome=outcome, content=b""), config, group)


def is_untested(config: Config, group: Group) -> bool:
    """Return whether the revision in effect is untested, and the group has not run with other values since."""
    current = in_effect(group.revisions)
    return current is not None and current.outcome == UNTESTED and not runs_proven(config, group)


def instead_of_untested(group: Group) -> Revision | None:
    """Return the revision to which a running group reverts if the one in effect is untested.

    There is none if the two have different resources, which a revert would have to create or delete.
    """
    current, good = in_effect(group.revisions), last_known_good(group.revisions)
    if current is None or good is None or good is current:
        return None
    return good if unpack(good.content).keys() == unpack(current.content).keys() else None


def _is_between(content: Content, before: Content, after: Content) -> bool:
    """Return whether every value is that of one of the two revisions, as it is in the middle of a deployment."""
    for key in {**before, **content}:
        present = _flat(content.get(key))
        old = _flat(before.get(key))
        new = _flat(after.get(key))
        if not old and new:
            continue  # An added resource gets some of its values only at the end.
        if any(present.get(name) not in (old.get(name), new.get(name)) for name in {**old, **present}):
            return False
    return True


def all_revisions(config: Config, group: Group) -> list[Revision]:
    """Return the recorded revisions, and the unrecorded one."""
    present = unrecorded(config, group)
    return [*group.revisions, *([present] if present else [])]


def is_same(first: Content, second: Content) -> bool:
    """Return whether two revisions have the same resources and values."""
    return first.keys() == second.keys() and all(first[key].entry == second[key].entry for key in first)


def with_newest_secrets(config: Config, group: Group, revision: Revision, *, present: bool = True) -> Content:
    """Return the content of a revision with the last value of each secret, and without those removed since.

    Unless ``present``, only the revisions that took effect count, and not the configuration of a running deployment.
    """
    content = dict(_expanded(config, group, unpack(revision.content)))
    later = [one for one in group.revisions if one.took_effect and one.number > revision.number]
    contents = {one.number: one.content for one in group.revisions}
    steps = [
        (unpack(one.content), unpack(contents[one.restores]) if one.restores in contents else None) for one in later
    ]
    if present:
        steps.append((content_of(config, group), None))
    expanded = [(_expanded(config, group, new), target and _expanded(config, group, target)) for new, target in steps]
    for key, stored in content.items():
        versions = [(newer[key], target.get(key) if target else None) for newer, target in expanded if key in newer]
        content[key] = _after_versions(stored, versions)
    return content


def _after_versions(stored: Stored, versions: Sequence[tuple[Stored, Stored | None]]) -> Stored:
    """Apply the changes of secrets in an object's later versions. That of a rollback is paired with its target."""
    removed: set[Item] = set()
    previous = stored
    for newer, target in versions:
        # A rollback revokes only what it leaves out of its target, so that a second one can undo it.
        basis = target or previous
        removed |= items_in(basis.entry.get(PARAMETERS, {}), _secret_names(basis))
        values = newer.entry.get(PARAMETERS, {})
        removed -= items_in(values, values.keys())
        stored = _with_secrets_of(stored, newer)
        previous = newer
    remaining = without_items(stored.entry.get(PARAMETERS, {}), removed)
    return stored._replace(entry={**stored.entry, PARAMETERS: remaining})


def _secret_names(stored: Stored) -> set[str]:
    """Return the properties that a rollback treats as wholly secret.

    A container's Environment is always masked, but holds the ordinary settings of a release unless it is marked.
    """
    marks = {name.casefold() for name in stored.entry.get(SECRET_PROPERTIES, ())}
    return {name for name in stored.secret if name != ENVIRONMENT or name.casefold() in marks}


def _with_secrets_of(stored: Stored, newer: Stored) -> Stored:
    values = stored.entry.get(PARAMETERS, {})
    whole = _secret_names(stored) | _secret_names(newer)
    merged = with_newer_secrets(values, newer.entry.get(PARAMETERS, {}), whole)
    entry = {**stored.entry, PARAMETERS: merged}
    # A value that is carried over must stay masked.
    if marks := [
        name for name in newer.entry.get(SECRET_PROPERTIES, ()) if name.casefold() in map(str.casefold, values)
    ]:
        entry[SECRET_PROPERTIES] = [*dict.fromkeys([*stored.entry.get(SECRET_PROPERTIES, ()), *marks])]
    return stored._replace(entry=entry)


def document_entry(config: Config, group: Group, content: Content) -> Plain:
    """Return the entry of a document that restores a revision. Renamed objects keep their new names."""
    present = {key: config.resources.get(ResourceId(key)) for key in content}
    names = {content[key].name: resource.name for key, resource in present.items() if resource is not None}
    resources = {}
    for key, stored in _expanded(config, group, content).items():
        if key == _GROUP:
            continue
        name = names.get(stored.name, stored.name)
        followed = with_present_names(config, stored.entry, stored.referents)
        entry = {FILES: [], KEYS: [], **_with_removals(followed, config.resource_named(name))}
        entry[DEPENDENCIES] = [names.get(provider, provider) for provider in entry[DEPENDENCIES]]
        alternatives = parse_expression(entry.get(ALTERNATIVES, ""))
        entry[ALTERNATIVES] = format_expression([names.get(one, one) for one in choice] for choice in alternatives)
        resources[name] = entry
    own = with_present_names(config, content[_GROUP].entry, content[_GROUP].referents)
    return {**_with_removals(own, group), RESOURCES: resources}


def _with_removals(entry: Plain, present: Group | Resource | None) -> Plain:
    stored = entry.get(PARAMETERS, {})
    known = {name.casefold() for name in stored}
    later = [name for name in (present.private if present else ()) if name.casefold() not in known]
    return {**entry, PARAMETERS: {**stored, **dict.fromkeys(later)}}


def deployed_since(config: Config, group: Group, target: Revision) -> list[str]:
    """Return the present resources that deployments have added since a revision."""
    seen, added = set(unpack(target.content)), set[str]()
    target_names = {stored.name.casefold() for stored in unpack(target.content).values()}
    for revision in group.revisions:
        if revision.number > target.number and revision.took_effect:
            new = unpack(revision.content).keys() - seen
            seen |= new
            added |= new if revision.operation else set()
    resources = (resource for resource in config.resources_of(group.id) if resource.id in added)
    return [resource.name for resource in resources if resource.name.casefold() not in target_names]


def history_rows(config: Config, group: Group, revisions: Sequence[Revision] = ()) -> list[RevisionRow]:
    """Describe these revisions of a group, by default all, without their instances."""
    revisions = revisions or all_revisions(config, group)
    contents = [_expanded(config, group, unpack(revision.content)) for revision in revisions]
    # A property that has been secret at any time is masked in all revisions.
    objects = (stored for content in (*contents, content_of(config, group)) for stored in content.values())
    secret = {name for stored in objects for name in stored.secret}
    current, is_open = in_effect(revisions), is_being_deployed(config, group)
    rows: list[RevisionRow] = []
    base: Content = {}
    was_in_effect = False
    for revision, content in zip(revisions, contents, strict=True):
        was_abandoned = revision.outcome == RUNNING and not (is_open and revision is revisions[-1])
        rows.append(
            {
                "revision": revision.number,
                "current": revision is current,
                "outcome": cast("Outcome", "failed" if was_abandoned else revision.outcome),
                "at_ms": revision.at_ms,
                "author": revision.author.who,
                "reason": revision.author.why,
                "operation": revision.operation,
                "restores": revision.restores,
                "error": revision.error,
                "changes": [encoded(change) for change in _changes(base, content, secret)] if base else [],
                "instances": [],
            }
        )
        was_in_effect = was_in_effect or revision.took_effect  # A failed first deployment stays configured.
        base = content if revision.took_effect or not was_in_effect else base
    return rows


def _changes(before: Content, after: Content, secret: set[str]) -> Iterator[ValueChange]:
    for key in {**before, **after}:
        name = (after.get(key) or before[key]).name
        old, new = (_flat(content.get(key)) for content in (before, after))
        for value in {**old, **new}:
            if old.get(value) != new.get(value):
                is_secret = value.startswith(PRIVATE) and value.removeprefix(PRIVATE) in secret
                change = value_change("resource", name, value, old.get(value), new.get(value), is_secret, to_show=True)
                yield replace(change, kind="group") if key == _GROUP else change


def _flat(stored: Stored | None) -> dict[str, Any]:
    if stored is None:
        return {}
    values = {"Name": stored.name, **stored.entry}
    private = cast("Plain", values.pop(PARAMETERS, {}))
    values |= {PRIVATE + name: value for name, value in private.items()}
    return {name: tuple(value) if isinstance(value, list) else value for name, value in values.items()}
