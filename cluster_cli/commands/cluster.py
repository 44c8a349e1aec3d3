"""``cluster`` itself: creation, joining, properties, quorum, versions."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any, Final

from clussvc.admin.client import CERTIFICATE_FILES, certificate_end, certificate_folder, default_socket
from clussvc.model.errors import ClusterError
from cluster_cli import render
from cluster_cli.commands import common, upkeep
from cluster_cli.render import Screen
from cluster_cli.session import Failed, Session
from cluster_cli.syntax import Invocation, split_list

TOKEN_VALID_S = 3_600
TOKENS_MAX = 16
"""Tokens of one command."""


def run(invocation: Invocation, session: Session) -> Screen:
    """Do what the command says."""
    action = invocation.action
    match action.name:
        case "status" if invocation.has("hold") and not invocation.has("status"):
            return upkeep.hold(invocation, session)
        case "rotatekeys" | "changepassword":
            from cluster_cli.commands.upkeep import rotate_keys

            return rotate_keys(invocation, session)
        case "backup" | "recover" | "update" | "outcome":
            return getattr(upkeep, action.name)(invocation, session)  # type: ignore[no-any-return]
        case "status":
            return _status(session)
        case "create":
            return _create(invocation, session)
        case "join":
            return _join(invocation, action.argument or "")
        case "addnodes":
            return _add_nodes(invocation, session)
        case "rename":
            session.change("Cluster", "rename", action.argument)
            return common.done(f"The cluster is now called '{action.argument}'.")
        case "version":
            return _version(session)
        case "console":
            made = session.call("Insight", "console_link")
            session.remark(f"It works once, within five minutes. The certificate has the SHA-256 {made['fingerprint']}")
            return Screen(text=made["link"], data=made)
        case "sessions" | "endsession":
            from cluster_cli.commands import sessions

            return sessions.run(invocation, session)
        case "upgrade":
            return _upgrade(session)
        case "list":
            return _list(session)
        case "quorumresource":
            return _quorum(invocation, session)
        case "listnetpriority":
            return _network_priorities(session)
        case "setnetpriority":
            session.change("Network", "set_priorities", list(split_list(action.argument or "")))
            return _network_priorities(session)
        case "export" | "apply" | "restore":
            from cluster_cli.commands import configuration

            return getattr(configuration, action.name)(invocation, session)  # type: ignore[no-any-return]
        case "properties" | "privproperties":
            return common.properties(invocation, session, "cluster")
    raise Failed(87, f"/{action.name} is not done by 'cluster'.", "bad-argument")


def _network_priorities(session: Session) -> Screen:
    names = session.call("Network", "priorities")
    lines = render.owner_lines("Internal Networks", names)
    return Screen(text=render.titled("Listing the internal networks in the order of their use:", lines), data=names)


def _status(session: Session) -> Screen:
    data = session.call("Cluster", "status")
    quorum = "holds quorum" if data["holds_quorum"] else "does NOT hold quorum"
    lines = render.key_lines(
        [
            ("Cluster", data["name"]),
            ("Asked node", f"{data['node']} ({data['phase']}; {quorum})"),
            ("Votes", f"{data['votes_held']} held, {data['votes_needed']} needed"),
            ("Coordinator", data["coordinator"] or "(none known)"),
            ("Timing", data["timing_profile"]),
            ("Objects", f"{data['nodes']} nodes, {data['groups']} groups, {data['resources']} resources"),
            # A node of an earlier release does not tell.
            *([("Certified", _until(data["certificate_ends"]))] if data.get("certificate_ends") else []),
        ]
    )
    return Screen(text=render.titled(f"Listing status for cluster '{data['name']}':", lines), data=data)


def _until(ends: dict[str, str]) -> str:
    return "until " + ", ".join(f"{day} ({whose})" for whose, day in ends.items())


def _version(session: Session) -> Screen:
    data = session.call("Cluster", "version")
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
    # A node of an older release says nothing of it.
    level, newest = data.get("level", 0), data.get("level_max", 0)
    return f"{level}" if level >= newest else f"{level} ('cluster /upgrade' raises it to {newest})"


def _upgrade(session: Session) -> Screen:
    data = session.call("Cluster", "version")
    if data.get("level", 0) < data.get("level_max", 0):
        session.change("Cluster", "upgrade")
        data = session.call("Cluster", "version")
        return common.done(f"The cluster is now at functional level {data['level']}.")
    return common.done(
        f"The cluster is at functional level {data.get('level', 0)} already, the newest of this release."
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
"""What an administrator may call them; another word is the place of a quorum disk."""


def _quorum(invocation: Invocation, session: Session) -> Screen:
    wanted, size = invocation.argument("quorumresource"), invocation.argument("maxlogsize") or "0"
    hold = invocation.argument("hold") or ("" if invocation.has("hold") else "0")
    if not size.isdecimal():
        raise Failed(87, f"/maxlogsize:{size} is not a number of KB.", "bad-argument")
    if not hold.isdecimal() and hold.casefold() != "auto":
        raise Failed(87, f"/hold:{hold} is neither a number of milliseconds nor auto.", "bad-argument")
    hold_ms = int(hold) if hold.isdecimal() else -1
    path, force = invocation.argument("path") or "", invocation.has("force")
    witness = invocation.argument("witness")
    if witness is not None:
        session.change("Cluster", "set_witness", "" if witness.casefold() == "none" else witness, force)
    if invocation.has("renewlog"):
        session.change("Cluster", "renew_log")
    if wanted or path or int(size) or hold_ms:
        kind = QUORUMS.get((wanted or "").casefold())
        if wanted and kind is None and path:
            raise Failed(
                87, f"'{wanted}' is none of majority, local, disk; /path says where the disk is.", "bad-argument"
            )
        place = path or (wanted or "" if kind is None else "")
        session.change("Cluster", "set_quorum", kind or "", int(size), hold_ms, place, force)
    data = session.call("Cluster", "quorum")
    if (witness or wanted or path) and "seen_by" in data:
        # The other nodes have not reported on the new storage yet; the change itself has warned of any that lack it.
        data["seen_by"] = {node: each for node, each in data["seen_by"].items() if node == data["asked_node"]}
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
            *(_seen_by(data) if data["type"] == "Physical Disk" else []),
        ]
    else:
        lines += [
            ("Voting nodes", ", ".join(data["voters"])),
            ("Votes needed", data["votes_needed"]),
            ("Votes held", f"{data['votes_held']} (as the asked node sees it)"),
            ("Coordinator", data["coordinator"] or "(none known)"),
        ]
        lines += _tie_breakers(data)
    return Screen(text=render.titled("Listing the quorum:", render.key_lines(lines)), data=data)


def _tie_breakers(data: Any) -> list[tuple[str, object]]:
    """What the votes rest on besides the nodes that have one; nothing in a cluster without such things."""
    lines: list[tuple[str, object]] = []
    if data["without_vote"]:
        lines.append(("Without a vote", ", ".join(data["without_vote"])))
    if data["dynamic_votes"]:
        lines.append(("Dynamic votes", "on"))
    if data["witness"]:
        state = "breaks a tie" if data["witness_open"] else "waits"
        if len(data["voters"]) % 2:
            state = "not needed with an odd number of votes"
        lines += [
            ("Witness", data["witness"]),
            ("Witness state", state),
            *_seen_by(data),
        ]
    return lines


def _seen_by(data: Any) -> list[tuple[str, object]]:
    """Whether each node reaches the disk or witness. A node of an earlier release reports only on its own witness."""
    troubles = data.get("seen_by", {data["asked_node"]: data["witness_trouble"]} if data["witness"] else {})
    return [
        (f"Seen by {node}", "not checked" if trouble is None else trouble or "reached")
        for node, trouble in troubles.items()
    ]


def _list(session: Session) -> Screen:
    """The cluster of this machine, and those that there are certificate folders for."""
    found = []
    try:
        found.append({"name": session.call("Cluster", "version")["cluster"], "through": default_socket()})
    except ClusterError as problem:
        if problem.code not in ("service-not-running", "access-denied"):
            raise
    base = certificate_folder("x").parent if not os.environ.get("CLUSSVC_CERTS") else Path(os.environ["CLUSSVC_CERTS"])
    if base.is_dir():
        folders = sorted(path for path in base.iterdir() if (path / CERTIFICATE_FILES["addresses"]).is_file())
        found.extend({"name": path.name, "through": str(path), "until": certificate_end(path)} for path in folders)
    lines = [
        f"{one['name']:<20} {one['through']}" + (f" (until {one['until']})" if one.get("until") else "")
        for one in found
    ]
    return Screen(text=render.titled("Listing clusters that can be reached from here:", lines), data=found)


def _place(invocation: Invocation) -> list[str]:
    """How this machine takes part, for the service's own command line."""
    words: list[str] = []
    address = invocation.argument("ipaddress")
    if address:
        first, *more = split_list(address) or ("",)
        # cluster.exe gives mask and connection as well; here the system knows the mask, and the network by its address.
        for one in (first, *filter(_is_meant_as_address, more)):
            words += ["--address", one]
    for option in ("node", "port", "profile"):
        value = invocation.argument(option)
        if value:
            words += [f"--{option}", value]
    return words


def _is_meant_as_address(text: str) -> bool:
    """A further address of this machine, rather than a mask or the name of a connection."""
    dotted = text.count(".") == 3 and all(part.strip().isdecimal() for part in text.split("."))
    return (dotted and not text.strip().startswith("255.")) or ":" in text


def _create(invocation: Invocation, session: Session) -> Screen:
    name = invocation.cluster
    if not name:
        raise Failed(87, "/create needs the name of the new cluster: cluster NAME /create /ipaddr:IP.", "bad-argument")
    if invocation.has("nodes"):
        from cluster_cli.commands import founding

        return founding.create(invocation, session, name)
    if not invocation.argument("ipaddress"):
        raise Failed(87, "/create needs /ipaddr:IP, the address of this machine for the other nodes.", "bad-argument")
    words = ["create", "--cluster", name, *_place(invocation), *["--quorum=local"] * invocation.has("minimum")]
    for option, meant in (("quorumresource", "--quorum"), ("maxlogsize", "--max-log-size")):
        value = invocation.argument(option)
        if value:
            words += [meant, value]
    return _service([*words, *(["--force"] if invocation.has("force") else [])], "create", name)


def _join(invocation: Invocation, token: str) -> Screen:
    if not invocation.argument("ipaddress"):
        raise Failed(87, "/join needs /ipaddr:IP, the address of this machine for the other nodes.", "bad-argument")
    if invocation.has("profile"):
        raise Failed(87, "/profile belongs to /create; a node that joins uses the cluster's timing.", "bad-argument")
    named = ["--cluster", invocation.cluster] if invocation.cluster else []
    return _service(["join", token, *named, *_place(invocation)], "join", "this machine")


def _service(words: list[str], what: str, whom: str) -> Screen:
    common.service_program(words)
    return common.done(f"'clussvc {what}' finished for {whom[:40]}.")


def _add_nodes(invocation: Invocation, session: Session) -> Screen:
    if invocation.has("nodes"):
        from cluster_cli.commands import founding

        return founding.add(invocation, session)
    named = (*split_list(invocation.action.argument or ""), *split_list(invocation.argument("node") or ""))
    names = [name for name in dict.fromkeys(named) if name] or [""]
    if len(names) > TOKENS_MAX:
        raise Failed(87, f"{len(names)} nodes were named; {TOKENS_MAX} can be added at once.", "bad-argument")
    valid = invocation.argument("validfor") or str(TOKEN_VALID_S)
    if not valid.isdecimal():
        raise Failed(87, f"/validfor:{valid} is not a number of seconds.", "bad-argument")
    made = []
    for name in names:
        token = session.call("Cluster", "make_join_token", name, int(valid))
        made.append({"node": name or None, "token": token, "valid_s": int(valid)})
    lines = []
    for one in made:
        lines.append(f"On {one['node'] or 'the new machine'}, within {_duration(int(valid))}:")
        lines.append(
            f"  cluster /join:{one['token']}"
            + (f" /node:{one['node']}" if one["node"] else "")
            + " /ipaddr:ITS-ADDRESS"
        )
    return Screen(text="\n".join(lines), data=made)


def _duration(seconds: int) -> str:
    return f"{seconds} seconds" if seconds < 120 else f"{seconds // 60} minutes"
