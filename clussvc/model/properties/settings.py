"""The declarations of settings: the private properties of the cluster, nodes and networks that the product reads.

:mod:`clussvc.model.user_input.known_settings` checks their values. The product reads no private property of a group,
and those of a resource are declared by its type.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, Literal, NamedTuple

from clussvc.model.properties.constants import PING_TARGETS, REBOOT_POLICIES
from clussvc.model.service_log.tracing import COMPONENTS, LOG_LEVELS
from clussvc.model.user_input.units import PLAIN, Quantity

Syntax = Literal[
    "text", "list", "flag", "number", "choice", "path", "program", "traces", "system-logs", "events", "recipients",
    "sender", "relay", "mail-security", "user", "password", "webhook", "headers", "shell-command", "reboot-policy",
    "timeout", "schedule", "time-zone",
]  # fmt: skip
"""What a value looks like. It selects the check of the value and the control in the console."""


class Setting(NamedTuple):
    """The declaration of a setting."""

    name: str
    syntax: Syntax
    doc: str
    """The description in the reference and in the schema of configuration files."""
    label: str = ""
    """Its caption in the console, if the name is not clear enough."""
    form_help: str | None = None
    """The description in the console, if it differs from ``doc``."""
    default: int | str | None = None
    """What applies while it is not set."""
    is_automatic: bool = False
    """While it is not set, the product chooses what applies, as ``doc`` describes."""
    minimum: int = 0
    maximum: int = 0
    """The range of the syntax ``number``."""
    choices: tuple[tuple[int | str, str], ...] = ()
    """The values that the console offers, with their labels. The syntax ``choice`` allows no others."""
    quantity: Quantity = PLAIN
    attribute: str = ""
    """For a setting of patching, its argument of ``cluster patch``. For a run, also its field in ``PatchSettings``."""

    @property
    def option(self) -> str:
        """The option of ``cluster patch`` that sets it, without the dashes in front."""
        return self.attribute.removesuffix("_s").replace("_", "-")


_PORT_MAX: Final = 65_535
_LOG_LEVELS: Final = {int(number): name for number, name in LOG_LEVELS.items()} | {5: "debug (5)"}

SECTIONS: Final[Mapping[str, tuple[Setting, ...]]] = {
    "Notifications": (
        Setting(
            name="NotifyAlerts",
            syntax="choice",
            choices=(
                ("auto", "on, unless NotifyEvents is set"),
                ("on", "on"),
                ("no-all-clear", "without all-clears"),
                ("off", "off"),
            ),
            default="auto",
            doc="Whether incidents are sent as alerts: on, no-all-clear, off, or by default auto, which is on unless "
            "NotifyEvents is set.",
            form_help="One message when an incident begins, and an all-clear when it ends.",
        ),
        Setting(
            name="NotifyEvents",
            syntax="events",
            doc="Events that are sent as they occur, by severity, name pattern or number. They replace alerts, unless "
            "NotifyAlerts is on.",
            form_help="Single events to send, by severity, name or number.",
        ),
        Setting(
            name="NotifyMail",
            syntax="recipients",
            doc="The addresses that receive notifications by email.",
            form_help="Email addresses, separated by commas.",
        ),
        Setting(
            name="NotifyWebhook",
            syntax="webhook",
            doc="The secret URL that receives notifications as JSON, or the path of a file that holds it on every"
            " node.",
            form_help="A URL that receives notifications as JSON, or the path of a file with it on each node.",
        ),
        Setting(
            name="NotifyWebhookHeaders",
            syntax="headers",
            doc="A secret list of further HTTP headers for the webhook, each NAME: VALUE.",
            form_help="Secret headers, such as Authorization.",
        ),
        Setting(
            name="NotifyProgram",
            syntax="program",
            doc="A command that receives notifications as JSON on standard input. No shell is run.",
            form_help="A command that receives notifications as JSON on standard input.",
        ),
        Setting(
            name="NotifyCaFile",
            syntax="path",
            doc="A PEM file, on every node, with further certificate authorities for the mail relay and the webhook.",
            form_help="A PEM file on each node with more certificate authorities that mail and webhook trust.",
        ),
    ),
    "Mail server": (
        Setting(
            name="NotifyMailServer",
            syntax="relay",
            default="localhost",
            doc="The mail relay, as HOST or HOST:PORT. If unset: localhost.",
            form_help="The mail relay, as HOST or HOST:PORT.",
        ),
        Setting(
            name="NotifyMailSecurity",
            is_automatic=True,
            syntax="mail-security",
            choices=(("", "not set"), ("starttls", "STARTTLS"), ("tls", "TLS"), ("none", "none")),
            doc="starttls, tls or none. If unset: tls on port 465, otherwise starttls with NotifyMailUser and none "
            "without.",
            form_help="If it is not set: TLS on port 465, STARTTLS with a login, and otherwise none.",
        ),
        Setting(
            name="NotifyMailUser",
            syntax="user",
            doc="The account at the mail relay.",
            form_help="The user name at the relay.",
        ),
        Setting(
            name="NotifyMailPassword",
            syntax="password",
            doc="The password at the mail relay, a secret.",
            form_help="The password at the relay.",
        ),
        Setting(
            name="NotifyMailFrom",
            is_automatic=True,
            syntax="sender",
            doc="The sender of mail. If unset: clussvc@ and the node's host name.",
            form_help="The sender. The default is clussvc@ and the node's host name.",
        ),
    ),
    "Console and metrics": (
        Setting(
            name="ConsolePort",
            is_automatic=True,
            syntax="number",
            maximum=_PORT_MAX,
            doc="The port on which every node always serves the console; unset: on demand; 0: never.",
            form_help="Every node always serves the console on this port. Empty: only on demand. 0: never.",
        ),
        Setting(
            name="ConsoleCertificate",
            syntax="path",
            doc="The path, on each node, of a TLS certificate with its key for the web console.",
            form_help="The path, on each node, of a file with a TLS certificate and its key.",
        ),
        Setting(
            name="ConsolePasswords",
            syntax="flag",
            default=0,
            doc="1: local accounts can sign in to the console with a password (PAM).",
            form_help="Local accounts can sign in with their password (PAM).",
        ),
        Setting(
            name="HttpApi",
            syntax="flag",
            default=0,
            doc="1: every node serves the HTTP API on the console's port.",
            form_help="Every node serves the HTTP API on the console's port.",
        ),
        Setting(
            name="MetricsPort",
            syntax="number",
            maximum=_PORT_MAX,
            doc="The HTTP port on which every node serves metrics and health checks; unset or 0: none.",
            form_help="The port of Prometheus metrics and health checks, without authentication.",
        ),
    ),
    "Changes": (
        Setting(
            name="AllowCheckTimeouts",
            syntax="flag",
            default=0,
            doc="1: a change of a resource whose check times out is accepted with a note.",
            form_help="Accept a change of a resource even if its check times out.",
        ),
        Setting(
            name="MoveLimit",
            is_automatic=True,
            syntax="number",
            maximum=1_000,
            doc="How many groups a drain, resume, node stop, rebalance, failback or patch run moves at a time; 0: all. "
            "If unset: 1, not counting slow moves.",
            form_help="How many groups planned work moves at a time. Empty: 1, not counting slow moves. 0: all.",
        ),
    ),
    "Logging": (
        Setting(
            name="ClusterLogLevel",
            syntax="choice",
            choices=tuple(_LOG_LEVELS.items()),
            default=3,
            quantity=Quantity(words=tuple((name, number) for number, name in _LOG_LEVELS.items() if number < 5)),
            doc="The level of the service log: critical (0), error (1), warning (2), info (3) or debug (4, 5).",
            form_help="The lowest level that the service log records.",
        ),
        Setting(
            name="ClusterLogSize",
            syntax="number",
            minimum=1,
            maximum=1_024,
            default=8,
            quantity=Quantity("MiB"),
            doc="MiB in each of a node's two service log files; 8 if unset.",
            form_help="The size of the service log on each node.",
        ),
        Setting(
            name="ClusterLogTrace",
            syntax="traces",
            doc="The components of the service that are traced in its log, or off.",
            form_help=f"Components to trace, separated by commas: {', '.join(COMPONENTS)}.",
        ),
        Setting(
            name="EventLog",
            is_automatic=True,
            syntax="system-logs",
            doc="The system logs that receive all events: journald, syslog or none. If unset: journald under systemd.",
            form_help="The system logs that receive all events: journald, syslog, both with a comma, or none.",
        ),
    ),
}
"""The settings of the cluster, except those of patching, as the console's page Settings arranges them."""


def _patch_timeout(name: str, attribute: str, default: str, *, label: str, doc: str) -> Setting:
    return Setting(
        name=name,
        syntax="timeout",
        attribute=attribute,
        default=default,
        label=label,
        doc=f"{doc} If unset: {default}.",
        form_help="",
    )


PATCH_RUN: Final = (
    Setting(
        name="PatchCommand",
        is_automatic=True,
        syntax="shell-command",
        attribute="command",
        label="Update command",
        doc="The shell command that updates a node. If unset: apt, dnf or zypper.",
        form_help="A shell command that runs as root. If it is empty, apt, dnf or zypper runs.",
    ),
    Setting(
        name="PatchBefore",
        syntax="shell-command",
        attribute="before",
        label="Pre-update hook",
        doc="The shell command that runs on a node before its update. A failure stops the run.",
        form_help="Runs on each drained node before its update.",
    ),
    Setting(
        name="PatchAfter",
        syntax="shell-command",
        attribute="after",
        label="Post-update hook",
        doc="The shell command that runs on a node after its update. A failure stops the run.",
        form_help="Runs on each node before it is resumed.",
    ),
    Setting(
        name="PatchReboot",
        syntax="reboot-policy",
        attribute="reboot",
        choices=tuple((policy, policy) for policy in REBOOT_POLICIES),
        default="if-needed",
        label="Reboot",
        doc="When a patched node reboots: if-needed, always or never. If unset: if-needed.",
        form_help="",
    ),
    _patch_timeout(
        "PatchUpdateTimeout",
        "update_timeout_s",
        "1h",
        label="Limit of an update or a hook",
        doc="The time limit for the download, for the update and for each hook.",
    ),
    _patch_timeout(
        "PatchLockTimeout",
        "lock_timeout_s",
        "5min",
        label="Limit for a locked package manager",
        doc="How long to wait for a package manager that is locked.",
    ),
    _patch_timeout(
        "PatchRebootTimeout",
        "reboot_timeout_s",
        "30min",
        label="Limit of a reboot",
        doc="How long to wait for a node to return.",
    ),
    _patch_timeout(
        "PatchHealthTimeout",
        "health_timeout_s",
        "30min",
        label="Limit of a drain, and for replicas to catch up",
        doc="The time limit for a drain, for instances to start, and for replicas to catch up.",
    ),
)
"""The settings of the cluster that a single patch run may override."""

PATCH_SCHEDULE: Final = (
    Setting(
        name="PatchSchedule",
        syntax="schedule",
        attribute="window",
        label="Window",
        doc="The window in which the cluster patches itself. If unset: never.",
        form_help="Such as Sun 02:00-05:00, second Tue 22:00-04:00 or 2027-01-16 02:00-05:00. Empty: none.",
    ),
    Setting(
        name="PatchTimeZone",
        syntax="time-zone",
        attribute="time_zone",
        default="UTC",
        label="Time zone",
        doc="The time zone of PatchSchedule. If unset: UTC.",
        form_help="Such as Europe/Berlin.",
    ),
)

_NODE: Final = (
    Setting(
        name="Site",
        syntax="text",
        doc="The site of a node whose common property Site is empty.",
        form_help="Applies if the common property Site is empty.",
    ),
)

_NETWORK: Final = (
    Setting(
        name=PING_TARGETS,
        syntax="list",
        doc="Addresses of which at least one must respond on the network.",
        form_help="Addresses outside the cluster, such as a router, with which a node checks its own interface.",
    ),
)


def _by_name(*settings: Setting) -> dict[str, Setting]:
    return {setting.name: setting for setting in settings}


_OF_SECTIONS: Final = sorted(setting for section in SECTIONS.values() for setting in section)

SETTINGS: Final[Mapping[str, Mapping[str, Setting]]] = {
    "cluster": _by_name(*_OF_SECTIONS, *PATCH_RUN, *PATCH_SCHEDULE),
    "node": _by_name(*_NODE),
    "network": _by_name(*_NETWORK),
}
"""The settings of each kind of object by their names, in the order of the reference."""


def find_setting(kind: str, name: str) -> Setting | None:
    """Find a setting by name (case-insensitive). Returns None if that kind of object has no such setting."""
    wanted = name.casefold()
    return next((setting for setting in SETTINGS.get(kind, {}).values() if setting.name.casefold() == wanted), None)
