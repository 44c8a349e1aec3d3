"""Options of ``cluster resourcetype``."""

from __future__ import annotations

from cluster_cli import commands
from cluster_cli.cluster_exe.common_options import COMMON
from cluster_cli.cluster_exe.spec import Argument, Invocation, ObjectSpec, OptionSpec, action, modifier
from cluster_cli.commands import kinds
from cluster_cli.output.render import Screen
from cluster_cli.session import Session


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
        action(
            "list",
            "",
            "List the types (the default).",
            read_only=True,
            run=lambda session, line: commands.types.listing(session, line.name),
        ),
        action(
            "listowners",
            "",
            "Show the nodes on which it is installed.",
            needs_name=True,
            read_only=True,
            run=lambda session, line: commands.types.nodes(session, line.subject),
        ),
        action("create", "", "Register a type that an installed package provides.", needs_name=True, run=_register),
        modifier("dllname", ":FILE", "With /create: accepted but not needed; a type is found by its name.", "dll").of(
            "create", harmless=True, may_be_empty=True
        ),
        modifier("type", "[:NAME]", "With /create: the type's name in the package; it must equal NAME.").of(
            "create", may_be_empty=True, repeats_name=True
        ),
        modifier("isalive", ":MS", "With /create: milliseconds between thorough (is-alive) health checks.").of(
            "create"
        ),
        modifier("looksalive", ":MS", "With /create: milliseconds between cheap (looks-alive) health checks.").of(
            "create"
        ),
        action(
            "delete",
            "",
            "Unregister a type that no resource uses.",
            "del",
            needs_name=True,
            run=lambda session, line: commands.types.unregister(session, line.subject),
        ),
        OptionSpec(
            name="check",
            argument=Argument.FILLED,
            needs_name=True,
            argument_help=":VALUE [NAME=VALUE ...]",
            help="Test the life cycle of a script, agent or other resource on this machine, without a cluster.",
            run=lambda session, line: commands.types.check(session, line.subject, line.value, line.action.assignments),
        ),
        *COMMON,
    ),
)
