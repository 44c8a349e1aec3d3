"""``cluster type`` and ``cluster template``: what resources and services can be created from."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from typing import Any, Final

from clussvc import api
from clussvc.api.support.arguments import Assigned
from clussvc.model.aliases import display_name
from clussvc.model.properties.common import TYPE_PROPERTIES
from clussvc.model.user_input import units
from clussvc.plugin.commands.declaration import IGNORED, argument, change, flag, option, query
from clussvc.plugin.commands.kinds import FILE, TEMPLATE, TYPE, Amount
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import STATUS_RESOURCE_FAILED, Session
from clussvc.resources.manifests import PACKAGES
from cluster_cli.commands import common, properties
from cluster_cli.output import render, tables

_NAME: Final = argument("type", TYPE)
_INTERVAL: Final = Amount("duration", "ms")
_STEP_LABELS: Final = {"terminate at last": "final terminate", "end of the monitor": "cleanup"}
"""Clearer labels for steps whose released names stay in the JSON output."""


@query("type list")
@common.LIST_PARAMETERS
def list_(session: Session, pattern: str | None) -> Screen:
    """List resource types."""
    return common.matching(session, "resourcetype", session.call(api.resource_type.types()), pattern)


def listing(session: Session, name: str | None) -> Screen:
    """Show the table of cluster.exe, with aliases and what can be suspended."""
    types = session.call(api.resource_type.types(name))
    notes = [f"{alias} is an alias of {one['name']}." for one in types for alias in one.get("aliases", ())]
    notes += [f"Can be suspended: {one['suspension']}" for one in types if one.get("suspension")]
    subject = f"resource type '{types[0]['name']}'" if name else "all resource types"
    screen = tables.screen(session, "resourcetype", types, f"Listing {subject}:")
    return replace(screen, text="\n".join([screen.text, "", *notes])) if notes else screen


@query("type show")
@_NAME
def show(session: Session, type: str) -> Screen:
    """Show a resource type with its private properties."""
    (info,) = session.call(api.resource_type.types(type))
    name = display_name(info["name"])
    facts = [
        ("Type", name),
        ("Stored as", "" if name == info["name"] else info["name"]),
        ("Description", info["description"]),
        ("Package", info.get("package") and f"{info['package']}, version {info['version']} of the type"),
        ("Needs", info["required_dependencies"]),
    ]
    rows = [(declared["name"], _default(declared), _description(declared)) for declared in info["private"]]
    table = ["", *layout.table(("PROPERTY", "DEFAULT", "DESCRIPTION"), rows, session.paint)] if rows else []
    return Screen(text="\n".join([*layout.facts(facts, session.paint), *table]), data=info)


def _default(declared: Mapping[str, Any]) -> str:
    if declared["required"]:
        return "(required)"
    quantity = units.declared(declared)
    return quantity.shown(layout.text(declared["default"]))


def _description(declared: Mapping[str, Any]) -> str:
    words = units.declared(declared).words
    is_switch = declared["kind"] == "D" and declared["maximum"] == 1
    if any(word not in declared["doc"] for word, _ in words):
        return f"{declared['doc']} It takes {', '.join(dict(words))}."
    return f"{declared['doc']} It takes yes or no." if is_switch else declared["doc"]


@query("type nodes")
@_NAME
def nodes(session: Session, type: str) -> Screen:
    """Show the nodes on which a resource type is installed."""
    title = f"Listing possible owners for resource type '{type}':"
    return tables.names(
        session, session.call(api.resource_type.owners(type)), "Usable on", "Possible Owner Nodes", title
    )


@change("type register")
@_NAME
@option("--looks-alive", _INTERVAL, "The time between cheap health checks.")
@option("--is-alive", _INTERVAL, "The time between thorough health checks.")
def register(
    session: Session, type: str, looks_alive: int | None, is_alive: int | None, in_package: str = ""
) -> Screen:
    """Register a type that an installed package provides."""
    session.progress(f"Creating resource type '{type}'...\n")
    session.change(api.resource_type.create(type, looks_alive, is_alive, in_package))
    return listing(session, type)


@change("type unregister")
@_NAME
def unregister(session: Session, type: str) -> Screen:
    """Unregister a type that no resource uses."""
    session.progress(f"Deleting resource type '{type}'...")
    session.change(api.resource_type.delete(type))
    return common.deleted(session, f"resource type '{type}'")


properties.declare("type", "resourcetype", TYPE)


def property_rows(session: Session, name: str | None) -> list[dict[str, Any]]:
    """Return the common properties of one type or of all."""
    types: Sequence[Mapping[str, Any]] = session.call(api.resource_type.types(name))
    return [
        {
            "kind": known.kind,
            "read_only": known.read_only,
            "object": info["name"],
            "name": known.name,
            "value": info[known.attribute],
        }
        for info in types
        for known in TYPE_PROPERTIES
    ]


@change("type check", local=True)
@_NAME
@argument("value", FILE)
@properties.SETTINGS
def check(session: Session, type: str, value: str, settings: Sequence[Assigned]) -> Screen:
    """Test the life cycle of a script, agent or other resource on this machine, without a cluster.

    VALUE is that of the type's main property, such as the path of the script.
    """
    session.progress(f"Testing the life cycle of a resource of type '{type}' on this machine...\n")
    given = [f"{one.name}={one.text}" for one in settings]
    outcome = json.loads(common.service_program(["trial", "--", type, value, *given], quiet=True)[-1])
    lines = render.RESOURCE_TEST.lines(
        (_STEP_LABELS.get(step["name"], step["name"]), f"{step['took_ms']} ms", step["trouble"] or "passed")
        for step in outcome["steps"]
    )
    verdict = "The resource passed the test." if outcome["good"] else "The resource failed the test."
    output = ["", "Its output:", *(f"  {line}" for line in outcome["said"])] if outcome["said"] else []
    text = "\n".join([*lines, "", verdict, *outcome["remarks"], *output])
    return Screen(text=text, data=outcome, status=0 if outcome["good"] else STATUS_RESOURCE_FAILED)


@query("template list")
@flag("--all", "List all, which is the default.", IGNORED)
def list_templates(session: Session) -> Screen:
    """List templates."""
    from clussvc.plugin.commands import templates

    current = templates.Templates(PACKAGES).current(session.note)
    lines = layout.table(("TEMPLATE", "DESCRIPTION"), [(one.name, one.description) for one in current], session.paint)
    return Screen(text="\n".join(lines), data=[asdict(one) for one in current])


@query("template show")
@argument("template", TEMPLATE)
def show_template(session: Session, template: str) -> Screen:
    """Show the values that a template takes."""
    from clussvc.plugin.commands import templates

    one = templates.Templates(PACKAGES).find(template)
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
    facts = layout.facts([*pairs, ("Usage", usage)], session.paint)
    table = layout.table(("NAME", "DEFAULT", "DESCRIPTION"), rows, session.paint)
    return Screen(text="\n".join([*facts, "", *table]), data=asdict(one))


def templates_with_values() -> Screen:
    """List the templates with the values that each takes, as cluster.exe does."""
    from clussvc.plugin.commands import templates

    known = list(templates.Templates(PACKAGES).all())
    lines = ["Listing all templates. Usage: cluster group NAME /create /template:TEMPLATE VALUE=... VALUE=..."]
    for one in known:
        if one.replaced_by:
            lines += ["", f"{one.name}: Replaced by {one.replaced_by}, which takes the same values."]
            continue
        lines += ["", f"{one.name}: {one.description}"]
        for name, value in one.values.items():
            default = (
                "" if value.default is None else f" (default: {value.default})" if value.default else " (optional)"
            )
            if value.kind == "secret":
                default = " (default: generated)"
            lines.append(f"  {name + '=':<12} {value.help}{default}")
    return Screen(text="\n".join(lines), data=[asdict(one) for one in known])
