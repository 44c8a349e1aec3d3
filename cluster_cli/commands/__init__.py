"""The commands: typed functions that every front end calls.

:mod:`clussvc.plugin.commands.declaration` explains how to add one.

A module is imported when it is first used, because imports take most of a command's run time.
"""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING, Final, NamedTuple

from clussvc.admin.packages.manifest import Manifest
from clussvc.resources.manifests import BUILT_IN, PACKAGES
from cluster_cli.commands import details


class Subject(NamedTuple):
    """The first word of commands."""

    module: str
    """The module that declares them."""
    help: str
    default_verb: str = ""
    """The command that runs if no verb follows."""
    details: str = ""
    """The end of its help: examples, and the commands with which it is easily confused."""


def _subject_of(manifest: Manifest) -> Subject:
    return Subject(f"{manifest.package}.commands", manifest.help)


_PACKAGED: Final = {manifest.word: _subject_of(manifest) for manifest in BUILT_IN}
_RARE_PACKAGES: Final = ("application", "replica")
DATABASES: Final = tuple(manifest.word for manifest in BUILT_IN if manifest.database_type)
"""The subjects of the database engines."""

EVERY_DAY: Final = "Every day"
MORE: Final = "More"
"""The section that only ``cluster --help --all`` shows."""

SECTIONS: Final = {
    EVERY_DAY: {
        "status": Subject("diagnosis.status", "Show the health of the cluster or of one group."),
        "events": Subject("diagnosis.events", "Show the event history (audit trail).", details=details.EVENTS),
        "explain": Subject("diagnosis.insight", "Explain an object's current or past state."),
        "deploy": Subject(
            "rollouts.deployment",
            "Roll out a YAML file or a property; show the history; roll back.",
            "apply",
            details.DEPLOY,
        ),
        "group": Subject("services.group", "Create, start, stop, move and configure groups.", details=details.GROUP),
        "resource": Subject(
            "services.resource", "Create, start, stop and configure resources.", details=details.RESOURCE
        ),
        "node": Subject("nodes.node", "Add, drain, stop, fence and remove nodes.", details=details.NODE),
    },
    "Set up": {
        "create": Subject("nodes.setup", "Create a cluster."),
        "join": Subject("nodes.setup", "Make this machine a node of a cluster."),
        "template": Subject("services.types", "Show the templates, each of which creates a whole service."),
        "config": Subject(
            "administration.configuration",
            "Configure the cluster; export, apply, undo and back up.",
            details=details.CONFIG,
        ),
        "quorum": Subject("nodes.quorum", "Show and change how the cluster decides which nodes may run."),
        "fence": Subject("nodes.fence", "Create and test fence devices (STONITH).", details=details.FENCING),
        "network": Subject("nodes.network", "Show and configure the networks between the nodes."),
        "notification": Subject(
            "administration.notification", "Configure and test alerts by mail, web hook or program."
        ),
        "console": Subject("administration.access", "Print a sign-in link for the web console."),
    },
    "Services": {
        **{word: subject for word, subject in _PACKAGED.items() if word not in _RARE_PACKAGES},
        "nlb": Subject("services.nlb", "Balance the clients of one address over several nodes.", details=details.NLB),
    },
    "Maintain": {
        "validate": Subject("diagnosis.validate", "Check for faults and weaknesses, without disruption."),
        "simulate": Subject("diagnosis.insight", "Show what the cluster would do after an event."),
        "maintenance": Subject(
            "services.maintenance",
            "Turn automatic restarts and failovers off for a while.",
            details=details.MAINTENANCE,
        ),
        "patch": Subject("rollouts.patching", "Update and reboot the nodes, one at a time.", "run", details.UPDATES),
        "upgrade": Subject("nodes.cluster", "Follow and finish a rolling upgrade.", details=details.UPDATES),
        "operation": Subject(
            "administration.operation", "Follow and cancel restores, upgrades and other long operations."
        ),
        "start": Subject("nodes.whole_cluster", "Start all nodes."),
        "stop": Subject("nodes.whole_cluster", "Stop all groups, then all nodes."),
    },
    MORE: {
        "log": Subject("diagnosis.logs", "Read and collect the service logs of all nodes.", details=details.LOG),
        "monitor": Subject("diagnosis.insight", "Watch groups and events live."),
        "diagnose": Subject("diagnosis.validate", "Search the history and the logs for known failure patterns."),
        "availability": Subject("diagnosis.availability", "Show uptime and outages."),
        "outcome": Subject("nodes.cluster", "Show the outcome of a change whose answer was lost."),
        "lookup": Subject("diagnosis.lookup", "Show the meaning of a code, an event or an exit code."),
        "self-fence": Subject(
            "nodes.self_fence", "Let nodes reset themselves by watchdog or sysrq.", details=details.FENCING
        ),
        "interface": Subject("nodes.network", "Show and configure the network interfaces of the nodes."),
        "type": Subject("services.types", "Show, register and test resource types."),
        "rename": Subject("nodes.cluster", "Rename the cluster."),
        **{word: subject for word, subject in _PACKAGED.items() if word in _RARE_PACKAGES},
        "rebalance": Subject("services.maintenance", "Move running groups to better nodes."),
        "version": Subject("nodes.cluster", "Show the version and the functional level."),
        "validate-timing": Subject("diagnosis.insight", "Measure heartbeat delays, and recommend a timing profile."),
        "stress": Subject("diagnosis.stress", "Fail, restart and move groups, and report the recovery times."),
        "address": Subject("nodes.address", "Give the cluster an address and a name that survive a failover."),
        "certificate": Subject("administration.access", "Issue and revoke certificates for remote administration."),
        "session": Subject("administration.access", "List and end the sessions of the web console."),
        "api": Subject("administration.http_api", "Turn the HTTP API on and off."),
        "token": Subject("administration.http_api", "Create and revoke the tokens of the HTTP API."),
        "clusters": Subject("nodes.cluster", "List the clusters that this account can reach."),
    },
}
"""The subjects in the order of the help."""

SUBJECTS: Final = {word: subject for section in SECTIONS.values() for word, subject in section.items()}

OTHER_VERBS: Final = {"rebuild": "reinit", "client": "psql"}
"""A second name of these verbs, in both syntaxes."""

_WITH_OWN_GRAMMAR: Final = ("mirror", "file-server")
"""The packages whose cluster.exe form was released before it could be derived."""
_PACKAGES: Final = tuple(manifest.word for manifest in BUILT_IN if manifest.word not in _WITH_OWN_GRAMMAR)
DERIVED: Final = ("deploy", *_PACKAGES, "operation", "api", "token", "patch", "self-fence", "address")
"""The subjects of this release whose cluster.exe form is derived from their declarations."""


def installed_subjects() -> dict[str, Subject]:
    """Return the subjects of installed packages. This searches the file system, but imports none of them."""
    from clussvc.admin.packages import discovery

    offered = (one for one in PACKAGES.installed() if one.problem or discovery.has_part(one, "commands"))
    return {manifest.word: _subject_of(manifest) for manifest in offered if manifest.word not in SUBJECTS}


def find_subject(word: str) -> Subject | None:
    """Return the subject with that word, of this release or of an installed package."""
    if word in SUBJECTS or not word[:1].islower():
        return SUBJECTS.get(word)
    return installed_subjects().get(word)


def is_derived(word: str) -> bool:
    """Return whether the word is a subject whose cluster.exe form is derived."""
    return word in DERIVED or (word not in SUBJECTS and find_subject(word) is not None)


if TYPE_CHECKING:
    from cluster_cli.commands import common as common
    from cluster_cli.commands import properties as properties
    from cluster_cli.commands.administration import access as access
    from cluster_cli.commands.administration import backups as backups
    from cluster_cli.commands.administration import configuration as configuration
    from cluster_cli.commands.administration import importing as importing
    from cluster_cli.commands.administration import operation as operation
    from cluster_cli.commands.diagnosis import availability as availability
    from cluster_cli.commands.diagnosis import events as events
    from cluster_cli.commands.diagnosis import insight as insight
    from cluster_cli.commands.diagnosis import logs as logs
    from cluster_cli.commands.diagnosis import stress as stress
    from cluster_cli.commands.diagnosis import validate as validate
    from cluster_cli.commands.nodes import cluster as cluster
    from cluster_cli.commands.nodes import fence as fence
    from cluster_cli.commands.nodes import network as network
    from cluster_cli.commands.nodes import node as node
    from cluster_cli.commands.nodes import quorum as quorum
    from cluster_cli.commands.nodes import setup as setup
    from cluster_cli.commands.nodes import whole_cluster as whole_cluster
    from cluster_cli.commands.services import group as group
    from cluster_cli.commands.services import group_creation as group_creation
    from cluster_cli.commands.services import maintenance as maintenance
    from cluster_cli.commands.services import resource as resource
    from cluster_cli.commands.services import restart as restart
    from cluster_cli.commands.services import types as types
else:
    _PATHS = (
        *(subject.module for subject in SUBJECTS.values()),
        "common",
        "properties",
        "administration.backups",
        "administration.importing",
        "services.group_creation",
        "services.restart",
    )

    def __getattr__(name: str) -> object:
        """Import a module by its last name, so that the cluster.exe grammar can refer to ``commands.group``."""
        path = next((path for path in _PATHS if path.rpartition(".")[2] == name), None)
        if path is None:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return importlib.import_module(f"{__name__}.{path}")
