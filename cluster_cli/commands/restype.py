"""``cluster restype``: list, register, unregister and test resource types."""

from __future__ import annotations

import json

from clussvc import api
from cluster_cli import render
from cluster_cli.commands import common
from cluster_cli.grammar.syntax import Invocation, Option
from cluster_cli.render import Screen
from cluster_cli.session import STATUS_RESOURCE_FAILED, CommandFailed, Session, amount_of

_STEP_LABELS = {"terminate at last": "final terminate", "end of the monitor": "cleanup"}
"""Clearer labels for steps whose released names stay in the JSON output."""


def run(invocation: Invocation, session: Session) -> Screen:
    """Run the command."""
    action, name = invocation.action, invocation.name or ""
    match action.name:
        case "list":
            return _list(session, invocation.name)
        case "properties" if not (action.assignments or action.names):
            return _properties(session, invocation.name)
        case "properties" | "privproperties":
            return common.properties(invocation, session, "resourcetype")
        case "listowners":
            owners = session.call(api.resource_type.owners(name))
            lines = render.owner_lines("Possible Owner Nodes", owners)
            title = f"Listing possible owners for resource type '{name}':"
            return Screen(text=render.titled(title, lines), data=owners)
        case "create":
            intervals = _interval(invocation, "looksalive"), _interval(invocation, "isalive")
            if invocation.has("dllname"):
                session.note("A resource type is found by its name, so /dllname was not needed.")
            session.progress(f"Creating resource type '{name}'...\n")
            session.change(api.resource_type.create(name, *intervals, invocation.argument("type") or ""))
            return _list(session, name)
        case "delete":
            session.progress(f"Deleting resource type '{name}'...")
            session.change(api.resource_type.delete(name))
            return common.done("")
        case "check":
            return _test_resource(session, name, action)
    raise CommandFailed(87, f"/{action.name} is not supported by 'cluster resourcetype'.", "bad-argument")


def _test_resource(session: Session, name: str, action: Option) -> Screen:
    """Run the resource test on this machine, which need not be a node."""
    session.progress(f"Testing the life cycle of a resource of type '{name}' on this machine...\n")
    given = [f"{one.name}={one.text}" for one in action.assignments]
    outcome = json.loads(common.service_program(["trial", "--", name, action.argument or "", *given], quiet=True)[-1])
    lines = render.RESOURCE_TEST.lines(
        (_STEP_LABELS.get(step["name"], step["name"]), f"{step['took_ms']} ms", step["trouble"] or "passed")
        for step in outcome["steps"]
    )
    verdict = "The resource passed the test." if outcome["good"] else "The resource failed the test."
    output = ["", "Its output:", *(f"  {line}" for line in outcome["said"])] if outcome["said"] else []
    text = "\n".join([*lines, "", verdict, *outcome["remarks"], *output])
    return Screen(text=text, data=outcome, status=0 if outcome["good"] else STATUS_RESOURCE_FAILED)


def _interval(invocation: Invocation, option: str) -> int | None:
    text = invocation.argument(option)
    return None if text is None else amount_of(option, text, "ms")


def _list(session: Session, name: str | None) -> Screen:
    types = session.call(api.resource_type.types(name))
    lines = render.RESOURCE_TYPES.lines((one["name"], one["class"], one["description"]) for one in types)
    aliases = [f"{alias} is an alias of {one['name']}." for one in types for alias in one.get("aliases", ())]
    notes = [*aliases, *(f"Can be suspended: {one['suspension']}" for one in types if one.get("suspension"))]
    lines = [*lines, "", *notes] if notes else lines
    subject = f"resource type '{types[0]['name']}'" if name else "all resource types"
    return Screen(text=render.titled(f"Listing {subject}:", lines), data=types)


def _properties(session: Session, name: str | None) -> Screen:
    types = session.call(api.resource_type.types(name))
    lines = [
        # Nodes of release 0.1.0 report no type version, and cannot set type properties.
        {
            "kind": kind,
            "read_only": fixed or "version" not in one,
            "object": one["name"],
            "name": label,
            "value": dict(one)[key],
        }
        for one in types
        for kind, label, key, fixed in (
            ("S", "Name", "name", True),
            ("S", "Description", "description", False),
            ("D", "LooksAlivePollInterval", "looks_alive_interval_ms", False),
            ("D", "IsAlivePollInterval", "is_alive_interval_ms", False),
            ("M", "RequiredDependencies", "required_dependencies", True),
        )
    ]
    subject = f"'{types[0]['name']}'" if name else "all resource types"
    text = render.titled(f"Listing properties for {subject}:", render.property_lines("resourcetype", lines, ""))
    return Screen(text=text, data=lines)
