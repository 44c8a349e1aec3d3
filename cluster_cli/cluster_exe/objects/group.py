"""Options of ``cluster group``."""

from __future__ import annotations

from cluster_cli import commands
from cluster_cli.cluster_exe.common_options import (
    COMMON,
    HOLD,
    LISTINGS,
    LOGS,
    ON_NODE,
    RENAME,
    WAIT,
    YES,
    secret_options,
    status,
)
from cluster_cli.cluster_exe.properties import values_of
from cluster_cli.cluster_exe.spec import Argument, Invocation, ObjectSpec, OptionSpec, action, modifier
from cluster_cli.inputs.lists import split_list
from cluster_cli.output.render import Screen
from cluster_cli.session import Session, UsageError

_ON_WHOLE_GROUP = ("delete", "rename", "listowners", "setowners", "explain", "hold", "clearfailures", *LISTINGS)


def _create(session: Session, line: Invocation) -> Screen:
    name, node, template = line.subject, line.argument("node"), line.find("template")
    if template is None:
        return commands.group_creation.empty(session, name, node, values_of(line))
    given = {one.name: one.text for one in template.assignments}
    return commands.group_creation.from_template(session, name, node, values_of(line), template.argument or "", given)


def _delete(session: Session, line: Invocation) -> Screen:
    return (commands.group.delete if line.has("withresources") else commands.group.delete_empty)(session, line.subject)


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
        status("Show the state of the group or of all groups (the default).").runs(
            lambda session, line: commands.group.status(session, line.name, line.argument("node"))
        ),
        ON_NODE.of(
            "status", "create", "online", "offline", "restart", "logs", *LISTINGS, confirms=("moveto", *_ON_WHOLE_GROUP)
        ),
        action("create", "", "Create a group, empty or from a template.", needs_name=True, run=_create),
        OptionSpec(
            name="template",
            argument=Argument.FILLED,
            modifier=True,
            argument_help=":TEMPLATE [NAME=VALUE ...]",
            help="With /create: also create the resources of a whole service, offline.",
        ).of("create"),
        action(
            "templates",
            "",
            "Show the templates and the values that they take.",
            read_only=True,
            run=lambda session, line: commands.types.templates_with_values(),
        ),
        action("delete", "", "Delete the empty group.", "del", needs_name=True, run=_delete),
        modifier("withresources", "", "With /delete: also delete its resources.").of("delete"),
        RENAME.runs(lambda session, line: commands.group.rename(session, line.subject, line.value)),
        action(
            "moveto",
            "[:NODE]",
            "Move the group (switchover); without a node, to the best available one.",
            "move",
            needs_name=True,
            run=lambda session, line: commands.group.move(
                session, line.subject, line.value or None, line.argument("from")
            ),
        ),
        modifier("from", ":NODE", "With /moveto: move the instance of a parallel group that is on this node.").of(
            "moveto", confirms=("online", "offline", *_ON_WHOLE_GROUP)
        ),
        action(
            "online",
            "[:NODE]",
            "Bring all its resources online, on that node if one is given.",
            "on",
            needs_name=True,
            run=lambda session, line: commands.group.start(
                session, line.subject, False, line.argument("node"), line.value or None
            ),
        ),
        action(
            "offline",
            "[:NODE]",
            "Take all its resources offline; with a node, only if it is there.",
            "off",
            needs_name=True,
            run=_offline,
        ),
        action(
            "restart",
            "",
            "Stop its resources and start them again on the same node.",
            needs_name=True,
            run=lambda session, line: commands.group.restart(session, line.subject, line.argument("node")),
        ),
        action(
            "adddependency",
            ":GROUP",
            "Make it depend on that group.",
            "adddep",
            "needs",
            needs_name=True,
            run=lambda session, line: commands.group.add_dependency(
                session, line.subject, line.value, line.has("local"), line.has("soft")
            ),
        ),
        modifier("local", "", "With /adddep: on the same node.").of("adddependency"),
        modifier("soft", "", "With /adddep: a preference; it also runs without that group.").of("adddependency"),
        action(
            "removedependency",
            ":GROUP",
            "Remove its dependencies on that group.",
            "removedep",
            needs_name=True,
            run=lambda session, line: commands.group.remove_dependency(session, line.subject, line.value),
        ),
        action(
            "listdependencies",
            "",
            "Show the groups that it depends on, and those that depend on it.",
            "listdep",
            needs_name=True,
            read_only=True,
            run=lambda session, line: commands.group.dependencies(session, line.subject),
        ),
        action(
            "listowners",
            "",
            "Show the preferred owners.",
            needs_name=True,
            read_only=True,
            run=lambda session, line: commands.group.owners(session, line.subject),
        ),
        OptionSpec(
            name="setowners",
            argument=Argument.OPTIONAL,
            needs_name=True,
            argument_help=":NODE[,NODE...]",
            help="Set the preferred owners, most preferred first; an empty list clears them.",
            may_be_empty=True,
            run=lambda session, line: commands.group.set_owners(
                session, line.subject, split_list(line.value), not line.value
            ),
        ),
        action(
            "explain",
            "",
            "Explain why the group is on its current node.",
            needs_name=True,
            read_only=True,
            run=lambda session, line: commands.insight.explain(session, line.subject),
        ),
        HOLD._replace(needs_name=True),
        action(
            "clearfailures",
            "",
            "Reset its fail counts, and retry what has failed.",
            needs_name=True,
            run=lambda session, line: commands.group.clear_failures(session, line.subject),
        ),
        *LOGS,
        WAIT.of("moveto", "online", "offline", "restart"),
        YES.of("delete", "moveto", "online", "offline", "adddependency", "properties"),
        *secret_options("create"),
        *COMMON,
    ),
)
