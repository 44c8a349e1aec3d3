"""Form fields, derived from property tables, type declarations and templates.

A declaration has a kind, a range and a description. Units are those of the Linux-style commands. The meanings of small
numbers are read from the description, which follows the convention "0: never. 1: always.". An access
list is recognised by the ",grant," in its description.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from typing import Any, Final, Literal

from clussvc import api
from clussvc.model.properties.common import PROPERTIES, PropertyDef
from clussvc.model.security.secrets import looks_secret
from clussvc.model.user_input import units
from clussvc.model.user_input.programs import FILE_LISTS, split_entry
from clussvc.model.user_input.units import DWORD_MAX
from clussvc.plugin.commands import templates
from clussvc.plugin.commands.session import Session
from clussvc.resources.manifests import PACKAGES

Control = Literal["text", "number", "flag", "choice", "list", "secret", "entries"]
"""``entries`` is a secret list whose items have names, by which they are changed one by one."""

_NUMBERED: Final = re.compile(r"(?:^|(?<=\. ))(\d): (.+?)\.(?= \d: |$)")
_WORD_OPTION: Final = re.compile(r"(?:^|(?<=\. ))([a-z]+): ")
_WORD_LIST: Final = re.compile(r"([a-z_]+(?:, [a-z_]+)*),? or ([a-z_]+)(?::|$)")
_CHOICES_MAX: Final = 5
_SET_BY_ACTIONS: Final = ("PersistentState", "MaintenanceMode")
"""Common properties that the console changes with buttons, not in a form."""
_LABELS: Final = {
    "TimingProfile": "Failure detection",
    "MinimumLease": "Shortest lease",
    "MaximumLease": "Longest lease",
    "TimingQuietPeriod": "Quiet time before a shorter lease",
    "TimeZone": "Time zone",
    "UtcOffsetMinutes": "Time zone offset",
    "DynamicVotes": "Adjust votes automatically",
    "FencingRequired": "Wait for fencing",
    "FencingDelay": "Silence before a node is fenced",
    "FencingTieBreaker": "Fencing breaks a tie of two nodes",
    "FencingTieDelay": "Head start of the preferred node",
    "QuarantineThreshold": "Failures before quarantine",
    "QuarantinePeriod": "Period for counting failures",
    "QuarantineDuration": "Length of a quarantine",
    "NodeWeight": "May vote",
    "PreferredSite": "Preferred site",
    "SiteFailover": "Failover to another site",
    "FirmDependencies": "Needs these groups",
    "FirmLocalDependencies": "Needs these groups on its node",
    "SoftDependencies": "Prefers to start after",
    "SoftLocalDependencies": "Prefers the node of",
    "NodeConditions": "Conditions on node attributes",
    "StrictAntiAffinity": "Strict anti-affinity classes",
    "Uses": "Capacity that it uses",
    "FailoverThreshold": "Maximum failovers",
    "FailoverPeriod": "Period for counting failovers",
    "AutoFailbackType": "Fail back automatically",
    "FailbackWindowStart": "First hour for failback",
    "FailbackWindowEnd": "Hour at which failback ends",
    "AntiAffinityClassNames": "Anti-affinity classes",
    "GroupType": "Kind of group",
    "MaxInstances": "Maximum instances",
    "FailbackDelay": "Wait before failback",
    "FailoverDelay": "Wait before failover",
    "QuorumRequired": "Quorum required",
    "RecoveryTime": "Recovery time objective",
    "SuspendTimeout": "Longest suspension",
    "MinHealthyTime": "Minimum healthy time",
    "SeparateMonitor": "Own monitor process",
    "LooksAlivePollInterval": "Quick check interval",
    "IsAlivePollInterval": "Thorough check interval",
    "RestartAction": "After a failure",
    "RestartThreshold": "Maximum restarts",
    "RestartPeriod": "Period for counting restarts",
    "RetryPeriodOnFailure": "Wait before retrying",
    "PendingTimeout": "Start and stop timeout",
    "RequiredMounts": "Required mount points",
}
"""Readable names of common properties, which are shown beside their real names."""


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
    ("type"), or the fields of the common properties of a kind of object.
    """
    if kind == "template":
        PACKAGES.installed(fresh=True)
        offered = {template.name: template for template in templates.Templates(PACKAGES).current()}
        return [_template(offered[name]) for name in dict.fromkeys((*templates.FIRST, *offered)) if name in offered]
    if kind == "types":
        types = session.call(api.resource_type.types())
        return [{**declared, "proposed": declared["name"] == templates.FIRST_TYPE} for declared in types]
    if kind == "type":
        (declaration,) = session.call(api.resource_type.types(name))
        return [asdict(private_field(each)) for each in declaration["private"]]
    level = session.call(api.cluster.version())["level"]
    editable = (each for each in PROPERTIES[kind] if not each.read_only and each.name not in _SET_BY_ACTIONS)
    return [asdict(common_field(each)) for each in editable if each.level <= level]


def common_field(known: PropertyDef) -> Field:
    """Describe a common property."""
    if known.choices:
        choices = tuple((each, each) for each in known.choices)
        made = Field(name=known.name, control="choice", help=known.doc, default=known.default, choices=choices)
    else:
        made = _field(known.name, known.kind, known.doc, known.default, known.maximum)
    quantity = units.COMMON.get(known.name.casefold(), units.PLAIN)
    return replace(_with_quantity(made, quantity), label=_LABELS.get(known.name, ""))


def private_field(declared: Mapping[str, Any]) -> Field:
    """Describe a private property, given its declaration from ``ResourceType.types``."""
    name, doc, required = declared["name"], declared["doc"], declared["required"]
    label = declared.get("label", "")
    if declared["secret"] and declared["kind"] == "M" and split_entry(f"{name}.NAME")[1]:
        return Field(name=name, control="entries", help=doc, label=label, multiline=name.casefold() in FILE_LISTS)
    if name.casefold() in FILE_LISTS:
        doc += " To change them, apply a YAML file, or use 'cluster resource add-file'."
    if declared["secret"] and declared["kind"] != "M":
        return Field(name=name, control="secret", help=doc, required=required, label=label)
    made = _field(name, declared["kind"], doc, declared["default"], declared["maximum"], required=required)
    return replace(_with_quantity(made, units.declared(declared)), label=label)


def _with_quantity(field: Field, quantity: units.Quantity) -> Field:
    """Add the unit to a field, and remove the stored unit and the number -1 from its description."""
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
    doc = re.sub(r"(^|[.:] )([01]): ", lambda found: f"{found[1]}If {('off', 'on')[int(found[2])]}: ", doc)
    return re.sub(r"(becomes |[:,] )([01])(?= is | a |\.$)", lambda found: found[1] + ("off", "on")[int(found[2])], doc)


def _suggestions(doc: str) -> tuple[tuple[object, str], ...]:
    """Return the words of a description such as "fast: ... smart: ..." or "unicast, multicast or igmp: ..."."""
    listed = _WORD_LIST.match(doc)
    words = [*listed[1].split(", "), listed[2]] if listed else _WORD_OPTION.findall(doc)
    return tuple((each, each) for each in words) if words[1:] else ()


def _template(template: templates.Template) -> dict[str, Any]:
    lists = template.variable_lists
    fields = (template_field(name, value, lists.get(name, "")) for name, value in template.values.items())
    return {
        "name": template.name,
        "description": template.description,
        "types": [*dict.fromkeys(each.type for each in template.resources)],
        "fields": [*map(asdict, fields)],
    }


def template_field(name: str, value: templates.TemplateValue, variable_list: str = "") -> Field:
    """Describe a value of a template. ``variable_list`` is the list of variables that it becomes, if any."""
    doc = f"{value.help[:1].upper()}{value.help[1:].rstrip('.')}."
    if variable_list and looks_secret(variable_list):
        return Field(name=name, control="entries", help=doc)
    if variable_list:  # The template's own help shows the commas of a command line.
        return Field(
            name=name, control="list", help="Its variables, such as PORT=8000.", required=value.default is None
        )
    if value.kind == "secret":
        return Field(name=name, control="secret", help=f"{doc} If it is empty, one is generated.")
    if looks_secret(name):
        return Field(name=name, control="secret", help=doc, required=value.default is None)
    if value.default in ("0", "1") and value.help.startswith("1: "):
        return _field(name, "D", value.help.replace("; 0: ", ". 0: ") + ".", int(value.default), 1)
    return Field(
        name=name,
        control="text",
        help=doc,
        default=value.default,
        required=value.default is None,
        prominent=name == "address",
        choices=_suggestions(value.help),
    )
