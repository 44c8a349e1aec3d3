"""Short forms: keys of a group's entry, such as ``Volumes``, that stand for whole groups and resources.

A document is expanded before it is compared with the configuration, so everything after that sees ordinary entries.
This module knows no form. Each is the ``SHORT_FORM`` of a module that the installation's packages list.
"""

from __future__ import annotations

import importlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from clussvc.admin.document.draft import Draft
from clussvc.admin.document.layout import KEYWORDS, RESOURCES, BadDocument, Plain, checked
from clussvc.admin.packages.discovery import Packages
from clussvc.api.engine.cluster import Cluster, Failed
from clussvc.model.config import Config
from clussvc.model.properties.common import find_property
from clussvc.model.user_input.spelling import closest_name

if TYPE_CHECKING:
    from clussvc.admin.handlers.base import Handler


@dataclass(frozen=True, slots=True, kw_only=True)
class ShortForm:
    """One key of a group's entry."""

    key: str
    doc: str
    schema: Plain
    """The JSON Schema of its value."""
    expand: Callable[[Draft, str, Any], None]
    """Adds to the draft what the value means for the named group. Raises BadDocument or Failed.

    It is called again at each step of a deployment. Once its objects exist, it must keep them and ask for no change.
    """


def short_forms_of(packages: Packages) -> list[ShortForm]:
    """Return the short forms in the order in which they are expanded."""
    return [importlib.import_module(module).SHORT_FORM for module in packages.short_forms]


def expand(handler: Handler, config: Config, document: Plain) -> Draft:
    """Return the document with ordinary entries in place of its short forms. Raises BadDocument."""

    def connect() -> Cluster:
        from clussvc.admin.operations.in_service import HandlerConnection

        return Cluster(HandlerConnection(handler.access, handler.caller, handler.kinds))

    draft = Draft(config, checked(document), handler.access.packages(), connect)
    unknown = [(group, key) for group, entry in draft.groups.items() for key in entry if not _is_ordinary(key)]
    if not unknown:
        return draft
    forms = short_forms_of(draft.packages)
    values = {(group, key.casefold()): draft.groups[group].pop(key) for group, key in unknown if _is_form(key, forms)}
    for group, key in unknown:
        closest = "" if _is_form(key, forms) else closest_name(key, [form.key for form in forms], short=True)
        if closest:
            raise BadDocument(f"{group!r} has the unknown key {key}; you may mean {closest}", group, key)
    for form in forms:
        for (group, key), value in values.items():
            if key == form.key.casefold() and value is not None:
                _expand(draft, form, group, value)
    return draft


def _is_ordinary(key: str) -> bool:
    return key in KEYWORDS or find_property("group", key) is not None


def _is_form(key: str, forms: Sequence[ShortForm]) -> bool:
    return any(form.key.casefold() == key.casefold() for form in forms)


def _expand(draft: Draft, form: ShortForm, group: str, value: object) -> None:
    if RESOURCES not in draft.groups[group]:
        draft.keep_group(group)  # The file lists no resources, so those that the form adds must not displace any.
    try:
        form.expand(draft, group, value)
    except BadDocument as problem:
        raise BadDocument(f"{form.key} of group {group!r}: {problem}", group, form.key, *problem.args[1:]) from problem
    except Failed as failure:
        raise BadDocument(f"{form.key} of group {group!r}: {failure.message.rstrip('.')}", group, form.key) from failure
