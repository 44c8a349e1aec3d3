"""The short form ``Template``: creates a missing group from a template, and gives an existing one the file's values."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Final

from clussvc import api
from clussvc.admin import named_items
from clussvc.admin.document import BadDocument, changes_to
from clussvc.admin.document.draft import Draft, entries_of, set_default
from clussvc.admin.document.layout import PARAMETERS, RESOURCES, TYPE, WISH, Plain
from clussvc.admin.document.short_forms import ShortForm
from clussvc.admin.values import private_changes
from clussvc.api.requests import Change
from clussvc.api.support.arguments import Assigned, from_document
from clussvc.model.aliases import resolve_alias
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.plugin.commands.templates import FENCING_VALUE, Template, TemplateResource, Templates
from clussvc.state.object_values import ALTERNATIVES, DEPENDENCIES
from clussvc.state.resources.known_types import type_of

_EXAMPLE: Final = "as in 'Template: {NAME: {address: 192.0.2.50/24}}'"
_NEEDS_COMMAND: Final = ("mirror", "volume")
"""The values for which the command replaces a template's disk."""
_PLACEHOLDER: Final = re.compile(r"\{([\w.|]+)\}")
_FLAGS: Final = (".given", ".none")
"""The derived values that change only together with the set of resources."""


def _expand(draft: Draft, group: str, declared: object) -> None:
    template, given, lists = _parse(draft, declared)
    generated = {name for name, value in template.values.items() if value.kind == "secret" and not given.get(name)}
    for name in sorted(generated):
        given[name] = draft.random_hex(24)
    nodes = [node.name for node in draft.config.nodes.values()]
    changes = template.resources_for(group, given, lists=lists, nodes=nodes)
    if draft.config.group_named(group) is None:
        _create(draft, group, template, given, changes)
        return
    created = entries_of(draft.config, changes)
    _keep(draft, group, created)

    def settings(names: Collection[str]) -> Plain:
        limited = _limited(template, names, generated).resources_for(group, given, lists=lists, nodes=nodes)
        return _settings(entries_of(draft.config, limited), created, has_fencing=FENCING_VALUE in names)

    _update(draft, settings(_with_derived(template, given.keys() - generated)))
    _note_omitted(draft, settings(template.values.keys()))


def _parse(draft: Draft, declared: object) -> tuple[Template, dict[str, str], list[Assigned]]:
    """Return the template, its values, and those of them that are lists of variables."""
    by_name = {declared: {}} if isinstance(declared, str) else declared
    if not isinstance(by_name, dict) or len(by_name) != 1:
        raise BadDocument(f"name one template with its values, {_EXAMPLE}")
    ((name, values),) = by_name.items()
    if not isinstance(values or {}, dict):
        raise BadDocument(f"give the values of {name} by name, {_EXAMPLE}")
    template = Templates(draft.packages).find(name)
    given, lists = {}, []
    for key, value in ((key.casefold(), value) for key, value in (values or {}).items() if value is not None):
        if key in _NEEDS_COMMAND and key in template.values:
            raise BadDocument(f"a file cannot give {key}; declare Volumes, or use 'cluster group create --template'")
        try:
            assignment = from_document(template.variable_lists.get(key, key), value, private=True)
        except ValueError as error:
            raise BadDocument(str(error), key) from error
        given[key] = assignment.text
        if key in template.variable_lists and not isinstance(value, str):
            lists.append(replace(assignment, name=key))
    return template, given, lists


def _create(draft: Draft, group: str, template: Template, given: dict[str, str], changes: Sequence[Change]) -> None:
    planned = [change.argument("name") for change in draft.created if change.is_a(api.group.create)]
    template.check_shared_groups(group, given, [*planned, *(known.name for known in draft.config.groups.values())])
    draft.create(changes)
    own = draft.group_entry(group)
    for change in changes:
        if change.is_a(api.group.create) and WISH in own:
            draft.group_entry(change.argument("name")).setdefault(WISH, own[WISH])


def _keep(draft: Draft, group: str, created: Plain) -> None:
    """Keep what the template has created. Raises BadDocument if its values need a resource that the group lacks."""
    config = draft.config
    for name, entry in created.items():
        is_listed = name.casefold() in map(str.casefold, draft.groups)
        if name != group and not is_listed:
            draft.keep_group(name)
        for member, wanted in entry.get(RESOURCES, {}).items():
            resource = config.resource_named(member)
            if resource is not None:
                draft.keep_resource(resource)
            if _created_resource(draft, member, wanted[TYPE]) is not None:
                continue
            if not is_listed or TYPE not in draft.resource_entry(name, member):
                raise BadDocument(
                    f"these values need a resource {member!r} of the type {wanted[TYPE]}, which does not exist, and a "
                    f"template adds nothing to an existing group. Restore the former values, or define {member!r} "
                    f"with its {TYPE} under {RESOURCES} of group {name!r}"
                )


def _values_in(pattern: object) -> set[str]:
    """Return the names of the template values that a text is made from."""
    names = (name for choices in _PLACEHOLDER.findall(str(pattern)) for name in choices.split("|"))
    return {name.partition(".")[0] for name in names if not name.endswith(_FLAGS)}


def _with_derived(template: Template, given: Collection[str]) -> set[str]:
    """Return the names of the given values, and of those whose defaults are made from them."""
    names = {*given}
    for name, value in template.values.items():
        if _values_in(value.default) & names:
            names.add(name)
    return names


def _limited(template: Template, names: Collection[str], generated: Collection[str]) -> Template:
    """Return the template with only the properties that are made from these values, and from no generated secret."""

    def only[T](patterns: Mapping[str, T]) -> dict[str, T]:
        used = {key: _values_in(pattern) for key, pattern in patterns.items()}
        return {key: patterns[key] for key in used if used[key].intersection(names) and used[key].isdisjoint(generated)}

    def resource(part: TemplateResource) -> TemplateResource:
        # An optional property is listed even if it is empty, so that it can be removed.
        private: dict[str, str | int] = {**only(part.private), **only(part.optional)}
        owners = part.owners if part.owners in names else ""
        return replace(part, private=private, optional={}, common=only(part.common), owners=owners)

    groups = tuple(replace(more, common=only(more.common), online=False) for more in template.groups)
    return replace(template, resources=tuple(map(resource, template.resources)), groups=groups, reset_connections=False)


def _settings(limited: Plain, created: Plain, *, has_fencing: bool) -> Plain:
    """Return the properties that ``limited`` names, with their values in ``created``. None stands for an absent one."""
    groups: Plain = {}
    for group, entry in limited.items():
        resources: Plain = {}
        for name, named in entry.get(RESOURCES, {}).items():
            whole = created[group][RESOURCES][name]
            common = {*named, *(["FencingRequired"] if has_fencing else [])} - {DEPENDENCIES, ALTERNATIVES}
            resources[name] = {key: value for key, value in whole.items() if key in common}
            resources[name][PARAMETERS] = {key: whole[PARAMETERS].get(key) for key in named[PARAMETERS]}
        groups[group] = entry | {RESOURCES: resources}
    return groups


def _update(draft: Draft, settings: Plain) -> None:
    """Add the settings to the entries of the existing groups and resources, unless the file has its own."""
    for group, entry in settings.items():
        for key in (key for key in entry if key != RESOURCES and draft.config.group_named(group)):
            set_default(draft.group_entry(group), key, entry[key])
        for name, wanted in entry[RESOURCES].items():
            resource = _created_resource(draft, name, wanted[TYPE])
            if resource is None:
                continue
            home = draft.config.groups[resource.group].name
            for key in (key for key in wanted if key not in (TYPE, PARAMETERS)):
                set_default(draft.resource_entry(home, name), key, wanted[key])
            parameters = draft.parameters(home, name)
            locations = {known.name for known in type_of(draft.config, resource).private if known.locates_data}
            for key, value in wanted[PARAMETERS].items():
                is_own = key.casefold() in map(str.casefold, parameters)
                if key in locations and not is_own and _differs(draft, resource, key, value):
                    raise BadDocument(
                        f"these values would change {key} of {name!r}, but its data would not move. Restore the former "
                        f"value, or stop the resource, move the data and set {key} with 'cluster resource set' first"
                    )
                set_default(parameters, key, _with_own_items(draft, resource, parameters, key, value))
            draft.keep_resource(resource)


def _created_resource(draft: Draft, name: str, type_name: str) -> Resource | None:
    """Return a resource of the template if it exists with the template's type."""
    resource = draft.config.resource_named(name)
    stored_type = resolve_alias(type_name, draft.config.types)
    return resource if resource is not None and resource.type.casefold() == stored_type.casefold() else None


def _differs(draft: Draft, resource: Resource, key: str, value: Assigned | None) -> bool:
    """Return whether a file that gives a private property this value would change it."""
    entry = {RESOURCES: {resource.name: {PARAMETERS: {key: value}}}}
    return bool(changes_to(draft.config, {"groups": {draft.config.groups[resource.group].name: entry}}, prune=False))


def _with_own_items(draft: Draft, resource: Resource, parameters: Plain, key: str, value: Assigned | None) -> object:
    """Return a template's value with the single items that the file gives it, such as ``Environment.MODE``."""
    info = type_of(draft.config, resource)
    items = {name: item for name, item in parameters.items() if named_items.list_of(info, name) == key}
    if not items:
        return value
    try:
        assigned = [from_document(name, item, private=True) for name, item in items.items() if item is not None]
    except ValueError as error:
        raise BadDocument(str(error)) from error
    removed = [name for name, item in items.items() if item is None]
    changes = private_changes(resource.name, {}, info, [value, *assigned] if value else assigned, removed)
    return value if isinstance(changes, Report) else changes.get(key)


def _note_omitted(draft: Draft, settings: Plain) -> None:
    """Point out the properties that differ from the template only because the file does not give their values."""
    config = draft.config
    for entry in settings.values():
        for name, wanted in entry[RESOURCES].items():
            resource = _created_resource(draft, name, wanted[TYPE])
            if resource is None:
                continue
            home = config.groups[resource.group].name
            given = {key.partition(".")[0].casefold() for key in draft.parameters(home, name)}
            omitted = {key: value for key, value in wanted[PARAMETERS].items() if key.casefold() not in given}
            kept = [key for key, value in omitted.items() if _differs(draft, resource, key, value)]
            if kept:
                draft.notes.append(
                    f"Resource '{name}' keeps its {', '.join(kept)}, because the file omits their template values. "
                    'To remove an optional value, give "".'
                )


SHORT_FORM: Final = ShortForm(
    key="Template",
    doc="A template with its values, from which the group is created or updated.",
    schema={"type": ["string", "object", "null"], "maxProperties": 1},
    expand=_expand,
)
