"""``cluster file-server join`` and ``leave``: the checks of the operation, the password, and then the operation."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from clussvc.api.requests import Change, Start
from clussvc.model.suggestions import advice
from clussvc.plugin.commands import operations, outcomes, secret_values
from clussvc.plugin.commands.lists import split_list
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from clussvc.resources.types.shares import requests
from clussvc.resources.types.shares.operations.jobs import Server

if TYPE_CHECKING:
    from clussvc.api.results.operations import OperationPreview


def join(session: Session, server: Server, given: Mapping[str, Any]) -> Screen:
    """Join the domain."""
    name, user = server["name"], given["user"] or ""
    texts = ("domain", "name", "id_mapping", "id_range", "other_id_range")
    options: dict[str, Any] = {key: given[key] or "" for key in texts}
    options |= {key: bool(given[key]) for key in ("reuse_account", "remap_ids", "no_dns")}
    options["unit"] = given["ou"] or ""
    options["controllers"] = [host for text in given["controller"] or () for host in split_list(text)]
    planned = operations.plan_of(session, requests.join(name, user, "", **options))
    for warning in planned["warnings"]:
        session.print_warning(f"Warning: {warning}")
    if session.whatif:
        return _preview(session, planned)
    result = _complete(session, requests.join(name, user, _password(given), **options))
    if server["state"] != "Online":
        session.advise(advice("Start it with:", "resource start", resource=name))
    return outcomes.done(f"'{name}' is joined to {result['domain']} as {result['host_name']}.", result)


def leave(session: Session, server: Server, given: Mapping[str, Any]) -> Screen:
    """Leave the domain."""
    name, user, keep_account = server["name"], given["user"] or "", bool(given["keep_account"])
    planned = operations.plan_of(session, requests.leave(name, user, "", keep_account))
    if not planned["steps"]:
        return outcomes.done(f"'{name}' is not in a domain.")
    if session.whatif:
        return _preview(session, planned)
    password = _password(given) if planned["details"]["needs_password"] else ""
    result = _complete(session, requests.leave(name, user, password, keep_account))
    return outcomes.done(f"'{name}' has left the domain.", result)


def _preview(session: Session, planned: OperationPreview) -> Screen:
    session.note("The domain was not contacted. Only the changes of the Network Name are shown.")
    session.change_many([Change(*change) for change in planned["changes"]])
    return outcomes.done("")


def _password(given: Mapping[str, Any]) -> str:
    return secret_values.read_secret(f"Password of {given['user']}", given["password_file"] or "-")


def _complete(session: Session, start: Start) -> Mapping[str, Any]:
    result = operations.complete(session, start)["result"]
    for note in result["notes"]:
        session.note(note)
    return result
