"""Options of ``cluster group``."""

from __future__ import annotations

from cluster_cli.grammar.common_options import (
    COMMON,
    HOLD,
    LISTINGS,
    ON_NODE,
    RENAME,
    WAIT,
    YES,
    secret_options,
    status,
)
from cluster_cli.grammar.spec import Argument, ObjectSpec, OptionSpec, action, modifier

_ON_WHOLE_GROUP = ("delete", "rename", "listowners", "setowners", "explain", "hold", "clearfailures", *LISTINGS)

GROUP = ObjectSpec(
    name="group",
    aliases=("resourcegroup", "resgroup"),
    help="The resource groups.",
    options=(
        status("Show the state of the group or of all groups (the default)."),
        ON_NODE.of(
            "status", "create", "online", "offline", "restart", *LISTINGS, confirms=("moveto", *_ON_WHOLE_GROUP)
        ),
        OptionSpec(name="create", needs_name=True, help="Create a group, empty or from a template."),
        OptionSpec(
            name="template",
            argument=Argument.FILLED,
            modifier=True,
            argument_help=":TEMPLATE [NAME=VALUE ...]",
            help="With /create: also create the resources of a whole service, offline.",
        ).of("create"),
        OptionSpec(name="templates", help="Show the templates and the values that they take.", read_only=True),
        OptionSpec(name="delete", aliases=("del",), needs_name=True, help="Delete the empty group."),
        OptionSpec(name="withresources", modifier=True, help="With /delete: also delete its resources.").of("delete"),
        RENAME,
        OptionSpec(
            name="moveto",
            aliases=("move",),
            argument=Argument.OPTIONAL,
            needs_name=True,
            argument_help="[:NODE]",
            help="Move the group (switchover); without a node, to the best available one.",
        ),
        OptionSpec(
            name="from",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":NODE",
            help="With /moveto: move the instance of a parallel group that is on this node.",
        ).of("moveto", confirms=("online", "offline", *_ON_WHOLE_GROUP)),
        OptionSpec(
            name="online",
            aliases=("on",),
            argument=Argument.OPTIONAL,
            needs_name=True,
            argument_help="[:NODE]",
            help="Bring all its resources online, on that node if one is given.",
        ),
        OptionSpec(
            name="offline",
            aliases=("off",),
            argument=Argument.OPTIONAL,
            needs_name=True,
            argument_help="[:NODE]",
            help="Take all its resources offline; with a node, only if it is there.",
        ),
        OptionSpec(name="restart", needs_name=True, help="Stop its resources and start them again on the same node."),
        action("adddependency", ":GROUP", "Make it depend on that group.", "adddep", "needs", needs_name=True),
        modifier("local", "", "With /adddep: on the same node.").of("adddependency"),
        modifier("soft", "", "With /adddep: a preference; it also runs without that group.").of("adddependency"),
        action("removedependency", ":GROUP", "Remove its dependencies on that group.", "removedep", needs_name=True),
        OptionSpec(
            name="listdependencies",
            aliases=("listdep",),
            needs_name=True,
            help="Show the groups that it depends on, and those that depend on it.",
            read_only=True,
        ),
        OptionSpec(name="listowners", needs_name=True, help="Show the preferred owners.", read_only=True),
        OptionSpec(
            name="setowners",
            argument=Argument.OPTIONAL,
            needs_name=True,
            argument_help=":NODE[,NODE...]",
            help="Set the preferred owners, most preferred first; an empty list clears them.",
            may_be_empty=True,
        ),
        OptionSpec(
            name="explain", needs_name=True, help="Explain why the group is on its current node.", read_only=True
        ),
        HOLD._replace(needs_name=True),
        OptionSpec(name="clearfailures", needs_name=True, help="Reset its fail counts, and retry what has failed."),
        WAIT.of("moveto", "online", "offline", "restart"),
        YES.of("delete", "moveto", "online", "offline", "adddependency", "properties"),
        *secret_options("create"),
        *COMMON,
    ),
)
