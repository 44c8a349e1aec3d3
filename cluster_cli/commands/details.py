"""The ends of help texts: examples, and the commands that are easily confused with each other.

``\\b`` keeps the lines of the following paragraph.
"""

from __future__ import annotations

from typing import Final

WEB_APPLICATION: Final = """\
groups:
  SHOPDB:
    Template: {postgresql-ha: {address: 192.0.2.51/24}}
  SHOP:
    Template:
      application:
        address: 192.0.2.50/24
        program: /srv/shop/run
        user: shop
    Databases: {shop: SHOPDB}"""
_INDENTED_EXAMPLE: Final = WEB_APPLICATION.replace("\n", "\n  ")

_APPLY: Final = (
    "'cluster deploy FILE' rolls out groups, checks that they work, and reverts them otherwise. 'cluster config apply"
    " FILE' only stores the configuration, and also takes the settings of the cluster and its nodes."
)
_PRUNE: Final = (
    "With --prune, 'cluster deploy' deletes only resources of the file's groups. 'cluster config apply' also deletes"
    " the groups that the file lacks."
)
_ROLLBACK: Final = (
    "'cluster deploy rollback' deploys an earlier revision of one group. 'cluster config rollback' undoes all changes"
    " of the configuration since an event or a time."
)
_SET: Final = (
    "'cluster resource set' stores properties. 'cluster deploy set' also restarts the resource with them, and reverts"
    " them if it fails. 'cluster resource reload' makes a running program read its configuration files again."
)
_MOVE: Final = (
    "'cluster group move' moves a service to another node (a switchover). 'cluster resource move' puts a resource into"
    " another group."
)

DEPLOY: Final = f"""{_APPLY}

\b
A web application with a database, for 'cluster deploy shop.yaml':
  {_INDENTED_EXAMPLE}

The program gets its connection in PGHOST, PGUSER and so on. 'cluster template show application' lists all values."""
CONFIG: Final = _APPLY
GROUP: Final = "A group is a service: the resources that run on one node, and fail over together."
RESOURCE: Final = f"A resource is a part of a group, such as a program, an IP address or a disk.\n\n{_SET}"
NODE: Final = "To update and reboot all nodes in turn, use 'cluster patch'."
LOG: Final = (
    "'cluster logs NAME' shows the output of your programs. 'cluster log' shows the log of the cluster service, and"
    " 'cluster events' what has happened in the cluster."
)
EVENTS: Final = f"{LOG} 'cluster deploy history GROUP' lists the revisions of a group."
FENCING: Final = (
    "'cluster fence' configures the devices that power nodes off, and 'cluster node fence NODE' uses them now."
    " 'cluster self-fence' lets nodes reset themselves, without such a device."
)
MAINTENANCE: Final = (
    "In maintenance mode, groups stay where they are, even if they fail. To work on a machine, move its groups away"
    " with 'cluster node drain', or only cordon it with 'cluster node pause'."
)
UPDATES: Final = (
    "'cluster patch' installs the updates of the operating system. 'cluster upgrade' follows an upgrade of clussvc"
    " itself, and 'cluster deploy' rolls out a new version of your application."
)
NLB: Final = "To create a farm together with its programs, see 'cluster template show farm'."

OF_COMMANDS: Final = {
    "deploy apply": f"{_PRUNE}\n\n{DEPLOY}",
    "config apply": f"{_APPLY}\n\n{_PRUNE}",
    "deploy history": "'cluster events' shows the history of the whole cluster, with its failovers.",
    **dict.fromkeys(("deploy rollback", "config rollback"), _ROLLBACK),
    **dict.fromkeys(("resource set", "deploy set", "resource reload"), _SET),
    **dict.fromkeys(("group move", "resource move"), _MOVE),
    **dict.fromkeys(("resource logs", "group logs", "log show", "events list"), LOG),
    **dict.fromkeys(("node pause", "node drain", "maintenance on"), MAINTENANCE),
    "node fence": FENCING,
    "patch run": UPDATES,
    "status": "'cluster monitor' shows the cluster live, and 'cluster explain NAME' why an object is in its state.",
    "validate": "'cluster diagnose' searches the past for faults instead.",
    "diagnose": "'cluster validate' checks the present configuration and the machines instead.",
    **dict.fromkeys(("start", "stop"), "For one service, use 'cluster group start' and 'cluster group stop'."),
}
"""The end of the help of single commands, by their words."""
