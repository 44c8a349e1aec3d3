"""Validation of the private properties of clusters, nodes and networks that the product itself reads.

These objects accept any private property, so a mistyped name or value would be stored and silently ignored. The checks
run before a change is proposed and during validation. They never run in ``apply``, so stored values stay readable.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.patching import settings as patching
from clussvc.model.properties.common import find_property
from clussvc.model.properties.constants import PING_TARGETS
from clussvc.model.properties.reading import kind_of
from clussvc.model.service_log.tracing import COMPONENTS, LOG_LEVELS
from clussvc.model.user_input import channel_settings, notification
from clussvc.model.user_input.spelling import closest_name

PropertyOwner = Config | Node | Group | Network | Resource


@dataclass(frozen=True, slots=True, kw_only=True)
class SettingProblem:
    """A problem with one property. If ``certain``, it refuses the change and fails validation; otherwise it is a
    warning.
    """

    name: str
    reason: str
    certain: bool = True


class Setting(NamedTuple):
    """A private property that the product reads."""

    check: Callable[[str], object]
    """Raises ValueError for a bad value."""
    doc: str


def _number(minimum: int, maximum: int) -> Callable[[str], None]:
    def check(text: str) -> None:
        if not (text.isascii() and text.isdecimal() and len(text) < 10 and minimum <= int(text) <= maximum):
            raise ValueError(f"{text[:60]!r} is not a number from {minimum} to {maximum}")

    return check


def _one_of(*choices: str) -> Callable[[str], None]:
    def check(text: str) -> None:
        if text not in choices:
            raise ValueError(f"{text[:60]!r} is not one of {', '.join(choices)}")

    return check


def _absolute(text: str) -> None:
    if not text.startswith("/"):
        raise ValueError("it must be the absolute path of a file")


def _web_hook(text: str) -> None:
    if not text.startswith("/"):
        notification.check_web_hook_url(text)


def _program(text: str) -> None:
    if reason := command_line_problem(text):
        raise ValueError(reason)


def _system_logs(text: str) -> None:
    for token in notification.event_patterns(text):
        _one_of("journald", "syslog", "none")(token)


def _traces(text: str) -> None:
    for token in text.split(","):
        _one_of(*COMPONENTS, "off")(token)


def _patch_setting(name: str) -> Setting:
    default = f" If unset: {patching.DEFAULTS[name]}." if patching.DEFAULTS[name] else ""
    return Setting(patching.PARSERS[name], patching.DOCS[name] + default)


SETTINGS: Final[Mapping[str, Mapping[str, Setting]]] = {
    "cluster": {
        "AllowCheckTimeouts": Setting(
            _one_of("0", "1"), "1: a change of a resource whose check times out is accepted with a note."
        ),
        "ClusterLogLevel": Setting(
            _one_of(*LOG_LEVELS),
            "The level of the service log: errors (1), warnings (2), normal (3) or everything (4, 5).",
        ),
        "ClusterLogSize": Setting(_number(1, 1_024), "MiB in each of a node's two service log files; 8 if unset."),
        "ClusterLogTrace": Setting(_traces, "The components of the service that are traced in its log, or off."),
        "ConsoleCertificate": Setting(
            _absolute, "The path, on each node, of a TLS certificate with its key for the web console."
        ),
        "ConsolePasswords": Setting(
            _one_of("0", "1"), "1: local accounts can sign in to the console with a password (PAM)."
        ),
        "ConsolePort": Setting(
            _number(0, 65_535), "The port on which every node always serves the console; unset: on demand; 0: never."
        ),
        "EventLog": Setting(
            _system_logs,
            "The system logs that receive all events: journald, syslog or none. If unset: journald under systemd.",
        ),
        "HttpApi": Setting(_one_of("0", "1"), "1: every node serves the HTTP API on the console's port."),
        "MetricsPort": Setting(
            _number(0, 65_535), "The HTTP port on which every node serves metrics and health checks; unset or 0: none."
        ),
        "NotifyCaFile": Setting(
            _absolute,
            "A PEM file, on every node, with further certificate authorities for the mail relay and the webhook.",
        ),
        "NotifyEvents": Setting(
            notification.check_event_patterns,
            "The events that cause notifications, by severity, name pattern or number. If unset: "
            "warning,error,group.moved,node.up.",
        ),
        "NotifyMail": Setting(notification.mail_recipients, "The addresses that receive notifications by email."),
        "NotifyMailFrom": Setting(
            channel_settings.mail_sender, "The sender of mail. If unset: clussvc@ and the node's host name."
        ),
        "NotifyMailPassword": Setting(channel_settings.check_credential, "The password at the mail relay, a secret."),
        "NotifyMailSecurity": Setting(
            channel_settings.check_mail_security,
            "starttls, tls or none. If unset: tls on port 465, otherwise starttls with NotifyMailUser and none "
            "without.",
        ),
        "NotifyMailServer": Setting(
            notification.mail_relay, "The mail relay, as HOST or HOST:PORT. If unset: localhost."
        ),
        "NotifyMailUser": Setting(channel_settings.check_credential, "The account at the mail relay."),
        "NotifyProgram": Setting(
            _program, "A command that receives notifications as JSON on standard input. No shell is run."
        ),
        "NotifyWebhook": Setting(
            _web_hook,
            "The secret URL that receives notifications as JSON, or the path of a file that holds it on every node.",
        ),
        "NotifyWebhookHeaders": Setting(
            str, "A secret list of further HTTP headers for the webhook, each NAME: VALUE."
        ),
        **{name: _patch_setting(name) for name in patching.PARSERS},
    },
    "node": {"Site": Setting(str, "The site of a node whose common property Site is empty.")},
    "network": {PING_TARGETS: Setting(str, "Addresses of which at least one must respond on the network.")},
}
"""The settings of each kind of object. Webhook headers are checked one by one, and ping targets by ``apply``."""

FLAG_SETTINGS: Final = ("allowchecktimeouts", "consolepasswords", "httpapi")
"""The settings of the cluster that are flags, in lower case."""

_PREFIXES: Final = ("notify", "clusterlog", "console", "metrics", "patch")
_PORTS: Final = ("ConsolePort", "MetricsPort")
_HTTP_API: Final = ("HttpApi", "ConsolePort")
_LOGIN: Final = ("NotifyMailSecurity", "NotifyMailUser", "NotifyMailPassword")
_SHELL_WORDS: Final = frozenset({"|", "||", "&", "&&", ";", "<", ">", ">>", "2>", "2>>", "&>", "2>&1"})


def command_line_problem(line: str) -> str:
    """Return why a command line will not work as intended without a shell, or an empty string."""
    try:
        argv = shlex.split(line)
    except ValueError as error:
        return f"it cannot be split into words: {str(error).lower()}"
    if not argv:
        return "it names no program"
    remedy = "no shell is run, so write sh -c '...' or quote it"
    if argv[0].partition("=")[0].isidentifier() and "=" in argv[0]:
        return "it starts with a variable, but no shell is run; put env in front of it"
    found = next(
        (token for token in _unquoted_words(line) if token in _SHELL_WORDS or token.startswith((">/", "2>/"))), ""
    )
    return f"{found.partition('/')[0]!r} would be passed to the program as an argument; {remedy}" if found else ""


def _unquoted_words(line: str) -> Iterator[str]:
    """The words of a valid command line that contain no quotation mark or backslash."""
    token, quote, escaped = "", "", False
    for char in f"{line} ":
        if char.isspace() and not quote and not escaped:
            if token and not {*token} & {*"'\"\\"}:
                yield token
            token = ""
            continue
        token += char
        if not escaped and char in "'\"" and quote in ("", char):
            quote = "" if quote else char
        escaped = char == "\\" and not escaped and quote != "'"


def setting_problems(config: Config, owner: PropertyOwner, names: Iterable[str]) -> Iterator[SettingProblem]:
    """Yield the problems with these private properties of an object."""
    kind = kind_of(owner)
    known = {name.casefold(): (name, setting.check) for name, setting in SETTINGS.get(kind, {}).items()}
    values = {name.casefold(): value for name, value in owner.private.items()}
    for name in names:
        value = values.get(name.casefold())
        if value is None:
            continue
        if name.casefold() not in known:
            yield from _name_problems(kind, name)
            continue
        spelled, check = known[name.casefold()]
        text = ",".join(value) if isinstance(value, tuple) else str(value).strip()
        try:
            doubtful = check(text) if text else None
            if spelled == channel_settings.HEADERS:
                channel_settings.web_hook_headers(value)
        except ValueError as error:
            yield SettingProblem(name=spelled, reason=str(error))
            continue
        if spelled == "NotifyEvents" and isinstance(doubtful, list) and doubtful:
            yield SettingProblem(
                name=spelled, reason=f"{', '.join(doubtful)} matches none of the usual events", certain=False
            )
        if spelled in _HTTP_API and tuple(map(config.setting, _HTTP_API)) == ("1", "0"):
            reason = "the HTTP API uses the console's port, so HttpApi=1 and ConsolePort=0 exclude each other"
            yield SettingProblem(name=spelled, reason=reason)
        if spelled in _LOGIN:
            yield from _login_problems(config, spelled)
        if spelled in _PORTS and text.strip("0") and (user := _user_of_port(config, spelled, int(text))):
            yield SettingProblem(name=spelled, reason=f"port {text} is used by {user}; choose another one")


def _login_problems(config: Config, name: str) -> Iterator[SettingProblem]:
    """Check the mail login as a whole. Half a login is only a warning, because it may be set in two commands."""
    security, user, password = map(config.setting, _LOGIN)
    if user and security.casefold() == "none" and name != "NotifyMailPassword":
        yield SettingProblem(name=name, reason=channel_settings.UNENCRYPTED_LOGIN)
    elif name == "NotifyMailUser" and user and not password:
        reason = (
            "no mail is sent until its password is set too: cluster notification set"
            " --secret-file NotifyMailPassword=FILE"
        )
        yield SettingProblem(name=name, reason=reason, certain=False)
    elif name == "NotifyMailPassword" and password and not user:
        yield SettingProblem(name=name, reason="no mail is sent until NotifyMailUser is set too", certain=False)


def _user_of_port(config: Config, name: str, port: int) -> str:
    if any(port in (node.port, node.admin_port) for node in config.nodes.values()):
        return "the cluster service itself"
    return next((other for other in _PORTS if other != name and config.setting(other) == str(port)), "")


def _name_problems(kind: str, name: str) -> Iterator[SettingProblem]:
    """Yield the problems with a name that the product does not read on this kind of object."""
    common = find_property(kind, name)
    elsewhere = [other for other, names in SETTINGS.items() if name.casefold() in map(str.casefold, names)]
    if common is not None and not common.read_only:
        reason = f"it has no effect as a private property; set the common property {common.name}"
        yield SettingProblem(name=name, reason=reason, certain=kind != "resource" and common.name != "Description")
    elif kind == "resource":
        return
    elif suggestion := closest_name(name, SETTINGS.get(kind, ())):
        reason = f"there is no such setting; use {suggestion}. A property of your own needs a less similar name"
        yield SettingProblem(
            name=name, reason=reason, certain=name.rstrip("0123456789").casefold() != suggestion.casefold()
        )
    elif elsewhere:
        reason = f"it has no effect on a {kind}; it is a setting of the {elsewhere[0]}"
        yield SettingProblem(name=name, reason=reason, certain=elsewhere[0] != "node")
    elif kind == "cluster" and (prefix := next((each for each in _PREFIXES if name.casefold().startswith(each)), "")):
        similar = ", ".join(each for each in SETTINGS[kind] if each.casefold().startswith(prefix))
        yield SettingProblem(name=name, reason=f"the cluster does not read it; it reads {similar}", certain=False)
