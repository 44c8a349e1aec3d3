"""``cluster file-server``: list File Servers, test their membership, and look up domain accounts."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.model.suggestions import advice
from clussvc.plugin.commands import outcomes
from clussvc.plugin.commands.actions import Action, console_actions
from clussvc.plugin.commands.cards import Card, resource_cards
from clussvc.plugin.commands.declaration import IGNORED, argument, change, flag, option, query, together
from clussvc.plugin.commands.kinds import (
    FILE,
    RESOURCE,
    Word,
)
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session, UsageError
from clussvc.resources.types.shares import requests
from clussvc.resources.types.shares.commands import membership
from clussvc.resources.types.shares.operations.jobs import Server, failure, find_server, run_job

_SERVER: Final = argument("server", RESOURCE)
_ACCOUNT: Final = argument("account", Word("account"))
_LOGIN: Final = together(
    option("--user", Word("user"), "A domain account that may add and delete computers."),
    option("--password-file", FILE, "The file with its password. The default is a prompt, or standard input."),
)


def _one(session: Session, name: str, *, previews: bool = True) -> Server:
    server = find_server(session.cluster, name)
    if session.whatif and not previews:
        raise UsageError("This command changes no configuration, so it cannot be previewed.")
    return server


def _table(rows: Sequence[Sequence[str]]) -> str:
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return "\n".join("  ".join(map(str.ljust, row, widths, strict=True)).rstrip() for row in rows)


@query("file-server list")
@flag("--all", "List all, which is the default.", IGNORED)
def list_(session: Session) -> Screen:
    """List the file servers and their domains."""
    found = session.call(requests.describe())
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


@query("file-server status", needs=api.resource.start_job)
@_SERVER
def status(session: Session, server: str) -> Screen:
    """Show a server's membership, and test it at a domain controller. Fails if the test does."""
    described = _one(session, server)
    found = run_job(session.cluster, described, "status")
    if found["problem"]:
        raise failure(described, found["code"], found["problem"])
    other = f"; other accounts {found['other_id_range']}" if found["other_id_range"] else ""
    rows = [
        ("Server:", f"{described['name']}, {described['state']} on {described['owner']}"),
        ("Domain:", f"{found['domain']} ({found['workgroup']})"),
        ("Computer account:", f"{found['computer_name']}$, accepted by {found['controller']}"),
        ("Host name:", found["host_name"]),
        ("Password changed:", found["password_changed"]),
        ("Unix IDs:", f"{found['id_mapping']}, {found['id_range']}{other}"),
    ]
    return Screen(text=_table(rows), data={key: found[key] for key in found if key not in ("problem", "code")})


@change("file-server join")
@_SERVER
@option("--domain", Word("domain"), "The DNS name of the domain. The default is the property Domain.")
@_LOGIN
@option("--name", Word("name"), "The computer name. The default is the group's network name, or else its own name.")
@option("--ou", Word("unit"), "The organizational unit of a new account: Servers/Files, or a distinguished name.")
@option("--controller", Word("host"), "A domain controller to use instead of those in the DNS.", many=True)
@option("--id-mapping", Word("kind"), "rid (the default), ad, autorid or tdb.")
@option("--id-range", Word("first-last"), "The Unix IDs of the domain's accounts.")
@option("--other-id-range", Word("first-last"), "The Unix IDs of built-in groups and trusted domains.")
@flag("--reuse-account", "Take over an existing computer account of that name.")
@flag("--remap-ids", "Accept that accounts get other Unix IDs than before.")
@flag("--no-dns", "Do not set up the Network Name.")
def join(session: Session, server: str, **options: Any) -> Screen:
    """Join a server to a domain with its own computer account, and register its name in the domain's DNS.

    SERVER is the File Server resource or its group. Its disk must be online. A server that runs is restarted.
    """
    return membership.join(session, _one(session, server), options)


@change("file-server leave")
@_SERVER
@_LOGIN
@flag("--keep-account", "Do not contact the domain, and leave the computer account there.")
def leave(session: Session, server: str, **options: Any) -> Screen:
    """Remove a server from its domain, and delete its computer account. A server that runs is restarted."""
    return membership.leave(session, _one(session, server), options)


@change("file-server change-password")
@_SERVER
def change_password(session: Session, server: str) -> Screen:
    """Change the machine password now. The server also does that every week."""
    described = _one(session, server, previews=False)
    return outcomes.done(
        f"The machine password of '{described['name']}' was changed.", run_job(session.cluster, described, "password")
    )


@query("file-server id", needs=api.resource.start_job)
@_SERVER
@_ACCOUNT
def id_(session: Session, server: str, account: str) -> Screen:
    """Show the Unix ID and the SID of a domain user or group."""
    known = run_job(session.cluster, _one(session, server), "id", account=_checked(account))
    rows = [("ACCOUNT", "KIND", "ID", "SID"), [str(known[key]) for key in ("account", "kind", "id", "sid")]]
    return Screen(text=_table(rows), data=known)


@change("file-server chown")
@_SERVER
@_ACCOUNT
@argument("directory", Word("directory"))
@option("--mode", Word("mode"), "The new permissions in octal, such as 2770.")
@flag("--create", "Create the directory if it is missing.")
def chown(session: Session, server: str, account: str, directory: str, mode: str | None, create: bool) -> Screen:
    """Make a domain user the owner of a directory on the server's disk, or a domain group its group."""
    described = _one(session, server, previews=False)
    if mode is not None and not re.fullmatch(r"[0-7]{3,4}", mode):
        raise UsageError(f"The mode {mode!r} is not an octal number, such as 2770.")
    bits = None if mode is None else int(mode, 8)
    owner = run_job(
        session.cluster, described, "chown", account=_checked(account), directory=directory, mode=bits, create=create
    )
    role = "owner" if owner["kind"] == "user" else "group"
    return outcomes.done(f"The {role} of {owner['directory']} is {owner['account']} ({owner['id']}).", owner)


def _checked(account: str) -> str:
    if not account.isprintable():
        raise UsageError("The account has unprintable characters; write DOMAIN\\NAME.")
    return account


@resource_cards
def domain(session: Session, server: str) -> Iterator[Card]:
    """Yield the card of the server's domain."""
    values = find_server(session.cluster, server)["values"]
    join_ = advice("", "file-server join", {"user": "Administrator"}, server=server)
    if not values.get("Domain"):
        hint = "No domain is set, so only local accounts can log in. A join needs the server's disk online."
        yield Card("Active Directory", hints=[(hint, join_)])
        return
    # The properties do not prove a join, because they can be set or applied without one.
    test = "While the server runs, this page lists the problems of its membership."
    yield Card(
        "Active Directory",
        facts=[("Domain", values["Domain"]), ("Computer name", values.get("ComputerName"))],
        hints=[(test, advice("", "file-server status", server=server)), ("If the server has not joined yet:", join_)],
    )


console_actions(
    "Domain",
    Action("Test the membership", "file-server status"),
    Action("Join a domain", "file-server join", ["domain", "user"], rare=True),
    Action("Change the computer password", "file-server change-password", rare=True),
    Action("Leave the domain", "file-server leave", destructive=True),
)
console_actions(
    "Accounts",
    Action("Look up an account", "file-server id"),
    Action("Change a directory's owner", "file-server chown"),
)
