"""The private properties of clusters, nodes and networks that the product reads, and mistakes in them.

These objects may have any private property, so a mistyped name or value would be stored and silently do nothing. The
checks run before a change is proposed and in validation, never in ``apply``: what is stored already stays readable.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from clussvc.model import notification
from clussvc.model.config import PING_TARGETS, Config, Group, Network, Node, Resource
from clussvc.model.properties import find_property, kind_of
from clussvc.model.spelling import meant_name
from clussvc.model.tracing import COMPONENTS, LOG_LEVELS

Owner = Config | Node | Group | Network | Resource


@dataclass(frozen=True, slots=True, kw_only=True)
class Mistake:
    """Something wrong with one property. A certain one refuses a change and fails validation; others only warn."""

    name: str
    why: str
    certain: bool = True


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
    if why := command_line_mistake(text):
        raise ValueError(why)


def _system_logs(text: str) -> None:
    for word in notification.event_patterns(text):
        _one_of("journald", "syslog", "none")(word)


def _traces(text: str) -> None:
    for word in text.split(","):
        _one_of(*COMPONENTS, "off")(word)


SETTINGS: Final[Mapping[str, Mapping[str, Callable[[str], object]]]] = {
    "cluster": {
        "ClusterLogLevel": _one_of(*LOG_LEVELS),
        "ClusterLogSize": _number(1, 1_024),
        "ClusterLogTrace": _traces,
        "ConsoleCertificate": _absolute,
        "ConsolePasswords": _one_of("0", "1"),
        "ConsolePort": _number(0, 65_535),
        "EventLog": _system_logs,
        "MetricsPort": _number(0, 65_535),
        "NotifyEvents": notification.check_event_patterns,
        "NotifyMail": notification.mail_recipients,
        "NotifyMailServer": notification.mail_relay,
        "NotifyProgram": _program,
        "NotifyWebhook": _web_hook,
    },
    "node": {"Site": str},
    "network": {PING_TARGETS: str},  # Its addresses are checked by ``apply``.
}
"""By kind of object, each setting with a function that raises ValueError for a bad value."""

_PREFIXES: Final = ("notify", "clusterlog", "console", "metrics")
_PORTS: Final = ("ConsolePort", "MetricsPort")
_SHELL_WORDS: Final = frozenset({"|", "||", "&", "&&", ";", "<", ">", ">>", "2>", "2>>", "&>", "2>&1"})


def command_line_mistake(line: str) -> str:
    """Why a command line, which is run without a shell, does not do what it seems to. Empty if nothing is wrong."""
    try:
        words = shlex.split(line)
    except ValueError as error:
        return f"it cannot be split into words: {str(error).lower()}"
    if not words:
        return "it names no program"
    remedy = "no shell is run, so write sh -c '...' or quote it"
    if words[0].partition("=")[0].isidentifier() and "=" in words[0]:
        return "it starts with a variable, but no shell is run; put env in front of it"
    found = next((word for word in _unquoted_words(line) if word in _SHELL_WORDS or word.startswith((">/", "2>/"))), "")
    return f"{found.partition('/')[0]!r} would be passed to the program as an argument; {remedy}" if found else ""


def _unquoted_words(line: str) -> Iterator[str]:
    """The words of a valid command line that contain no quotation mark or backslash."""
    word, quote, escaped = "", "", False
    for char in f"{line} ":
        if char.isspace() and not quote and not escaped:
            if word and not {*word} & {*"'\"\\"}:
                yield word
            word = ""
            continue
        word += char
        if not escaped and char in "'\"" and quote in ("", char):
            quote = "" if quote else char
        escaped = char == "\\" and not escaped and quote != "'"


def setting_mistakes(config: Config, owner: Owner, names: Iterable[str]) -> Iterator[Mistake]:
    """The mistakes in these private properties of an object of this configuration."""
    kind = kind_of(owner)
    known = {name.casefold(): (name, check) for name, check in SETTINGS.get(kind, {}).items()}
    values = {name.casefold(): value for name, value in owner.private.items()}
    for name in names:
        value = values.get(name.casefold())
        if value is None:
            continue
        if name.casefold() not in known:
            yield from _name_mistakes(kind, name)
            continue
        spelled, check = known[name.casefold()]
        text = ",".join(value) if isinstance(value, tuple) else str(value).strip()
        try:
            doubtful = check(text) if text else None
        except ValueError as error:
            yield Mistake(name=spelled, why=str(error))
            continue
        if spelled == "NotifyEvents" and isinstance(doubtful, list) and doubtful:
            yield Mistake(name=spelled, why=f"{', '.join(doubtful)} matches none of the usual events", certain=False)
        if spelled in _PORTS and text.strip("0") and (user := _user_of_port(config, spelled, int(text))):
            yield Mistake(name=spelled, why=f"port {text} is used by {user}; choose another one")


def _user_of_port(config: Config, name: str, port: int) -> str:
    if any(port in (node.port, node.admin_port) for node in config.nodes.values()):
        return "the cluster service itself"
    return next((other for other in _PORTS if other != name and config.setting(other) == str(port)), "")


def _name_mistakes(kind: str, name: str) -> Iterator[Mistake]:
    """For a name that the product does not read on this kind of object."""
    common = find_property(kind, name)
    elsewhere = [other for other, names in SETTINGS.items() if name.casefold() in map(str.casefold, names)]
    if common is not None and not common.read_only:
        why = f"it has no effect as a private property; set the common property with /prop {common.name}=..."
        yield Mistake(name=name, why=why, certain=kind != "resource" and common.name != "Description")
    elif kind == "resource":
        return
    elif meant := meant_name(name, SETTINGS.get(kind, ())):
        why = f"there is no such setting; use {meant}. A property of your own needs a less similar name"
        yield Mistake(name=name, why=why, certain=name.rstrip("0123456789").casefold() != meant.casefold())
    elif elsewhere:
        why = f"it has no effect on a {kind}; it is a setting of the {elsewhere[0]}"
        yield Mistake(name=name, why=why, certain=elsewhere[0] != "node")
    elif kind == "cluster" and (prefix := next((each for each in _PREFIXES if name.casefold().startswith(each)), "")):
        similar = ", ".join(each for each in SETTINGS[kind] if each.casefold().startswith(prefix))
        yield Mistake(name=name, why=f"the cluster does not read it; it reads {similar}", certain=False)
