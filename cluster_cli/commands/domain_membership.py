"""Joins a File Server to a domain, and makes it leave: the job on its owner, and then the configuration.

Both commands can be repeated after an interruption, and then complete the remaining steps.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.api.arguments import assigned
from clussvc.api.requests import Change
from clussvc.model.resources import domains
from cluster_cli.commands import common, secret_values
from cluster_cli.commands.domain_jobs import Server, failure, run_job
from cluster_cli.lists import split_list
from cluster_cli.render import Screen
from cluster_cli.session import CommandFailed, Session, WaitState

WAIT_S: Final = 180.0
_PROPERTY_OF_OPTION: Final = {
    "domain": "Domain",
    "name": "ComputerName",
    "id_mapping": "IdMapping",
    "id_range": "IdRange",
    "other_id_range": "OtherIdRange",
}


def join(session: Session, server: Server, given: Mapping[str, Any]) -> Screen:
    """Join the domain."""
    values = _wanted_values(session, server, given)
    wanted, user = domains.settings_of(values), _user(given, "--user, such as --user Administrator")
    _check_nodes(session, server)
    changes: list[Change] = [api.resource.set_private(server["name"], [assigned(*each) for each in values.items()], [])]
    name, name_changes = ("", []) if given["no_dns"] else _name_changes(session, server, wanted)
    if name_changes:
        # A refusal, such as that another group has the name, must come before the account is created.
        _check_changes(session, name_changes)
    if session.whatif:
        session.note("The domain was not contacted. Only the changes of the Network Name are shown.")
        session.change_many(name_changes)
        return common.done("")
    options: dict[str, Any] = {"reuse_account": given["reuse_account"], "remap_ids": given["remap_ids"]}
    options["addresses"] = server["ip_addresses"] if name else None
    login: dict[str, Any] = {"user": user, "password": _password(given, user)}
    session.progress(f"Joining {wanted.computer} to {wanted.domain} on {server['owner']}.")
    result = run_job(session, server, "join", values=values, unit=given["ou"] or "", **login, **options)
    session.change_many(changes + name_changes)
    session.clear_notes()
    running = _online(session, server)
    if server["name"] in running and (not result["unchanged"] or values != _values_of(server)):
        _change_and_wait(session, "restart", server["name"])
    if name in running and (name_changes or not result["unchanged"]):
        _change_and_wait(session, "restart", name)
    elif name and name not in running and server["name"] in running:
        _change_and_wait(session, "online", name)
    for restarted in sorted(running):
        _wait(session, "resource online", restarted)
    for note in result["notes"]:
        session.note(note)
    if server["name"] not in running:
        session.advise(f'Start it with: cluster resource start "{server["name"]}"')
    data = {key: value for key, value in result.items() if key != "unchanged"}
    return common.done(f"'{server['name']}' is joined to {wanted.domain} as {result['host_name']}.", data)


def leave(session: Session, server: Server, given: Mapping[str, Any]) -> Screen:
    """Leave the domain."""
    user = "" if given["keep_account"] else _user(given, "--user to delete the account, or --keep-account")
    record = run_job(session, server, "record")
    if not record["joined"] and not server["values"].get("Domain"):
        return common.done(f"'{server['name']}' is not in a domain.")
    if shares := server["shares_with_domain_accounts"]:
        text = f"the Security of {', '.join(map(repr, shares))} has domain accounts: replace them with local ones first"
        raise failure(server, "accounts-in-use", text)
    names = [each["name"] for each in server["network_names"] if _uses_keytab_of(server, each)]
    unpublished = ["SecureUpdates", "Keytab", "DnsServers", "RequireDNS", "RequireKerberos"]
    changes: list[Change] = [api.resource.set_private(name, [], unpublished) for name in names]
    if session.whatif:
        session.note("The domain was not contacted. Only the changes of the Network Name are shown.")
        session.change_many(changes)
        return common.done("")
    login: dict[str, Any] = {"user": user, "password": _password(given, user) if user and record["joined"] else ""}
    if login["password"]:
        run_job(session, server, "login", **login)
    running = _online(session, server)
    try:
        # A name removes its records when it stops, which needs the account.
        for name in (*names, server["name"]):
            _change_and_wait(session, "offline", name)
        result = run_job(session, server, "leave", **login)
        reset = ["Domain", "ComputerName", "DomainControllers"]
        session.change_many([*changes, api.resource.set_private(server["name"], [], reset)])
    finally:
        for name in sorted(running - _online(session, server)):
            _change_and_wait(session, "online", name)
    session.clear_notes()
    for note in result["notes"]:
        session.note(note)
    return common.done(f"'{server['name']}' has left the domain.", result)


def _uses_keytab_of(server: Server, name: Mapping[str, Any]) -> bool:
    """Return whether a Network Name has the server's keytab. Its path may be relative to their disk."""
    mount_point = server["mount_point"] if server["disk"] in name["needs"] else ""
    return bool(posixpath.normpath(posixpath.join(mount_point, name["Keytab"] or "")) == server["keytab"])


def _check_changes(session: Session, changes: Sequence[Change]) -> None:
    """Raise the cluster's refusal of these changes, without their numbers, which the user has never seen."""
    try:
        session.call(api.configuration.suppose([*changes]))
    except CommandRefused as refused:
        message = re.sub(r"This is change \d+ of .*$", "Nothing was changed.", refused.report.message)
        raise CommandRefused(replace(refused.report, message=message)) from None


def _values_of(server: Server) -> dict[str, Any]:
    return {name: tuple(value) if isinstance(value, list) else value for name, value in server["values"].items()}


def _wanted_values(session: Session, server: Server, given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the properties after the join: from the options, or else as they are. Raises CommandFailed."""
    values = _values_of(server)
    values |= {name: text for option, name in _PROPERTY_OF_OPTION.items() if (text := given[option])}
    if given["controller"]:
        values["DomainControllers"] = tuple(host for text in given["controller"] for host in split_list(text))
    if not values.get("Domain"):
        raise CommandFailed(87, "Name the domain with --domain, such as --domain ad.example.com.", "bad-argument")
    if not values.get("ComputerName"):
        values["ComputerName"] = next(
            (each["Name"] for each in server["network_names"] if each["Name"]), server["group"]
        )
    if problems := list(domains.problems(values)):
        hint = " (--name)" if problems[0].startswith("ComputerName") else ""
        raise failure(server, "bad-property", problems[0] + hint)
    wanted = domains.settings_of(values)
    for other in session.call(api.file_server.describe()):
        theirs = domains.settings_of(_values_of(other))
        if other["name"] != server["name"] and (theirs.domain, theirs.computer) == (wanted.domain, wanted.computer):
            text = (
                f"the File Server '{other['name']}' has the computer name {wanted.computer}: choose another with --name"
            )
            raise failure(server, "name-taken", text)
    return values | {"Domain": wanted.domain, "ComputerName": wanted.computer}


def _user(given: Mapping[str, Any], what: str) -> str:
    user: str | None = given["user"]
    if not user:
        raise CommandFailed(87, f"Give {what}.", "bad-argument")
    if "%" in user or not user.isprintable():
        message = "Give only the name of the user. The password is read from a prompt, a pipe or --password-file."
        raise CommandFailed(87, message, "bad-argument")
    return user


def _password(given: Mapping[str, Any], user: str) -> str:
    return secret_values.read_secret(f"Password of {user}", given["password_file"] or "-")


def _check_nodes(session: Session, server: Server) -> None:
    """Refuse the join if a possible owner could not run the joined server."""
    problems = []
    for node, is_up in server["nodes"].items():
        if is_up:
            problems += [f"{node}: {each}" for each in run_job(session, server, "check", node=node)["problems"]]
        else:
            session.print_warning(f"Warning: {node} is down, so it was not checked for winbind.")
    if problems:
        raise failure(server, "not-ready", ". ".join(problems))


def _name_changes(session: Session, server: Server, wanted: domains.DomainSettings) -> tuple[str, list[Change]]:
    """Return the Network Name that registers the server in the domain's DNS, and the changes that it needs."""
    values: dict[str, Any] = {"DnsSuffix": wanted.domain, "Keytab": server["keytab"], "SecureUpdates": 1}
    found = next((each for each in server["network_names"] if str(each["Name"]).upper() == wanted.computer), None)
    if found is not None and all(found[key] == value for key, value in values.items()):
        return found["name"], []
    if addresses := [each for each in wanted.controllers if domains.is_address(each)]:
        values["DnsServers"] = addresses
    disks = [server["disk"]] if server["disk"] else []
    given = [assigned(*each) for each in values.items()]
    if found is not None:
        name, reset = found["name"], ["TsigKey", *([] if addresses else ["DnsServers"])]
        needs = [api.resource.add_dependency(name, disk) for disk in disks if disk not in found["needs"]]
        return name, [*needs, api.resource.set_private(name, given, reset)]
    taken = {each["name"].casefold() for each in session.call(api.resource.status())}
    name = f"{server['group']} Name"
    name = f"{name} {wanted.computer}" if name.casefold() in taken else name
    given.append(assigned("Name", wanted.computer))
    changes: list[Change] = [api.resource.create(name, "Network Name", server["group"], False, [], given)]
    changes += [api.resource.add_dependency(name, each) for each in (*server["addresses"], *disks)]
    if server["alternatives"]:
        changes.append(api.resource.set_alternatives(name, server["alternatives"]))
    return name, changes


def _online(session: Session, server: Server) -> set[str]:
    resources: Sequence[Mapping[str, Any]] = session.call(api.resource.status())
    return {each["name"] for each in resources if each["group"] == server["group"] and each["state"] == "Online"}


def _change_and_wait(session: Session, method: str, name: str) -> None:
    """Start, stop or restart a resource. The command itself is the administrator's consent."""
    session.on_risk = "proceed"
    session.change(
        {"online": api.resource.online, "offline": api.resource.offline, "restart": api.resource.restart}[method](name)
    )
    _wait(session, "resource offline" if method == "offline" else "resource online", name)


def _wait(session: Session, operation: str, name: str) -> None:
    progress, reason = common.wait_for_outcome(session, operation, name, WAIT_S)
    if progress is not WaitState.DONE:
        raise CommandFailed(5038, f"{reason} Fix that, and repeat the command.", "resource-failed")
