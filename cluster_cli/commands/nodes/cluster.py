"""Commands about the cluster as a whole: its name and version, rolling upgrades, and lost answers."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import CERTIFICATE_FILES, certificate_end, certificate_folder, default_socket
from clussvc.model.errors import ClusterError
from clussvc.plugin.commands import outcomes
from clussvc.plugin.commands.declaration import argument, change, query
from clussvc.plugin.commands.kinds import TEXT
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import CommandFailed, Session
from cluster_cli.output import render

NOT_FOUND: Final = 1168


def describe_timing(data: Mapping[str, Any]) -> str:
    """Describe the timing profile, and the lease that ``auto`` has selected."""
    if data["timing_profile"] != "auto":
        return str(data["timing_profile"])
    because = f", because {data['lease_because']}" if data["lease_because"] else ""
    return f"auto (lease {data['lease_ms']} ms, down after {data['down_after_ms']} ms{because})"


def status(session: Session) -> Screen:
    """Show the name, quorum and membership, as cluster.exe does."""
    data = session.call(api.cluster.status())
    quorum = "holds quorum" if data["holds_quorum"] else "does NOT hold quorum"
    lines = render.key_lines(
        [
            ("Cluster", data["name"]),
            ("Answered by", f"{data['node']} ({data['phase']}; {quorum})"),
            ("Votes", f"{data['votes_held']} held, {data['votes_needed']} needed"),
            ("Coordinator", data["coordinator"] or "(none known)"),
            ("Timing", describe_timing(data)),
            ("Objects", f"{data['nodes']} nodes, {data['groups']} groups, {data['resources']} resources"),
            *([("Certificates", "valid " + _until(data["certificate_ends"]))] if data["certificate_ends"] else []),
            *(("Failed link", text) for text in data["failed_links"]),
        ]
    )
    return Screen(text=render.titled(f"Listing status for cluster '{data['name']}':", lines), data=data)


def _until(expiries: dict[str, str]) -> str:
    return "until " + ", ".join(f"{day} ({holder})" for holder, day in expiries.items())


@query("version")
def version(session: Session) -> Screen:
    """Show the version and the functional level."""
    data = session.call(api.cluster.version())
    lines = render.key_lines(
        [
            ("Cluster Name", data["cluster"]),
            ("Cluster Version", data["version"]),
            ("Functional Level", _level(data)),
            ("Answered by node", data["node"]),
        ]
    )
    return Screen(text="\n".join(lines), data=data)


def _level(data: Any) -> str:
    level, newest = data["level"], data["level_max"]
    return f"{level}" if level >= newest else f"{level} ('cluster upgrade finish' raises it to {newest})"


@query("upgrade status")
def upgrade_status(session: Session) -> Screen:
    """Show the nodes' releases and the next step of a rolling upgrade."""
    reply = session.call(api.upkeep.update())
    rows = render.RELEASES.lines(
        (each["name"], each["runs"] or "?", each["installed"] or "?") for each in reply["nodes"]
    )
    steps = ["Next:", *(f"  {each}" for each in reply["steps"]), "Then run this again: cluster upgrade status"]
    over = ["All nodes run the newest installed release. To start a rolling upgrade, install a newer one on a node."]
    return Screen(text="\n".join([*rows, "", *(steps if reply["steps"] else over)]), data=reply)


@change("upgrade finish")
def finish_upgrade(session: Session) -> Screen:
    """Raise the functional level once all nodes run this release. This cannot be undone."""
    data = session.call(api.cluster.version())
    if data["level"] < data["level_max"]:
        session.change(api.cluster.upgrade())
        data = session.call(api.cluster.version())
        return outcomes.done(f"The cluster is now at functional level {data['level']}.")
    return outcomes.done(f"The cluster is already at functional level {data['level']}, the highest of this release.")


@query("clusters")
def reachable(session: Session) -> Screen:
    """List the local cluster and those that have a certificate directory."""
    found = []
    try:
        found.append({"name": session.call(api.cluster.version())["cluster"], "through": default_socket()})
    except ClusterError as problem:
        if problem.code not in ("service-not-running", "access-denied"):
            raise
    base = certificate_folder("x").parent if not os.environ.get("CLUSSVC_CERTS") else Path(os.environ["CLUSSVC_CERTS"])
    if base.is_dir():
        directories = sorted(path for path in base.iterdir() if (path / CERTIFICATE_FILES["addresses"]).is_file())
        found.extend({"name": path.name, "through": str(path), "until": certificate_end(path)} for path in directories)
    lines = [
        f"{one['name']:<20} {one['through']}" + (f" (until {one['until']})" if one.get("until") else "")
        for one in found
    ]
    return Screen(text=render.titled("Listing clusters that can be reached from here:", lines), data=found)


@change("rename")
@argument("new_name", TEXT)
def rename(session: Session, new_name: str) -> Screen:
    """Rename the cluster."""
    session.change(api.cluster.rename(new_name))
    return outcomes.done(f"The cluster is now called '{new_name}'.")


@query("outcome")
@argument("request", TEXT)
def outcome(session: Session, request: str) -> Screen:
    """Look up a change whose answer was lost, and exit as its command would have."""
    reply = session.call(api.upkeep.outcome(request))
    if not reply["known"]:
        message = (
            f"The request is not among the last {reply['among']} that the cluster decided. If it is recent, it has not "
            "taken effect so far. If it is older than those, look for its change with 'cluster events list'."
        )
        raise CommandFailed(NOT_FOUND, message, "not-known")
    if refusal := reply["refusal"]:
        raise CommandFailed(refusal["status"], refusal["message"], refusal["code"])
    return outcomes.done("The change was made.")
