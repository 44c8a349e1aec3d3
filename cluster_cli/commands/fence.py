"""``cluster fence``: create, list, test and delete fence devices."""

from __future__ import annotations

from clussvc import api
from cluster_cli import render
from cluster_cli.commands import common
from cluster_cli.grammar.syntax import Invocation
from cluster_cli.render import Screen
from cluster_cli.session import CommandFailed, Session


def run(invocation: Invocation, session: Session) -> Screen:
    """Run the command."""
    name = invocation.name or ""
    action = invocation.action
    match action.name:
        case "status":
            screen = _table(session, invocation.name, invocation.argument("node"), invocation.argument("agent"))
            subject = f"fence device '{screen.data[0]['name']}'" if name and screen.data else "all fence devices"
            return Screen(text=render.titled(f"Listing {subject}:", [screen.text]), data=screen.data)
        case "properties" | "privproperties":
            return common.properties(invocation, session, "fence")
        case "create":
            return _create(invocation, session, name)
        case "delete":
            session.progress(f"Deleting fence device '{name}'...")
            session.change(api.fence.delete(name))
            return common.done("")
        case "test":
            return _test(session, name)
    raise CommandFailed(87, f"/{action.name} is not supported by 'cluster fence'.", "bad-argument")


def _create(invocation: Invocation, session: Session, name: str) -> Screen:
    node, agent = invocation.argument("node"), invocation.argument("agent")
    if not node or not agent:
        missing = "/node:NODE" if not node else "/agent:AGENT"
        example = f"cluster fence {name} /create /node:NODE /agent:AGENT /priv NAME=VALUE ..."
        raise CommandFailed(87, f"/create needs {missing}: {example}", "bad-argument")
    common_, private = invocation.find("properties"), invocation.find("privproperties")
    session.progress(f"Creating fence device '{name}'...\n")
    session.change(
        api.fence.create(
            name,
            node,
            agent,
            list(common_.assignments) if common_ else [],
            list(private.assignments) if private else [],
        )
    )
    _note_added_parameter(session, name, len(private.assignments) if private else 0)
    return _table(session, name)


def _note_added_parameter(session: Session, name: str, typed: int) -> None:
    """Report a parameter that the service added: the node's name, for an agent that needs it to find the machine."""
    for line in session.call(api.fence.private(name))[typed:]:
        session.note(
            f"The agent will find the machine by {line['name']}={line['value']}, the node's name, since no other "
            f"value was given; check that with 'cluster fence \"{name}\" /test'"
        )


def _test(session: Session, name: str) -> Screen:
    """Test the device, which may take as long as its timeout."""
    session.progress(f"Testing fence device '{name}'...\n")
    found = session.call(api.fence.test(name))
    if found["problem"]:
        raise CommandFailed(1, f"Fence device '{found['name']}' does not work: {found['problem']}.", "fence-failed")
    return Screen(text=f"Fence device '{found['name']}' responds to node '{found['from']}'.", data=found)


def _table(session: Session, name: str | None, node: str | None = None, agent: str | None = None) -> Screen:
    node = node and common.single(session.call(api.node.status(node)))["name"]
    devices = [
        one
        for one in session.call(api.fence.status(name))
        if node in (None, one["node"]) and agent in (None, one["agent"])
    ]
    # Earlier releases report neither key.
    if disabled := [one["name"] for one in devices if not one.get("enabled", True)]:
        session.note(f"Disabled (Enabled=0): {', '.join(disabled)}.")
    if skipped := [one["name"] for one in devices if one.get("enabled") and not one["usable"]]:
        session.note(f"Not used, because a device with the same Order is disabled: {', '.join(skipped)}.")
    lines = render.FENCES.lines(
        (one["name"], one["node"], one["agent"], one["action"], one["order"]) for one in devices
    )
    return Screen(text="\n".join(lines), data=devices)
