"""``cluster`` without an object: creating and joining, properties, quorum and versions."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import CERTIFICATE_FILES, CommandRefused, certificate_end, certificate_folder, default_socket
from clussvc.model.errors import ClusterError
from clussvc.model.reports import needs_level
from clussvc.model.witness_url import is_store_url
from cluster_cli import render
from cluster_cli.commands import common, maintenance
from cluster_cli.grammar.syntax import Invocation, split_list
from cluster_cli.render import Screen
from cluster_cli.session import CommandFailed, Session, amount_of

TOKEN_VALID_S = 3_600
TOKENS_MAX = 16
"""The most join tokens that one command creates."""


def run(invocation: Invocation, session: Session) -> Screen:
    """Run the command."""
    action = invocation.action
    match action.name:
        case "status" if invocation.has("hold") and not invocation.has("status"):
            return maintenance.hold(invocation, session)
        case "rotatekeys" | "changepassword":
            return maintenance.rotate_keys(invocation, session)
        case "backup" | "recover" | "update" | "outcome" | "testnotification":
            return getattr(maintenance, action.name)(invocation, session)  # type: ignore[no-any-return]
        case "status":
            return _status(session)
        case "health":
            from cluster_cli.monitor import health

            return health.show(session)
        case "rebalance":
            from cluster_cli.commands.placement import rebalance

            return rebalance.run(invocation, session)
        case "shutdown" | "startup":
            from cluster_cli.commands.lifecycle import whole_cluster

            return getattr(whole_cluster, action.name)(invocation, session)  # type: ignore[no-any-return]
        case "adopt":
            from cluster_cli.commands import adoption

            return adoption.adopt(invocation, session)
        case "create":
            return _create(invocation, session)
        case "join":
            return _join(invocation, action.argument or "")
        case "addnodes":
            return _add_nodes(invocation, session)
        case "rename":
            session.change(api.cluster.rename(action.argument or ""))
            return common.done(f"The cluster is now called '{action.argument}'.")
        case "version":
            return _version(session)
        case "console":
            return _console_link(session)
        case "sessions" | "endsession":
            from cluster_cli.commands import sessions

            return sessions.run(invocation, session)
        case "upgrade":
            return _upgrade(session)
        case "list":
            return _list(session)
        case "quorumresource":
            return _quorum(invocation, session)
        case "listnetpriority" | "setnetpriority":
            return _network_priorities(invocation, session)
        case "export" | "apply" | "restore" | "undo":
            from cluster_cli.commands import configuration

            return getattr(configuration, action.name)(invocation, session)  # type: ignore[no-any-return]
        case "properties" | "privproperties":
            return common.properties(invocation, session, "cluster")
    raise CommandFailed(87, f"/{action.name} is not supported by 'cluster'.", "bad-argument")


def _console_link(session: Session) -> Screen:
    created = session.call(api.insight.console_link())
    session.note(
        f"The link works once, within five minutes. The certificate's SHA-256 fingerprint is {created['fingerprint']}"
    )
    return Screen(text=created["link"], data=created)


def _network_priorities(invocation: Invocation, session: Session) -> Screen:
    if invocation.action.name == "setnetpriority":
        session.change(api.network.set_priorities(list(split_list(invocation.action.argument or ""))))
    names = session.call(api.network.priorities())
    lines = render.owner_lines("Internal Networks", names)
    return Screen(text=render.titled("Listing the internal networks in order of priority:", lines), data=names)


def _timing(data: Mapping[str, Any]) -> str:
    """Describe the timing profile, and the lease that ``auto`` has selected."""
    if data["timing_profile"] != "auto":
        return str(data["timing_profile"])
    because = f", because {data['lease_because']}" if data["lease_because"] else ""
    return f"auto (lease {data['lease_ms']} ms, down after {data['down_after_ms']} ms{because})"


def _status(session: Session) -> Screen:
    data = session.call(api.cluster.status())
    quorum = "holds quorum" if data["holds_quorum"] else "does NOT hold quorum"
    lines = render.key_lines(
        [
            ("Cluster", data["name"]),
            ("Answered by", f"{data['node']} ({data['phase']}; {quorum})"),
            ("Votes", f"{data['votes_held']} held, {data['votes_needed']} needed"),
            ("Coordinator", data["coordinator"] or "(none known)"),
            ("Timing", _timing(data)),
            ("Objects", f"{data['nodes']} nodes, {data['groups']} groups, {data['resources']} resources"),
            # Nodes of earlier releases do not report this.
            *([("Certificates", "valid " + _until(data["certificate_ends"]))] if data.get("certificate_ends") else []),
            *(("Failed link", text) for text in data.get("failed_links", ())),
        ]
    )
    return Screen(text=render.titled(f"Listing status for cluster '{data['name']}':", lines), data=data)


def _until(expiries: dict[str, str]) -> str:
    return "until " + ", ".join(f"{day} ({holder})" for holder, day in expiries.items())


def _version(session: Session) -> Screen:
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
    # Nodes of earlier releases do not report a level.
    level, newest = data.get("level", 0), data.get("level_max", 0)
    return f"{level}" if level >= newest else f"{level} ('cluster /upgrade' raises it to {newest})"


def _upgrade(session: Session) -> Screen:
    data = session.call(api.cluster.version())
    if data.get("level", 0) < data.get("level_max", 0):
        # Nodes of earlier releases lack the query.
        warnings = session.call(api.fence.order_warnings()) if data["level_max"] >= 3 else []
        if session.whatif:
            for warning in warnings:
                session.note(warning)
        else:
            session.accept_risks(warnings)
        session.change(api.cluster.upgrade())
        data = session.call(api.cluster.version())
        return common.done(f"The cluster is now at functional level {data['level']}.")
    return common.done(
        f"The cluster is already at functional level {data.get('level', 0)}, the highest of this release."
    )


QUORUMS: Final = {
    "majority": "majority node set",
    "mns": "majority node set",
    "majority node set": "majority node set",
    "local": "local quorum",
    "local quorum": "local quorum",
    "disk": "quorum disk",
    "quorum disk": "quorum disk",
    "physical disk": "quorum disk",
}
"""Accepted names of quorum types. Any other word is the path or URL of a quorum disk."""


def _quorum(invocation: Invocation, session: Session) -> Screen:
    wanted, size = invocation.argument("quorumresource"), invocation.argument("maxlogsize") or "0"
    hold = invocation.argument("hold") or ("" if invocation.has("hold") else "0")
    size_kb = amount_of("maxlogsize", size, "KiB")
    hold_ms = -1 if hold.casefold() == "auto" else amount_of("hold", hold, "ms")
    path, force = invocation.argument("path") or "", invocation.has("force")
    witness, credential = invocation.argument("witness"), invocation.argument("credential")
    if credential:
        if (level := session.call(api.cluster.version()).get("level", 0)) < 2:
            refusal = needs_level(2, level)
            raise CommandFailed(refusal.status, refusal.message, refusal.code)
        session.change(api.cluster.set_witness_store(witness or "", credential, force))
    elif witness is not None:
        _set_witness(session, "" if witness.casefold() == "none" else witness, force=force)
    if invocation.has("renewlog"):
        session.change(api.cluster.renew_log())
    if wanted or path or size_kb or hold_ms:
        kind = QUORUMS.get((wanted or "").casefold())
        if wanted and kind is None and path:
            raise CommandFailed(
                87, f"'{wanted}' is not majority, local or disk; the disk itself is given with /path.", "bad-argument"
            )
        location = path or (wanted or "" if kind is None else "")
        session.change(api.cluster.set_quorum(kind or "", size_kb, hold_ms, location, force))
    data = session.call(api.cluster.quorum())
    changed_store = bool(witness or credential) and is_store_url(data["witness"])
    if changed_store:
        # The nodes' reports are still about the previous witness or credential.
        data |= {"seen_by": {data["asked_node"]: None}, "witness_trouble": None}
    elif (witness or wanted or path) and "seen_by" in data:
        # Show only this node's access: the other nodes have not reported on the new storage yet. The change itself has
        # already warned about nodes that cannot use it.
        data["seen_by"] = {node: each for node, each in data["seen_by"].items() if node == data["asked_node"]}
    return _quorum_screen(session, data, witness_tested=changed_store and not force)


def _quorum_screen(session: Session, data: Any, *, witness_tested: bool) -> Screen:
    lines: list[tuple[str, object]] = [("Quorum Resource", data["type"])]
    if data["device"]:
        guard = "persistent reservations" if data["reservations"] else "the on-disk lease"
        if data["type"] != "Physical Disk":
            guard = f"the arbitration of {data['type']}"
        lines += [
            ("Device", data["device"]),
            ("Max Log Size", f"{data['max_log_kb']} KB"),
            ("Guarded by", guard),
            ("Hold", f"{data['hold_ms']} ms ({'set' if data['hold_is_set'] else 'by the timing profile'})"),
            ("Owner", data["coordinator"] or "(none known)"),
            *(_device_access(data) if data["type"] == "Physical Disk" else []),
        ]
    else:
        lines += [
            ("Voting nodes", ", ".join(data["voters"])),
            ("Votes needed", data["votes_needed"]),
            ("Votes held", f"{data['votes_held']} (as seen by the answering node)"),
            ("Coordinator", data["coordinator"] or "(none known)"),
        ]
        lines += _tie_breakers(data)
        if witness_tested:
            lines.append(("Witness test", "passed on the running nodes"))
        elif data["witness"]:
            lines += _device_access(data)
    for warning in data.get("warnings", ()):
        session.note(f"{warning}.")
    return Screen(text=render.titled("Listing the quorum:", render.key_lines(lines)), data=data)


def _set_witness(session: Session, location: str, *, force: bool) -> None:
    try:
        session.change(api.cluster.set_witness(location, force))
    except CommandRefused as refused:
        report = refused.report
        if report.code != "no-credential":
            raise
        raise CommandFailed(report.status, f"{report.message} Add /secretfile:credential=FILE.", report.code) from None


def _tie_breakers(data: Any) -> list[tuple[str, object]]:
    """Return the rows for non-voters, dynamic votes and the witness, if there are any."""
    lines: list[tuple[str, object]] = []
    if data["without_vote"]:
        lines.append(("Without a vote", ", ".join(data["without_vote"])))
    if data["dynamic_votes"]:
        lines.append(("Dynamic votes", "on"))
    if data.get("fencing_tie_breaker"):
        lines.append(("Fencing", data["fencing_tie_breaker"]))
    if data["witness"]:
        lines += [("Witness", data["witness"]), ("Witness state", _witness_state(data))]
    return lines


def _witness_state(data: Any) -> str:
    if data.get("witness_tie") == "lost":
        return f"has decided against {data['asked_node']}"
    if data.get("witness_tie") == "waiting":
        return f"is deciding: {data['asked_node']} waits for its answer"
    if len(data["voters"]) % 2:
        return "not needed with an odd number of votes"
    seen_by = data.get("seen_by", {})
    if failing := [node for node in data["voters"] if seen_by.get(node)]:
        if all(seen_by.get(node) != "" for node in data["voters"]):
            return "cannot break a tie: no voter is known to reach it"
        return f"at risk: {', '.join(failing)} cannot use it"
    return "breaks a tie" if data["witness_open"] else "waits for all voters to confirm the latest change"


def _device_access(data: Any) -> list[tuple[str, object]]:
    """Return whether each node reaches the disk or witness. An earlier release reports only its own witness access."""
    problems = data.get("seen_by", {data["asked_node"]: data["witness_trouble"]} if data["witness"] else {})
    return [
        (f"Seen by {node}", "not checked" if problem is None else problem or "reached")
        for node, problem in problems.items()
    ]


def _list(session: Session) -> Screen:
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


def _node_arguments(invocation: Invocation) -> list[str]:
    """Return this machine's name, addresses, port and profile as arguments for ``clussvc``."""
    args: list[str] = []
    address = invocation.argument("ipaddress")
    if address:
        first, *more = split_list(address) or ("",)
        # In cluster.exe, /ipaddress also takes a mask and a connection name. Skip those: both follow from the address.
        for one in (first, *filter(_is_address, more)):
            args += ["--address", one]
    for option in ("node", "port", "profile"):
        value = invocation.argument(option)
        if value:
            args += [f"--{option}", value]
    return args


def _is_address(text: str) -> bool:
    """Return whether the text is a further address, and not a mask or a connection name."""
    dotted = text.count(".") == 3 and all(part.strip().isdecimal() for part in text.split("."))
    return (dotted and not text.strip().startswith("255.")) or ":" in text


def _create(invocation: Invocation, session: Session) -> Screen:
    name = invocation.cluster
    if not name:
        raise CommandFailed(
            87, "/create needs the name of the new cluster: cluster NAME /create /ipaddr:IP.", "bad-argument"
        )
    if invocation.has("nodes"):
        from cluster_cli.commands import provisioning

        return provisioning.create(invocation, session, name)
    if not invocation.argument("ipaddress"):
        raise CommandFailed(
            87, "/create needs /ipaddr:IP, the address at which other nodes reach this machine.", "bad-argument"
        )
    args = ["create", "--cluster", name, *_node_arguments(invocation), *["--quorum=local"] * invocation.has("minimum")]
    if quorum := invocation.argument("quorumresource"):
        args += ["--quorum", quorum]
    if size := invocation.argument("maxlogsize"):
        args += ["--max-log-size", str(amount_of("maxlogsize", size, "KiB"))]
    return _service([*args, *(["--force"] if invocation.has("force") else [])], name)


def _join(invocation: Invocation, token: str) -> Screen:
    if not invocation.argument("ipaddress"):
        raise CommandFailed(
            87, "/join needs /ipaddr:IP, the address at which other nodes reach this machine.", "bad-argument"
        )
    if invocation.has("profile"):
        raise CommandFailed(
            87, "/profile belongs to /create; a node that joins uses the cluster's timing.", "bad-argument"
        )
    named = ["--cluster", invocation.cluster] if invocation.cluster else []
    return _service(["join", token, *named, *_node_arguments(invocation)], "this machine")


def _service(args: list[str], whom: str) -> Screen:
    common.service_program(args)
    return common.done(f"Setup is complete for {whom[:40]}.")


def _add_nodes(invocation: Invocation, session: Session) -> Screen:
    if invocation.has("nodes"):
        from cluster_cli.commands import provisioning

        return provisioning.add(invocation, session)
    named = (*split_list(invocation.action.argument or ""), *split_list(invocation.argument("node") or ""))
    names = [name for name in dict.fromkeys(named) if name] or [""]
    if len(names) > TOKENS_MAX:
        raise CommandFailed(
            87, f"{len(names)} nodes were named; at most {TOKENS_MAX} can be added at once.", "bad-argument"
        )
    valid_s = amount_of("validfor", invocation.argument("validfor") or str(TOKEN_VALID_S), "s")
    created = []
    for name in names:
        token = session.call(api.cluster.make_join_token(name, valid_s))
        created.append({"node": name or None, "token": token, "valid_s": valid_s})
    lines = []
    for one in created:
        lines.append(f"On {one['node'] or 'the new machine'}, within {_duration(valid_s)}:")
        lines.append(
            f"  cluster /join:{one['token']}"
            + (f" /node:{one['node']}" if one["node"] else "")
            + " /ipaddr:ITS-ADDRESS"
        )
    return Screen(text="\n".join(lines), data=created)


def _duration(seconds: int) -> str:
    return f"{seconds} seconds" if seconds < 120 else f"{seconds // 60} minutes"
