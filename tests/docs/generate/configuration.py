"""Properties, settings, resource types, templates, and the keys of a configuration file."""

from __future__ import annotations

from dataclasses import replace

from clussvc.admin.document.schema import KEYWORD_DOCS, schema_of
from clussvc.admin.document.short_forms import short_forms_of
from clussvc.admin.packages.discovery import directory_of
from clussvc.model.aliases import ALIASES, display_name
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.properties.common import PROPERTIES, PropertyDef
from clussvc.model.properties.settings import SETTINGS
from clussvc.model.resources.resource_type import PropertyInfo, TypeDeclaration, stands_for
from clussvc.model.user_input import units
from clussvc.model.user_input.units import DWORD_MAX
from clussvc.plugin.commands import templates
from clussvc.plugin.sdk.validation import suspension_summary
from clussvc.resources.catalogue import built_in_declarations, installed_types
from clussvc.resources.manifests import BUILT_IN, PACKAGES
from tests.cli.fake_access import FakeAccess
from tests.docs.generate.markdown import code, from_help, section, table

_KINDS = {"D": "number", "S": "string", "M": "list"}
_TITLES = {"fence": "Fence device", "resourcetype": "Resource type"}


def _title(kind: str) -> str:
    return _TITLES.get(kind, kind.capitalize())


def shown_default(value: object, quantity: units.Quantity = units.PLAIN) -> str:
    """Return a default value as it is typed in a command."""
    if value in (None, "", ()):
        return ""
    return code(",".join(value) if isinstance(value, tuple) else quantity.shown(value))


def _values(known: PropertyDef) -> str:
    if known.read_only:
        return "read-only"
    if known.choices:
        return code(*known.choice_words.values())
    if known.is_switch or known.quantity.words:
        return code(*dict(known.quantity.words) or ("yes", "no"))
    if known.kind != "D" or known.maximum == DWORD_MAX:
        return _KINDS[known.kind]
    return ", ".join([f"{known.minimum} to {known.maximum}", *map(str, known.also)])


def _common_row(known: PropertyDef) -> tuple[str, ...]:
    default = shown_default(known.default, known.quantity)
    return code(known.name), _values(known), default, from_help(known.doc)


def _common_properties() -> str:
    header = ("Property", "Values", "Default", "Description")
    return "".join(section(_title(kind), table(header, map(_common_row, known))) for kind, known in PROPERTIES.items())


def _settings() -> str:
    rows = [(code(name), kind, from_help(one.doc)) for kind, known in SETTINGS.items() for name, one in known.items()]
    return table(("Setting", "Object", "Description"), rows)


def _private_row(known: PropertyInfo) -> tuple[str, ...]:
    name = f"**{code(known.name)}**" if known.required else code(known.name)
    return name, _KINDS[known.kind] + ", secret" * known.secret, shown_default(known.default), from_help(known.doc)


def _type_section(info: TypeDeclaration) -> str:
    needed = [
        " or ".join(other.name for other in built_in_declarations() if stands_for(other, dependency))
        for dependency in info.required_dependencies
    ]
    return section(
        display_name(info.name),
        info.description,
        f"Required dependency: {', '.join(needed)}." if needed else "",
        f"Can be suspended: {suspension_summary(installed_types().find(info.name))}",
        table(("Property", "Kind", "Default", "Description"), map(_private_row, info.private)) if info.private else "",
        "This type also accepts other properties." * info.extensible,
        depth=2,
    )


def _template_section(template: templates.Template) -> str:
    rows = []
    for name, value in template.values.items():
        if value.kind == "secret":
            default = "generated"
        else:
            default = "required" if value.default is None else code(value.default)
        rows.append((code(name), default, from_help(value.help)))
    return section(template.name, from_help(template.description), table(("Value", "Default", "Description"), rows))


def _templates() -> str:
    """Return the shipped templates, whatever has been added on this machine."""
    directories = (PACKAGES.templates, *(directory_of(manifest) / "templates" for manifest in BUILT_IN))
    paths = sorted((path for directory in directories for path in directory.glob("*.toml")), key=lambda path: path.stem)
    shipped = (templates._read(path, {base.stem: base for base in paths}) for path in paths)
    return "".join(_template_section(template) for template in shipped if not template.replaced_by)


def _file_keys() -> str:
    forms = short_forms_of(PACKAGES)
    sections = schema_of(replace(FakeAccess("DOCS").config(), level=LEVEL_MAX), forms)["properties"]
    docs = KEYWORD_DOCS | {form.key: form.doc for form in forms}
    entries = {name: one.get("additionalProperties") or one for name, one in sections.items() if "properties" in one}
    entries["Resources"] = entries["groups"]["properties"]["Resources"]["additionalProperties"]
    places: dict[str, list[str]] = {}
    for name, entry in entries.items():
        for key in entry["properties"]:
            places.setdefault(key, []).append(name)
    top = [(code(name), one["description"]) for name, one in sections.items()]
    keys = [(code(key), code(*places[key]), doc.replace("*", "`*`")) for key, doc in docs.items() if key in places]
    return table(("Section", "Contents"), top) + "\n" + table(("Key", "In the entries of", "Contents"), keys)


PARTS = {
    "common properties": _common_properties,
    "settings": _settings,
    "resource types": lambda: "".join(map(_type_section, built_in_declarations())),
    "templates": _templates,
    "type aliases": lambda: table(("Name", "Stored name"), (map(code, names) for names in ALIASES.items())),
    "file keys": _file_keys,
}
