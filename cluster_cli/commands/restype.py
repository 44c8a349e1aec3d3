"""``cluster restype``."""

from __future__ import annotations

import json

from cluster_cli import render
from cluster_cli.commands import common
from cluster_cli.render import Screen
from cluster_cli.session import STATUS_RESOURCE_FAILED, Failed, Session
from cluster_cli.syntax import Invocation, Option


def run(invocation: Invocation, session: Session) -> Screen:
    """Do what the command says."""
    action, name = invocation.action, invocation.name or ""
    match action.name:
        case "list":
            return _list(session, invocation.name)
        case "properties" if not (action.assignments or action.names):
            return _properties(session, invocation.name)
        case "properties" | "privproperties":
            return common.properties(invocation, session, "resourcetype")
        case "listowners":
            owners = session.call("ResourceType", "owners", name)
            lines = render.owner_lines("Possible Owner Nodes", owners)
            title = f"Listing possible owners for resource type '{name}':"
            return Screen(text=render.titled(title, lines), data=owners)
        case "create":
            intervals = [_interval(invocation, each) for each in ("looksalive", "isalive")]
            if invocation.has("dllname"):
                session.remark("A resource type is found by its name, so /dllname was not needed.")
            session.progress(f"Creating resource type '{name}'...\n")
            session.change("ResourceType", "create", name, *intervals, invocation.argument("type") or "")
            return _list(session, name)
        case "delete":
            session.progress(f"Deleting resource type '{name}'...")
            session.change("ResourceType", "delete", name)
            return common.done("")
        case "check":
            return _try_out(session, name, action)
    raise Failed(87, f"/{action.name} is not done by 'cluster resourcetype'.", "bad-argument")


def _try_out(session: Session, name: str, action: Option) -> Screen:
    """Only this machine is asked: it need not be a node."""
    session.progress(f"Running a resource of type '{name}' through its life on this machine...\n")
    given = [f"{one.name}={one.text}" for one in action.assignments]
    outcome = json.loads(common.service_program(["trial", "--", name, action.argument or "", *given], quiet=True)[-1])
    lines = render.TRIAL.lines(
        (step["name"], f"{step['took_ms']} ms", step["trouble"] or "well") for step in outcome["steps"]
    )
    verdict = "A cluster would run it." if outcome["good"] else "A cluster would have trouble with it."
    said = ["", "It said:", *(f"  {line}" for line in outcome["said"])] if outcome["said"] else []
    text = "\n".join([*lines, "", verdict, *outcome["remarks"], *said])
    return Screen(text=text, data=outcome, status=0 if outcome["good"] else STATUS_RESOURCE_FAILED)


def _interval(invocation: Invocation, option: str) -> int | None:
    text = invocation.argument(option)
    if text is not None and not text.isdecimal():
        raise Failed(87, f"/{option}:{text} is not a number of milliseconds.", "bad-argument")
    return None if text is None else int(text)


def _list(session: Session, name: str | None) -> Screen:
    types = session.call("ResourceType", "types", name)
    lines = render.RESOURCE_TYPES.lines((one["name"], one["class"], one["description"]) for one in types)
    whom = f"resource type '{types[0]['name']}'" if name else "all resource types"
    return Screen(text=render.titled(f"Listing {whom}:", lines), data=types)


def _properties(session: Session, name: str | None) -> Screen:
    types = session.call("ResourceType", "types", name)
    lines = [
        # A node of the first release has no versions of types, and nothing to set.
        {
            "kind": kind,
            "read_only": fixed or "version" not in one,
            "object": one["name"],
            "name": label,
            "value": one[key],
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
    whom = f"'{types[0]['name']}'" if name else "all resource types"
    text = render.titled(f"Listing properties for {whom}:", render.property_lines("resourcetype", lines, ""))
    return Screen(text=text, data=lines)
