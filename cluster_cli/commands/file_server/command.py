"""``cluster fileserver``: list File Servers, test their membership, and look up domain accounts."""

from __future__ import annotations

import re
from collections.abc import Sequence

from clussvc import api
from cluster_cli.commands import common
from cluster_cli.commands.file_server import membership
from cluster_cli.commands.file_server.jobs import Server, failure, run_job
from cluster_cli.grammar.syntax import Invocation
from cluster_cli.render import Screen
from cluster_cli.session import CommandFailed, Session


def run(invocation: Invocation, session: Session) -> Screen:
    """Run the command."""
    session.require_level_2_release()
    found: Sequence[Server] = session.call(api.file_server.describe(invocation.name))
    if not invocation.name:
        return _listing(found)
    if len(found) > 1:
        names = ", ".join(each["name"] for each in found)
        raise CommandFailed(
            87, f"Group '{invocation.name}' has several File Servers. Name one of: {names}.", "bad-argument"
        )
    (server,), action = found, invocation.action.name
    if session.whatif and action in ("changepassword", "chown"):
        raise CommandFailed(87, "This command changes no configuration, so it cannot be previewed.", "bad-argument")
    match action:
        case "join":
            return membership.join(invocation, session, server)
        case "leave":
            return membership.leave(invocation, session, server)
        case "changepassword":
            return common.done(
                f"The machine password of '{server['name']}' was changed.", run_job(session, server, "password")
            )
        case "id":
            account = run_job(session, server, "id", account=_account(invocation, "id"))
            rows = [("ACCOUNT", "KIND", "ID", "SID"), [str(account[key]) for key in ("account", "kind", "id", "sid")]]
            return Screen(text=_table(rows), data=account)
        case "chown":
            return _chown(invocation, session, server)
    return _status(session, server)


def _table(rows: Sequence[Sequence[str]]) -> str:
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return "\n".join("  ".join(map(str.ljust, row, widths)).rstrip() for row in rows)


def _listing(found: Sequence[Server]) -> Screen:
    data = [
        {
            **{key: each[key] for key in ("name", "group", "owner", "state")},
            "domain": each["values"].get("Domain", ""),
            "computer_name": each["values"].get("ComputerName", ""),
        }
        for each in found
    ]
    rows = [[value or "-" for value in each.values()] for each in data]
    text = _table([("SERVER", "GROUP", "NODE", "STATE", "DOMAIN", "COMPUTER NAME"), *rows])
    return Screen(text=text if rows else "There are no File Servers.", data=data)


def _status(session: Session, server: Server) -> Screen:
    found = run_job(session, server, "status")
    if found["problem"]:
        raise failure(server, found["code"], found["problem"])
    other = f"; other accounts {found['other_id_range']}" if found["other_id_range"] else ""
    rows = [
        ("Server:", f"{server['name']}, {server['state']} on {server['owner']}"),
        ("Domain:", f"{found['domain']} ({found['workgroup']})"),
        ("Computer account:", f"{found['computer_name']}$, accepted by {found['controller']}"),
        ("Host name:", found["host_name"]),
        ("Password changed:", found["password_changed"]),
        ("Unix IDs:", f"{found['id_mapping']}, {found['id_range']}{other}"),
    ]
    return Screen(text=_table(rows), data={key: found[key] for key in found if key not in ("problem", "code")})


def _account(invocation: Invocation, option: str) -> str:
    account = invocation.argument(option) or ""
    if not account.isprintable():
        raise CommandFailed(87, "The account has unprintable characters; write DOMAIN\\NAME.", "bad-argument")
    return account


def _chown(invocation: Invocation, session: Session, server: Server) -> Screen:
    directory, mode = invocation.argument("directory"), invocation.argument("mode")
    if not directory:
        raise CommandFailed(87, "/chown needs /directory:PATH, such as /directory:data.", "bad-argument")
    if mode is not None and not re.fullmatch(r"[0-7]{3,4}", mode):
        raise CommandFailed(87, f"The mode {mode!r} is not an octal number, such as 2770.", "bad-argument")
    found = run_job(
        session,
        server,
        "chown",
        account=_account(invocation, "chown"),
        directory=directory,
        mode=None if mode is None else int(mode, 8),
        create=invocation.has("create"),
    )
    role = "owner" if found["kind"] == "user" else "group"
    return common.done(f"The {role} of {found['directory']} is {found['account']} ({found['id']}).", found)
