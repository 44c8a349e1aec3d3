"""The JSON Schema of a document, with which editors complete names and flag mistakes.

It is generated from the property tables and the types' declarations. ``apply`` remains the authority: it ignores case
in names, and checks much that a schema cannot express.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from clussvc.admin.document import layout
from clussvc.admin.document.defaults import OMITTED
from clussvc.admin.document.layout import Plain
from clussvc.admin.document.short_forms import ShortForm
from clussvc.admin.values import DESIRED_STATES
from clussvc.api.support.arguments import AMOUNTS
from clussvc.model.aliases import aliases_of
from clussvc.model.config import Config
from clussvc.model.properties.common import PROPERTIES, PropertyDef
from clussvc.model.properties.settings import SETTINGS
from clussvc.model.resources.resource_type import PropertyInfo, TypeDeclaration
from clussvc.model.user_input import units
from clussvc.model.user_input.programs import FILE_LISTS, VARIABLE_LISTS
from clussvc.model.user_input.units import DWORD_MAX, FLAGS
from clussvc.state import object_values
from clussvc.state.resources.known_types import find_type, type_names
from clussvc.system.codec import to_plain

_SCALARS: Final = ["string", "number", "boolean", "null"]
"""An editor reads ``1.10`` as a number and ``no`` as a boolean, whereas the cluster reads both as text."""
_TEXT: Final = {"type": _SCALARS}
_LIST: Final = {"type": [*_SCALARS, "array"], "items": _TEXT}
_NUMBER: Final = r"-?[0-9]+|0[xX][0-9a-fA-F]+"
KEYWORD_DOCS: Final = {
    OMITTED: (
        "default: a common property or a list of owners or dependencies that an object lacks is reset. unchanged, or "
        "no such line: it keeps its value."
    ),
    layout.CLUSTER: "The properties of the cluster.",
    "networks": "The networks by name. They must exist.",
    "nodes": "The nodes by name. They must exist.",
    "resource types": "The resource types by name.",
    "groups": "The groups by name.",
    "fence devices": "The fence devices by name.",
    layout.PARAMETERS: (
        "The private properties: settings, the properties of a resource's type, or a fence agent's parameters."
    ),
    layout.LEFT_OUT: "The secrets that an export has omitted. They keep their values.",
    layout.ATTRIBUTES: "The node's permanent attributes, by name.",
    object_values.PREFERRED_OWNERS: "The nodes that the group prefers, most preferred first.",
    layout.RESOURCES: "The group's resources by name.",
    layout.TYPE: "The resource type. A new resource needs it.",
    object_values.DEPENDENCIES: "The resources of the group that it depends on.",
    object_values.ALTERNATIVES: "Which dependencies suffice, as in [A] or [B]. If it is empty, all are required.",
    object_values.POSSIBLE_OWNERS: "The nodes that may run it. A quoted * means every node, including future ones.",
    object_values.FILES: "The files and directories that follow it to the next owner.",
    object_values.KEYS: "The checkpoints that are stored encrypted.",
    object_values.NODE: "The node that the device fences. A new device needs it.",
    layout.AGENT: "The fence agent. A new device needs it.",
}
"""The descriptions of the sections, and of the keys that are not common properties."""


def schema_of(config: Config, short_forms: Sequence[ShortForm] = ()) -> Plain:
    """Return the schema for the resource types and the functional level of a cluster."""
    types = list(filter(None, (find_type(config, name) for name in type_names(config))))
    type_choices = [name for info in types for name in _names(info)]

    def entry(kind: str, keywords: Plain) -> Plain:
        known = (definition for definition in PROPERTIES[kind] if definition.level <= config.level)
        common = {definition.name: _common(definition) for definition in known if not definition.read_only}
        settings = {name: _LIST | {"description": setting.doc} for name, setting in SETTINGS.get(kind, {}).items()}
        parameters = _mapping(settings, others=_LIST)
        return _mapping(common | _described({layout.PARAMETERS: parameters, layout.LEFT_OUT: _LIST} | keywords))

    lists = (object_values.DEPENDENCIES, object_values.POSSIBLE_OWNERS, object_values.FILES, object_values.KEYS)
    links = dict.fromkeys(lists, _LIST) | {object_values.ALTERNATIVES: _TEXT}
    # Only the type knows which of its properties may be mappings.
    any_parameters = {layout.PARAMETERS: _mapping({}, others=True)}
    resource = entry("resource", {layout.TYPE: {"enum": type_choices}, **links, **any_parameters})
    resource["allOf"] = [_parameters_of(info) for info in types]
    group = entry("group", {object_values.PREFERRED_OWNERS: _LIST, layout.RESOURCES: _mapping({}, others=resource)})
    group["properties"] |= {form.key: form.schema | {"description": form.doc} for form in short_forms}
    sections = {
        OMITTED: {"enum": ["default", "unchanged"]},
        layout.CLUSTER: entry("cluster", {}),
        "networks": _mapping({}, others=entry("network", {})),
        "nodes": _mapping({}, others=entry("node", {layout.ATTRIBUTES: _mapping({}, others=_TEXT)})),
        "resource types": _mapping({}, others=entry("resourcetype", {})),
        "groups": _mapping({}, others=group),
        "fence devices": _mapping({}, others=entry("fence", {object_values.NODE: _TEXT, layout.AGENT: _TEXT})),
    }
    return {
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "clussvc configuration",
        **_mapping(_described(sections)),
        "patternProperties": {"^x-": {"description": "Ignored. It may hold anchors."}},
    }


def _mapping(known: Plain, *, others: Plain | bool = False) -> Plain:
    return {"type": ["object", "null"], "properties": known, "additionalProperties": others}


def _described(keywords: Plain) -> Plain:
    return {keyword: value | {"description": KEYWORD_DOCS[keyword]} for keyword, value in keywords.items()}


def _names(info: TypeDeclaration) -> list[str]:
    return [*aliases_of(info.name), info.name]


def _parameters_of(info: TypeDeclaration) -> Plain:
    """Return the rule that gives a resource of this type its private properties."""
    declared = {known.name: _private(info, known) for known in info.private}
    has_type = {"properties": {layout.TYPE: {"enum": _names(info)}}, "required": [layout.TYPE]}
    return {
        "if": has_type,
        "then": {"properties": {layout.PARAMETERS: _mapping(declared, others=info.extensible and _LIST)}},
    }


def _common(definition: PropertyDef) -> Plain:
    quantity = definition.quantity
    value: Plain
    if definition.is_switch:
        value = _flag(*(DESIRED_STATES if definition.name == layout.WISH else ()))
    elif definition.form == "auto-flag":
        value = _flag(*definition.choices)
    elif definition.choices:
        value = {"enum": [*definition.choices, None]}
    elif definition.name.casefold() in AMOUNTS:
        value = {"anyOf": [_LIST, _mapping({}, others=_TEXT)]}
    elif definition.kind == "D":
        value = _number(quantity)
    else:
        value = _LIST if definition.kind == "M" else _TEXT
    return value | _annotations(definition.doc, definition.default, quantity)


def _private(info: TypeDeclaration, known: PropertyInfo) -> Plain:
    quantity = info.quantity_of(known)
    source = _mapping({"source": _TEXT})
    value: Plain = {"anyOf": [_LIST, source]} if known.secret else _LIST
    if known.name.casefold() in (*VARIABLE_LISTS, "checkheaders"):
        named = _mapping({}, others={"anyOf": [_TEXT, source]})
        value = {"anyOf": [_LIST, named, {"type": "array", "items": {"anyOf": [_TEXT, named]}}]}
    if known.name.casefold() in FILE_LISTS:
        keys = dict.fromkeys(("content", "source", "owner", "group", "mode"), _TEXT) | {"create-only": _flag()}
        listed = {"type": "array", "items": {"anyOf": [_TEXT, _mapping({"path": _TEXT, **keys})]}}
        value = {"anyOf": [listed, _mapping({}, others={"anyOf": [_TEXT, _mapping(keys)]})]}
    if known.kind == "D":
        value = _flag(*dict(known.words)) if known.maximum == 1 else _number(quantity)
    return value | _annotations(known.doc, known.default, quantity)


def _flag(*words: str) -> Plain:
    return {"enum": [*words, True, False, 0, 1, "0", "1", *FLAGS, None]}


def _number(quantity: units.Quantity) -> Plain:
    forms = filter(
        None, (_NUMBER, quantity.unset, *dict(quantity.words), quantity.unit and units.pattern(quantity.unit))
    )
    return {"type": ["integer", "string", "null"], "pattern": f"^({'|'.join(forms)})$"}


def _annotations(doc: str, default: object, quantity: units.Quantity) -> Plain:
    if quantity != units.PLAIN and isinstance(default, int):
        default = quantity.shown(default)
    annotations = {"description": doc, "default": -1 if default == DWORD_MAX else to_plain(default)}
    return {keyword: value for keyword, value in annotations.items() if value not in (None, "", [])}
