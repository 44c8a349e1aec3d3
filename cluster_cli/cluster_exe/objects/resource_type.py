"""Options of ``cluster resourcetype``."""

from __future__ import annotations

from clussvc.plugin.commands import kinds
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from cluster_cli import commands
from cluster_cli.cluster_exe.common_options import COMMON
from cluster_cli.cluster_exe.spec import Invocation, ObjectSpec, action, modifier, query


def _register(session: Session, line: Invocation) -> Screen:
    if line.has("dllname"):
        session.note("A resource type is found by its name, so /dllname was not needed.")
    looks_alive, is_alive = (line.parsed(name, kinds.Amount("duration", "ms", 0)) for name in ("looksalive", "isalive"))
    return commands.types.register(session, line.subject, looks_alive, is_alive, line.argument("type") or "")


RESOURCE_TYPE = ObjectSpec(
    name="resourcetype",
    aliases=("restype", "type"),
    default="list",
    help="The resource types.",
    options=(
        query(
            "/list",
            help="List the types (the default).",
            run=lambda session, line: commands.types.listing(session, line.name),
        ),
        query("NAME /listowners", "type nodes"),
        action("NAME /create", "type register", run=_register),
        modifier("/dllname|dll:FILE", "With /create: accepted but not needed; a type is found by its name.").of(
            "create", may_be_empty=True
        ),
        modifier("/type[:NAME]", "With /create: the type's name in the package; it must equal NAME.").of(
            "create", may_be_empty=True, repeats_name=True
        ),
        modifier("/isalive:MS", "With /create: milliseconds between thorough (is-alive) health checks.").of("create"),
        modifier("/looksalive:MS", "With /create: milliseconds between cheap (looks-alive) health checks.").of(
            "create"
        ),
        action("NAME /delete|del", "type unregister"),
        action(
            "NAME /check:VALUE [NAME=VALUE ...]",
            "type check",
            run=lambda session, line: commands.types.check(session, line.subject, line.value, line.action.assignments),
        ),
        *COMMON,
    ),
)
