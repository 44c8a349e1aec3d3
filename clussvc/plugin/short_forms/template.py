"""The short form ``Template``: creates a missing group from a template, and leaves an existing one as it is."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from clussvc import api
from clussvc.admin.document import BadDocument, changes_to
from clussvc.admin.document.draft import Draft, entries_of
from clussvc.admin.document.layout import PARAMETERS, RESOURCES, WISH, Plain
from clussvc.admin.document.short_forms import ShortForm
from clussvc.api.requests import Change
from clussvc.api.support.arguments import Assigned, from_document
from clussvc.plugin.commands.templates import Template, Templates
from clussvc.state.secret_values import wholly_secret

_EXAMPLE: Final = "as in 'Template: {NAME: {address: 192.0.2.50/24}}'"
_NEEDS_COMMAND: Final = ("mirror", "volume")
"""The values for which the command replaces a template's disk."""


def _expand(draft: Draft, group: str, declared: object) -> None:
    template, given, lists = _parse(draft, declared)
    for name, value in template.values.items():
        if value.kind == "secret" and not given.get(name):
            given[name] = draft.random_hex(24)
    nodes = [node.name for node in draft.config.nodes.values()]
    changes = template.resources_for(group, given, lists=lists, nodes=nodes)
    if draft.config.group_named(group) is None:
        _create(draft, group, template, given, changes)
    else:
        _keep(draft, group, template, changes)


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


def _keep(draft: Draft, group: str, template: Template, changes: Sequence[Change]) -> None:
    """Keep what the template has created, and point out values that would now give another result."""
    config = draft.config
    entries = entries_of(config, changes)
    comparable: Plain = {}
    for name, entry in entries.items():
        if name != group and not any(known.casefold() == name.casefold() for known in draft.groups):
            draft.keep_group(name)
        for member, values in entry.get(RESOURCES, {}).items():
            resource = config.resource_named(member)
            if resource is None:
                comparable.setdefault(name, {RESOURCES: {}})[RESOURCES][member] = values
                continue
            draft.keep_resource(resource)
            secret = {key.casefold() for key in wholly_secret(config, resource)}
            public = {key: value for key, value in values[PARAMETERS].items() if key.casefold() not in secret}
            comparable.setdefault(name, {RESOURCES: {}})[RESOURCES][member] = {PARAMETERS: public}
    if changes_to(config, {"groups": comparable}, prune=False):
        draft.notes.append(
            f"Group '{group}' differs from the template {template.name} with these values, and is left as it is. A "
            f"template only creates a group. To change one of its resources, list that under {RESOURCES}."
        )


SHORT_FORM: Final = ShortForm(
    key="Template",
    doc="A template with its values, from which the group is created if it is missing.",
    schema={"type": ["string", "object", "null"], "maxProperties": 1},
    expand=_expand,
)
