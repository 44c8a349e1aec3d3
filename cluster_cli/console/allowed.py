"""The commands and queries that a browser may send. The service checks the user's role in addition.

The console runs as root on a node. No command listed here reads or writes a file, or runs a program, in the console's
own process at the browser's choice. ``tests/cli/test_console_units.py`` tries every entry with a path.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final

from cluster_cli.grammar.spec import Invocation
from cluster_cli.session import CommandFailed

_EVERYWHERE: Final = "reason wait yes"
_PROPERTIES: Final = "properties privproperties usedefault"

COMMANDS: Final = {
    "cluster": f"{_PROPERTIES} status health version rename hold restore undo shutdown testnotification"
    " addnodes validfor quorumresource path witness maxlogsize setnetpriority sessions endsession update upgrade"
    " credential rotatekeys rebalance",
    "node": f"{_PROPERTIES} status pause drain resume hold stop evict restart confirmdown fence clearquarantine"
    " setattribute deleteattribute transient",
    "group": f"{_PROPERTIES} status create template templates delete rename online offline restart moveto from node"
    " setowners hold clearfailures secret adddependency removedependency local soft",
    "resource": f"{_PROPERTIES} status create group type separate delete rename online offline restart moveto node"
    " maintenance adddependency removedependency setdependency addowner removeowner forceleader secret enable disable",
    "fence": f"{_PROPERTIES} status create node agent delete test secret",
    "network": f"{_PROPERTIES} status rename",
    "admincert": "create list revoke role folder",
    "log": "list span node level size",
    "events": "list object by kind since until after limit csv availability",
    "explain": "at last changes",
}
"""The allowed options of each object, in addition to /reason, /wait and /yes."""

ARGUMENTS: Final[Mapping[tuple[str, str], tuple[Callable[[Invocation], bool], str]]] = {
    ("cluster", "restore"): (
        lambda command: (command.argument("restore") or "").isdecimal(),
        "The console can restore only to an event; it does not read files on the node.",
    ),
    ("admincert", "create"): (
        lambda command: command.argument("folder") == "-",
        "The console does not write files on the node; add /folder:- to receive the certificate.",
    ),
}
"""Actions that are allowed only with certain arguments: the condition, and the refusal if it does not hold."""

QUERIES: Final = {
    "Cluster": "status version quorum properties private overview statistics any_node_may_fail any_may_fail what_if",
    "Node": "status properties private stuck samples attributes",
    "Group": "status health explain properties private owners",
    "Resource": "status properties private owners dependencies checkpoints",
    "ResourceType": "types owners",
    "Network": "status interfaces properties private priorities",
    "NetInterface": "status",
    "Fence": "status properties private agents agent test",
    "Upkeep": "update sessions certificates test_notification",
    "Nlb": "health",
    "EventStream": "newest",
    "Insight": "health explain shutdown_check validate diagnose outages availability dependencies log",
}
"""The allowed methods of each API object. None of them changes the configuration."""


def is_query(object_: str, method: str) -> bool:
    """Return whether a page may call this method."""
    return method in QUERIES.get(object_, "").split()


def check_command(command: Invocation) -> None:
    """Raise CommandFailed unless a page may run this command."""
    allowed = f"{COMMANDS.get(command.object, '')} {_EVERYWHERE}".split()
    if command.cluster or command.object not in COMMANDS or any(each.name not in allowed for each in command.options):
        raise CommandFailed(5, "This command is only available in a terminal.", "access-denied")
    if rule := ARGUMENTS.get((command.object, command.action.name)):
        holds, refusal = rule
        if not holds(command):
            raise CommandFailed(5, refusal, "access-denied")
