"""Validation of the private properties of clusters, nodes and networks that the product itself reads.

These objects accept any private property, so a mistyped name or value would be stored and silently ignored. The checks
run before a change is proposed and during validation. They never run in ``apply``, so stored values stay readable.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Final

from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.patching import settings as patching
from clussvc.model.properties.common import find_property
from clussvc.model.properties.constants import PING_TARGETS
from clussvc.model.properties.listeners import listeners_of
from clussvc.model.properties.reading import kind_of
from clussvc.model.properties.settings import SETTINGS, Setting, Syntax, find_setting
from clussvc.model.service_log.tracing import COMPONENTS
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


def _in_range(text: str, minimum: int, maximum: int) -> None:
    if not (text.isascii() and text.isdecimal() and len(text) < 10 and minimum <= int(text) <= maximum):
        raise ValueError(f"{text[:60]!r} is not a number from {minimum} to {maximum}")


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
    for token in notification.event_patterns(text):
        _one_of(*COMPONENTS, "off")(token)


_CHECKS: Final[Mapping[Syntax, Callable[[str], object]]] = {
    "text": str,
    "list": str,
    "flag": _one_of("0", "1"),
    "path": _absolute,
    "program": _program,
    "traces": _traces,
    "system-logs": _system_logs,
    "events": notification.check_event_patterns,
    "recipients": notification.check_mail_recipients,
    "sender": channel_settings.mail_sender,
    "relay": notification.mail_relay,
    "mail-security": channel_settings.check_mail_security,
    "user": channel_settings.check_credential,
    "password": channel_settings.check_credential,
    "webhook": _web_hook,
    "headers": str,
    **patching.PARSERS,
}
"""The check of each syntax. Webhook headers are checked one by one, and the syntax of ping targets by ``apply``."""


def check_value(setting: Setting, text: str) -> object:
    """Raise ValueError for a bad value of a setting. Otherwise return what the check of its syntax returns."""
    if setting.syntax == "number":
        _in_range(text, setting.minimum, setting.maximum)
        return None
    if setting.syntax == "choice":
        return _one_of(*(str(value) for value, _ in setting.choices))(text)
    return _CHECKS[setting.syntax](text)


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
    values = {name.casefold(): value for name, value in owner.private.items()}
    for name in names:
        value = values.get(name.casefold())
        if value is None:
            continue
        setting = find_setting(kind, name)
        if setting is None:
            yield from _name_problems(kind, name)
            continue
        spelled = setting.name
        text = ",".join(value) if isinstance(value, tuple) else str(value).strip()
        try:
            doubtful = check_value(setting, text) if text else None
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
        if spelled in _PORTS and text.strip("0"):
            yield from _port_problems(config, spelled, int(text))
        if isinstance(owner, Network) and spelled == PING_TARGETS:
            yield from _ping_target_problems(config, text.split(","))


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


def _port_problems(config: Config, name: str, port: int) -> Iterator[SettingProblem]:
    users = [other.port_setting for other in listeners_of(config) if other.port_setting != name and other.port == port]
    if any(port in (node.port, node.admin_port) for node in config.nodes.values()):
        users = ["the cluster service itself"]
    if users:
        yield SettingProblem(name=name, reason=f"port {port} is used by {users[0]}; choose another one")


def _ping_target_problems(config: Config, targets: Iterable[str]) -> Iterator[SettingProblem]:
    """Find targets that a node reaches without its network, so that it would never notice a failure."""
    owners = {_address_or_none(address): node.name for node in config.nodes.values() for address in node.addresses}
    remedy = "give an address outside the cluster, such as that of a router"
    for address in filter(None, map(_address_or_none, targets)):
        if address in owners:
            reason = f"{address} is the address of {owners[address]}, which always reaches itself; {remedy}"
            yield SettingProblem(name=PING_TARGETS, reason=reason)
        elif address.is_loopback or address.is_unspecified:
            yield SettingProblem(name=PING_TARGETS, reason=f"{address} stands for the node itself; {remedy}")


def _address_or_none(text: str) -> IPv4Address | IPv6Address | None:
    try:
        return ip_address(text.strip())
    except ValueError:
        return None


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
