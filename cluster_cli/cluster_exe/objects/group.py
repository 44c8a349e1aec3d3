"""Options of ``cluster group``."""

from __future__ import annotations

from clussvc.plugin.commands.lists import split_list
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session, UsageError
from cluster_cli import commands
from cluster_cli.cluster_exe.common_options import (
    COMMON,
    HOLD,
    LISTINGS,
    LOG_MODIFIERS,
    ON_NODE,
    WAIT,
    secret_options,
    status,
)
from cluster_cli.cluster_exe.properties import values_of
from cluster_cli.cluster_exe.spec import Invocation, ObjectSpec, action, modifier, query

_ON_WHOLE_GROUP = ("delete", "rename", "listowners", "setowners", "explain", "hold", "clearfailures", *LISTINGS)


def _create(session: Session, line: Invocation) -> Screen:
    name, node, template = line.subject, line.argument("node"), line.find("template")
    if template is None:
        return commands.group_creation.empty(session, name, node, values_of(line))
    given = {one.name: one.text for one in template.assignments}
    return commands.group_creation.from_template(session, name, node, values_of(line), template.argument or "", given)


def _delete(session: Session, line: Invocation) -> Screen:
    return (commands.group.delete if line.has("withresources") else commands.group.delete_empty)(session, line.subject)


def _online(session: Session, line: Invocation) -> Screen:
    return commands.group.start(session, line.subject, False, line.argument("node"), line.value or None)


def _offline(session: Session, line: Invocation) -> Screen:
    node = line.argument("node")
    if line.value and node and line.value.casefold() != node.casefold():
        raise UsageError(f"/offline:{line.value} and /node:{node} name different nodes; give one.")
    if line.value and line.name != "*":
        return commands.group.stop(session, commands.group.name_on(session, line.subject, line.value), False, None)
    return commands.group.stop(session, line.name, False, line.value or node)


GROUP = ObjectSpec(
    name="group",
    aliases=("resourcegroup", "resgroup"),
    help="The resource groups.",
    options=(
        status(
            "Show the state of the group or of all groups (the default).",
            lambda session, line: commands.group.status(session, line.name, line.argument("node")),
        ),
        ON_NODE.of(
            "status", "create", "online", "offline", "restart", "logs", *LISTINGS, confirms=("moveto", *_ON_WHOLE_GROUP)
        ),
        action("NAME /create", help="Create a group, empty or from a template.", run=_create),
        modifier(
            "/template:TEMPLATE [NAME=VALUE ...]",
            "With /create: also create the resources of a whole service, offline.",
        ).of("create"),
        query(
            "/templates",
            help="Show the templates and the values that they take.",
            run=lambda session, line: commands.types.templates_with_values(),
        ),
        action("NAME /delete|del", help="Delete the empty group.", run=_delete),
        modifier("/withresources", "With /delete: also delete its resources.").of("delete"),
        action("NAME /rename|ren:NEWNAME", "group rename"),
        action("NAME /moveto|move[:NODE]", "group move"),
        modifier("/from:NODE", "With /moveto: move the instance of a parallel group that is on this node.").of(
            "moveto", confirms=("online", "offline", *_ON_WHOLE_GROUP)
        ),
        action(
            "NAME /online|on[:NODE]", help="Bring all its resources online, on that node if one is given.", run=_online
        ),
        action(
            "NAME /offline|off[:NODE]",
            help="Take all its resources offline; with a node, only if it is there.",
            run=_offline,
        ),
        action("NAME /restart", "group restart"),
        action("NAME /adddependency|adddep|needs:GROUP", "group add-dependency"),
        modifier("/local", "With /adddep: on the same node.").of("adddependency"),
        modifier("/soft", "With /adddep: a preference; it also runs without that group.").of("adddependency"),
        action("NAME /removedependency|removedep:GROUP", "group remove-dependency"),
        query("NAME /listdependencies|listdep", "group dependencies"),
        query(
            "NAME /listowners",
            help="Show the preferred owners.",
            run=lambda session, line: commands.group.owners(session, line.subject),
        ),
        action(
            "NAME /setowners[:NODE,...]",
            help="Set the preferred owners, most preferred first; an empty list clears them.",
            may_be_empty=True,
            run=lambda session, line: commands.group.set_owners(
                session, line.subject, split_list(line.value), not line.value
            ),
        ),
        query(
            "NAME /explain", "group explain", run=lambda session, line: commands.insight.explain(session, line.subject)
        ),
        HOLD._replace(needs_name=True),
        action("NAME /clearfailures", "group clear-failures"),
        query("NAME /logs", "group logs"),
        *LOG_MODIFIERS,
        WAIT.of("moveto", "online", "offline", "restart"),
        *secret_options("create"),
        *COMMON,
    ),
)
