"""The commands: typed functions that every front end calls. :mod:`.declaration` explains how to add one.

A module is imported when it is first used, because imports take most of a command's run time.
"""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING, Final, NamedTuple


class Subject(NamedTuple):
    """The first word of commands."""

    module: str
    """The module that declares them."""
    help: str


SECTIONS: Final = {
    "Getting started": {
        "create": Subject("setup", "Create a cluster."),
        "join": Subject("setup", "Make this machine a node of a cluster."),
        "status": Subject("status", "Show the health of the cluster or of one group."),
        "template": Subject("types", "Show the templates, each of which creates a whole service."),
        "group": Subject("group", "Create, start, stop, move and configure groups."),
        "resource": Subject("resource", "Create, start, stop and configure resources."),
        "node": Subject("node", "Add, drain, stop, fence and remove nodes."),
        "console": Subject("access", "Print a sign-in link for the web console."),
    },
    "Finding a cause": {
        "explain": Subject("insight", "Explain an object's current or past state."),
        "events": Subject("events", "Show the event history (audit trail)."),
        "log": Subject("logs", "Read and collect the service logs of all nodes."),
        "monitor": Subject("insight", "Watch groups and events live."),
        "diagnose": Subject("validate", "Search the history and the logs for known failure patterns."),
        "availability": Subject("availability", "Show uptime and outages."),
        "outcome": Subject("cluster", "Show the outcome of a change whose answer was lost."),
    },
    "Configuration": {
        "config": Subject("configuration", "Configure the cluster; export, apply, undo and back up."),
        "quorum": Subject("quorum", "Show and change how the cluster decides which nodes may run."),
        "fence": Subject("fence", "Create and test fence devices (STONITH)."),
        "network": Subject("network", "Show and configure the networks between the nodes."),
        "interface": Subject("network", "Show and configure the network interfaces of the nodes."),
        "notification": Subject("notification", "Configure and test alerts by mail, web hook or program."),
        "type": Subject("types", "Show, register and test resource types."),
        "rename": Subject("cluster", "Rename the cluster."),
    },
    "Databases and storage": {
        "postgresql": Subject("postgresql", "Back up, restore and upgrade replicated PostgreSQL."),
        "mirror": Subject("mirror", "Mirror a local disk between two nodes (DRBD)."),
        "file-server": Subject("file_server", "Join file servers to Active Directory."),
    },
    "Maintenance": {
        "maintenance": Subject("maintenance", "Suspend automatic restarts and failovers."),
        "operation": Subject("operation", "Follow and cancel restores, upgrades and other long operations."),
        "rebalance": Subject("maintenance", "Move running groups to better nodes."),
        "stop": Subject("whole_cluster", "Stop all groups, then all nodes."),
        "start": Subject("whole_cluster", "Start all nodes."),
        "upgrade": Subject("cluster", "Follow and finish a rolling upgrade."),
        "version": Subject("cluster", "Show the version and the functional level."),
    },
    "Testing": {
        "validate": Subject("validate", "Check for faults and weaknesses, without disruption."),
        "validate-timing": Subject("insight", "Measure heartbeat delays, and recommend a timing profile."),
        "simulate": Subject("insight", "Show what the cluster would do after an event."),
        "stress": Subject("stress", "Fail, restart and move groups, and report the recovery times."),
    },
    "Access": {
        "certificate": Subject("access", "Issue and revoke certificates for remote administration."),
        "session": Subject("access", "List and end the sessions of the web console."),
        "api": Subject("http_api", "Turn the HTTP API on and off."),
        "token": Subject("http_api", "Create and revoke the tokens of the HTTP API."),
        "clusters": Subject("cluster", "List the clusters that this account can reach."),
    },
}
"""The subjects in the order of the help."""

SUBJECTS: Final = {word: subject for section in SECTIONS.values() for word, subject in section.items()}

DERIVED: Final = ("postgresql", "operation", "api", "token")
"""The subjects whose cluster.exe form is derived from their declarations."""

if TYPE_CHECKING:
    from cluster_cli.commands import access as access
    from cluster_cli.commands import availability as availability
    from cluster_cli.commands import backups as backups
    from cluster_cli.commands import cluster as cluster
    from cluster_cli.commands import common as common
    from cluster_cli.commands import configuration as configuration
    from cluster_cli.commands import events as events
    from cluster_cli.commands import fence as fence
    from cluster_cli.commands import file_server as file_server
    from cluster_cli.commands import group as group
    from cluster_cli.commands import group_creation as group_creation
    from cluster_cli.commands import importing as importing
    from cluster_cli.commands import insight as insight
    from cluster_cli.commands import logs as logs
    from cluster_cli.commands import maintenance as maintenance
    from cluster_cli.commands import mirror as mirror
    from cluster_cli.commands import network as network
    from cluster_cli.commands import node as node
    from cluster_cli.commands import notification as notification
    from cluster_cli.commands import operation as operation
    from cluster_cli.commands import properties as properties
    from cluster_cli.commands import quorum as quorum
    from cluster_cli.commands import resource as resource
    from cluster_cli.commands import restart as restart
    from cluster_cli.commands import secret_values as secret_values
    from cluster_cli.commands import setup as setup
    from cluster_cli.commands import stress as stress
    from cluster_cli.commands import types as types
    from cluster_cli.commands import validate as validate
    from cluster_cli.commands import whole_cluster as whole_cluster
else:

    def __getattr__(name: str) -> object:
        if name.startswith("__"):
            raise AttributeError(name)
        return importlib.import_module(f"{__name__}.{name}")
