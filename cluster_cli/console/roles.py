"""The role that a command needs, from the declaration of the request that it sends."""

from __future__ import annotations

import functools
from collections.abc import Iterable

from clussvc.api.requests import DECLARED, Change, declaration_of
from clussvc.api.support.roles import Role
from clussvc.plugin.commands.declaration import Command
from cluster_cli.commands.catalogue import all_commands


def role_of(command: Command, package: str = "") -> Role:
    """Return the lowest role to which a command is offered. ``package`` is the one that declares the command."""
    if command.needs is not None:
        return command.needs.role
    if command.effect == "query":
        return Role.READ_ONLY
    requests = (request for methods in DECLARED.values() for request in methods.values())
    own = (request for request in requests if request.function.__module__.startswith(f"{package}."))
    return min((request.role for request in own if request.effect == "change"), default=Role.ADMINISTRATOR)


def role_for(changes: Iterable[Change]) -> Role:
    """Return the lowest role that may make all these changes."""
    return max((declaration_of(change).role for change in changes), default=Role.READ_ONLY)


@functools.cache
def declared_roles() -> dict[str, str]:
    """Return the roles of the general commands that name a request. A page takes any other for an administrator's."""
    return {" ".join(command.path): command.needs.role.word for command in all_commands() if command.needs}
