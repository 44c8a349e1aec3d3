"""``cluster type ...`` and ``cluster template ...``: what resources and services can be created from."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict
from typing import Any, Final

from clussvc import api
from clussvc.model.aliases import display_name
from clussvc.model.user_input import units
from cluster_cli.render import Screen
from cluster_cli.verbs import listing, tables, terminal
from cluster_cli.verbs.call import Call
from cluster_cli.verbs.parameters import TEMPLATE, TYPE, Subject, argument, flag

type_: Final = Subject("type", "Show the resource types and their properties.")
template: Final = Subject("template", "Show the templates, each of which creates a whole service.")


@type_.query("list")
@listing.PATTERN
@listing.ALL
def list_types(call: Call, pattern: str | None, all_: bool) -> Screen:
    """List resource types."""
    return listing.listed(call, "resourcetype", pattern)


@type_.query("show")
@argument("type", TYPE)
def show_type(call: Call, type: str) -> Screen:
    """Show a resource type with its private properties."""
    (info,) = call.session.call(api.resource_type.types(type))
    name = display_name(info["name"])
    facts = [
        ("Type", name),
        ("Stored as", "" if name == info["name"] else info["name"]),
        ("Description", info["description"]),
        ("Needs", info["required_dependencies"]),
    ]
    rows = [(each["name"], _default(each), each["doc"]) for each in info["private"]]
    table = ["", *terminal.table(("PROPERTY", "DEFAULT", "DESCRIPTION"), rows, call.paint)] if rows else []
    return Screen(text="\n".join([*tables.facts(facts, call.paint), *table]), data=info)


def _default(declared: Mapping[str, Any]) -> str:
    if declared["required"]:
        return "(required)"
    quantity = units.declared(declared)
    return quantity.shown(tables.text(declared["default"]))


@template.query("list")
@flag("--all", "List all, which is the default.", "all_")
def list_templates(call: Call, all_: bool) -> Screen:
    """List templates."""
    from cluster_cli import templates

    found = templates.current_templates()
    lines = terminal.table(("TEMPLATE", "DESCRIPTION"), [(one.name, one.description) for one in found], call.paint)
    return Screen(text="\n".join(lines), data=[asdict(one) for one in found])


@template.query("show")
@argument("template", TEMPLATE)
def show_template(call: Call, template: str) -> Screen:
    """Show the values that a template takes."""
    from cluster_cli import templates

    one = templates.find(template)
    rows = [
        (
            name,
            "(generated)" if value.kind == "secret" else "(required)" if value.default is None else value.default,
            value.help,
        )
        for name, value in one.values.items()
    ]
    usage = f"cluster group create GROUP --template {one.name} NAME=VALUE..."
    pairs = [("Template", one.name), ("Replaced by", one.replaced_by), ("Description", one.description)]
    facts = tables.facts([*pairs, ("Usage", usage)], call.paint)
    table = terminal.table(("NAME", "DEFAULT", "DESCRIPTION"), rows, call.paint)
    return Screen(text="\n".join([*facts, "", *table]), data=asdict(one))
