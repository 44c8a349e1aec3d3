"""Form fields, derived from the declarations of properties, settings, types and templates.

A declaration has a kind, a range and a description. Units and the words for numbers are those of the Linux-style
commands. If a type declares no words, the meanings of small numbers are read from the description, which follows the
convention "0: never. 1: always.". An access list is recognised by the ",grant," in its description.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any, Final, Literal

from clussvc import api
from clussvc.model.properties import settings
from clussvc.model.properties.common import PROPERTIES, PropertyDef, find_property
from clussvc.model.security.secrets import looks_secret
from clussvc.model.user_input import units
from clussvc.model.user_input.programs import FILE_LISTS, split_entry
from clussvc.model.user_input.units import DWORD_MAX
from clussvc.plugin.commands import templates
from clussvc.plugin.commands.session import Session
from clussvc.resources.manifests import PACKAGES
from cluster_cli.console.forms.labels import label_of

Control = Literal["text", "number", "flag", "choice", "list", "secret", "entries", "selection"]
"""``entries`` is a secret list whose items have names, by which they are changed one by one. ``selection`` is any
number of the choices.
"""

_NUMBERED: Final = re.compile(r"(?:^|(?<=\. ))(\d): (.+?)\.(?= \d: |$)")
_WORD_OPTION: Final = re.compile(r"(?:^|(?<=\. ))([a-z]+): ")
_WORD_LIST: Final = re.compile(r"([a-z_]+(?:, [a-z_]+)*),? or ([a-z_]+)(?::|$)")
_CHOICES_MAX: Final = 5
_CONTROLS: Final[Mapping[settings.Syntax, Control]] = {
    "flag": "flag",
    "number": "number",
    "list": "list",
    "password": "secret",
    "headers": "entries",
}
"""The control for each syntax of a setting that is not edited as a text or a choice."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Field:
    """How a form shows and edits one value."""

    name: str
    control: Control
    label: str = ""
    help: str = ""
    unit: str = ""
    """The unit in which a duration or a size is stored. Any other unit can be typed."""
    unset: str = ""
    """The word that stands for -1."""
    signed: bool = False
    default: object = None
    required: bool = False
    choices: tuple[tuple[object, str], ...] = ()
    """Values with their labels. For a text, they are only suggestions."""
    automatic: bool = False
    """The cluster sets the value by itself."""
    prominent: bool = False
    """It is shown with the required values, although it is optional."""
    multiline: bool = False
    """The values of its entries are the contents of files."""
    triples: bool = False
    """It is an access list, which stores each entry ``WHO,grant,RIGHT`` as three items."""


def describe(session: Session, kind: str, name: str = "") -> list[dict[str, Any]]:
    """Return all templates (``kind`` "template"), all resource types ("types"), the fields of the type ``name``
    ("type"), those of the settings of the kind of object ``name`` ("settings"), those of patching ("patching"), or
    those of the common properties of a kind of object.
    """
    if kind == "template":
        return _templates(session)
    if kind == "types":
        types = session.call(api.resource_type.types())
        return [{**declared, "proposed": declared["name"] == templates.FIRST_TYPE} for declared in types]
    if kind == "type":
        (declaration,) = session.call(api.resource_type.types(name))
        return [asdict(private_field(each)) for each in declaration["private"]]
    if kind == "settings":
        return _settings_of(name)
    if kind == "patching":
        declared = settings.PATCH_SCHEDULE if name == "schedule" else settings.PATCH_RUN
        return [{**asdict(setting_field(setting)), "option": setting.option} for setting in declared]
    level = session.call(api.cluster.version())["level"]
    editable = (each for each in PROPERTIES[kind] if not each.read_only and each.in_forms)
    return [asdict(common_field(each)) for each in editable if each.level <= level]


def common_field(known: PropertyDef) -> Field:
    """Describe a common property."""
    if known.choices:
        choices = tuple(known.choice_words.items())
        made = Field(name=known.name, control="choice", help=known.doc, default=known.default, choices=choices)
    else:
        made = _field(known.name, known.kind, known.doc, known.default, known.maximum)
    return replace(_with_quantity(made, known.quantity), label=known.label or label_of(known.name))


def _settings_of(kind: str) -> list[dict[str, Any]]:
    """Return the fields of the settings of a kind of object. Those of the cluster have the title of their section."""
    sections = settings.SECTIONS if kind == "cluster" else {"": tuple(settings.SETTINGS[kind].values())}
    return [
        {**asdict(setting_field(setting)), "section": title}
        for title, section in sections.items()
        for setting in section
    ]


def setting_field(setting: settings.Setting) -> Field:
    """Describe a setting."""
    return Field(
        name=setting.name,
        control="choice" if setting.choices else _CONTROLS.get(setting.syntax, "text"),
        label=setting.label or label_of(setting.name),
        help=setting.doc if setting.form_help is None else setting.form_help,
        unit=setting.quantity.unit,
        default=setting.default,
        choices=setting.choices,
    )


def private_field(declared: Mapping[str, Any]) -> Field:
    """Describe a private property, given its declaration from ``ResourceType.types``."""
    name, doc, required = declared["name"], declared["doc"], declared["required"]
    label = declared.get("label") or label_of(name, has_unit=bool(declared["unit"]))
    if declared["secret"] and declared["kind"] == "M" and split_entry(f"{name}.NAME")[1]:
        return Field(name=name, control="entries", help=doc, label=label, multiline=name.casefold() in FILE_LISTS)
    if name.casefold() in FILE_LISTS:
        return Field(name=name, control="list", help=doc, label=label, multiline=True)
    if declared["secret"] and declared["kind"] != "M":
        return Field(name=name, control="secret", help=doc, required=required, label=label)
    made = _field(name, declared["kind"], doc, declared["default"], declared["maximum"], required=required)
    return replace(_with_quantity(made, units.declared(declared)), label=label)


def _with_quantity(field: Field, quantity: units.Quantity) -> Field:
    """Add the words or the unit to a field, and remove the stored unit and the number -1 from its description."""
    if quantity.words:
        return replace(field, control="choice", choices=tuple((number, word) for word, number in quantity.words))
    if field.control not in ("number", "text"):
        return field
    doc = re.sub(f"-1: ({quantity.unset} )?", f"{quantity.unset}: ", field.help) if quantity.unset else field.help
    if quantity.unit:
        doc = re.sub(r"^(Milliseconds|Seconds|Minutes|Hours)\b", "Time", doc)
        doc = re.sub(r"^[KM]B\b", "Amount", doc)
        doc = re.sub(r",? in (milliseconds|seconds|minutes|hours|[KM]B)\b", "", doc)
    return replace(field, help=doc, unit=quantity.unit, unset=quantity.unset, signed=quantity.signed)


def _field(name: str, kind: str, doc: str, default: object, maximum: int, *, required: bool = False) -> Field:
    control: Control = "list" if kind == "M" else "text" if kind == "S" else "flag" if maximum == 1 else "number"
    choices = _suggestions(doc) if control == "text" else ()
    numbered = tuple((int(number), text) for number, text in _NUMBERED.findall(doc))
    if control == "number" and maximum < _CHOICES_MAX and [each for each, _ in numbered] == [*range(maximum + 1)]:
        control, choices, doc = "choice", numbered, ""
    if control == "flag":
        doc = _flag_help(doc)
    return Field(
        name=name,
        control=control,
        help=doc,
        default=-1 if default == DWORD_MAX else default,
        required=required,
        choices=choices,
        triples=control == "list" and ",grant," in doc,
        automatic=bool(re.search(r"\bSet (automatically|by|at|to)\b", doc)),
    )


def _flag_help(doc: str) -> str:
    """Replace 0 and 1 in the description of a flag. A bare "On:" under a checkbox would read like its state."""
    doc = re.sub(r"(^|[.:] )(?:0|no): ", r"\1If off: ", doc)
    doc = re.sub(r"(^|[.:] )(?:1|yes): ", r"\1If on: ", doc)
    return re.sub(r"(becomes |[:,] )([01])(?= is | a |\.$)", lambda found: found[1] + ("off", "on")[int(found[2])], doc)


def _suggestions(doc: str) -> tuple[tuple[object, str], ...]:
    """Return the words of a description such as "fast: ... smart: ..." or "unicast, multicast or igmp: ..."."""
    listed = _WORD_LIST.match(doc)
    words = [*listed[1].split(", "), listed[2]] if listed else _WORD_OPTION.findall(doc)
    return _as_choices(words) if words[1:] else ()


def _templates(session: Session) -> list[dict[str, Any]]:
    PACKAGES.installed(fresh=True)
    offered = {template.name: template for template in templates.Templates(PACKAGES).current()}
    ordered = [offered[name] for name in dict.fromkeys((*templates.FIRST, *offered)) if name in offered]
    nodes = [row["name"] for row in session.call(api.node.status())]
    types = session.call(api.resource_type.types())
    return [
        {
            "name": template.name,
            "description": template.description,
            "types": [*dict.fromkeys(resource.type for resource in template.resources)],
            "fields": [*map(asdict, template_fields(template, types, nodes))],
        }
        for template in ordered
    ]


def template_fields(
    template: templates.Template, types: Sequence[Mapping[str, Any]], nodes: Sequence[str]
) -> list[Field]:
    """Describe the values of a template. One that becomes a property gets the control and unit of that property."""
    properties = _properties_by_pattern(template, types)
    fields = []
    for name, value in template.values.items():
        field = _template_field(name, value, properties.get(f"{{{name}}}"), nodes)
        if name in template.variable_lists:
            field = _variables_field(field, template.variable_lists[name])
        fields.append(replace(field, label=value.label or label_of(name)))
    return fields


def _properties_by_pattern(template: templates.Template, types: Sequence[Mapping[str, Any]]) -> dict[str, Field]:
    """Return the field of each property that a template sets, by the text that it sets, such as ``{port}``."""
    declared = {name.casefold(): row["private"] for row in types for name in (*row.get("aliases", ()), row["name"])}
    fields = {}
    if fencing := find_property("resource", "FencingRequired"):
        fields[f"{{{templates.FENCING_VALUE}}}"] = common_field(fencing)
    for resource in template.resources:
        patterns = {name.casefold(): str(text) for name, text in {**resource.private, **resource.optional}.items()}
        for known in declared.get(resource.type.casefold(), ()):
            if pattern := patterns.get(known["name"].casefold()):
                fields.setdefault(pattern, private_field(known))
        for name, text in resource.common.items():
            if common := find_property("resource", name):
                fields.setdefault(str(text), common_field(common))
    return fields


def _template_field(name: str, value: templates.TemplateValue, target: Field | None, nodes: Sequence[str]) -> Field:
    """Describe a value of a template. ``target`` is the field of the property that it becomes, if there is one."""
    doc = f"{value.help[:1].upper()}{value.help[1:].rstrip('.')}."
    default = value.default and value.default.replace("{scripts}", str(templates.SCRIPTS))
    field = Field(name=name, control="text", help=doc, default=default, required=value.default is None)
    if value.kind == "secret":
        return Field(name=name, control="secret", help=f"{doc} If it is empty, one is generated.")
    if looks_secret(name):
        return replace(field, control="secret", default=None)
    if value.kind == "nodes":
        return replace(field, control="selection", choices=_as_choices(nodes), prominent=True)
    if value.choices:
        blank = () if value.default else ("",)
        return replace(field, control="choice", choices=_as_choices((*blank, *value.choices)))
    if value.kind == "port":
        return replace(field, control="number")
    if target is None or target.control not in ("flag", "choice", "number"):
        return replace(field, prominent=name == "address", choices=_suggestions(value.help))
    if target.control == "number":
        return _with_quantity(replace(field, control="number"), units.Quantity(target.unit, target.unset))
    if target.control == "flag":
        field = replace(field, help=_flag_help(f"{value.help.replace('; 0: ', '. 0: ')}."))
    return replace(field, control=target.control, choices=target.choices, default=default or target.default)


def _variables_field(field: Field, property_name: str) -> Field:
    if looks_secret(property_name):
        return Field(name=field.name, control="entries", help=field.help)
    # The template's own help shows the commas of a command line.
    return Field(name=field.name, control="list", help="Its variables, such as PORT=8000.", required=field.required)


def _as_choices(words: Iterable[str]) -> tuple[tuple[object, str], ...]:
    return tuple((word, word) for word in words)
