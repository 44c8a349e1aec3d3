"""Parses and checks the cluster's notification settings. Functions raise ValueError with the reason.

No message quotes a web hook's URL, which is often a secret.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from clussvc.model.reports import Severity
from clussvc.model.service_log.event_names import EVENTS
from clussvc.model.user_input.spelling import closest_name

WILDCARDS_MAX: Final = 4
"""A pattern with more wildcards than this is accepted unchecked, because matching it could take long."""
PATTERN_LENGTH_MAX: Final = 200

_FIRST_WORDS: Final = tuple(dict.fromkeys(name.partition(".")[0] for name in EVENTS))
_SEVERITIES: Final = tuple(each.value for each in Severity)
_ADDRESS: Final = re.compile(r"[\w.!#$%&'*+/=?^`{|}~-]+(@([\w-]+(\.[\w-]+)*|\[[\w.:]+\]))?")
_NAMED: Final = re.compile(r'("[^"]*+"\s*+|(?<![^,;<>"@])[^,;<>"@]*+)<([^<>]*+)>')
_HOST: Final = r"(?P<host>[\w.-]+|\[[0-9A-Fa-f:.]+\])(?::(?P<port>[0-9]{1,5}))?"


def alert_mode(setting: Callable[[str], str]) -> str:
    """Return the value of NotifyAlerts that is in effect. ``setting`` reads a setting of the cluster."""
    mode = setting("NotifyAlerts").casefold()
    if mode in ("on", "no-all-clear", "off"):
        return mode
    return "off" if setting("NotifyEvents") else "on"


def event_patterns(text: str) -> list[str]:
    """Split NotifyEvents into its patterns, or another setting into its words."""
    return re.findall(r"[^\s,;]+", text.casefold())


def check_event_patterns(text: str) -> list[str]:
    """Raise ValueError for a pattern that cannot match any event.

    Return the patterns that match no usual event but might match a rare one.
    """
    doubtful = []
    for pattern in event_patterns(text):
        if len(pattern) > PATTERN_LENGTH_MAX:
            raise ValueError(f"a pattern has more than {PATTERN_LENGTH_MAX} characters; separate patterns with commas")
        if re.fullmatch(r"[0-9*?\[\]!-]+", pattern) or _matches_some(pattern):
            continue
        starred = (f"{first}.*" for first in _FIRST_WORDS)
        whole_kind = f"{pattern}.*" if pattern in _FIRST_WORDS else ""
        meant = closest_name(pattern, (*_SEVERITIES, *EVENTS, *starred)) or whole_kind
        if meant:
            raise ValueError(f"{pattern!r} matches no event; the nearest is {meant!r}")
        if not re.search(r"[.*?]", pattern):
            severities = ", ".join(_SEVERITIES)
            raise ValueError(f"{pattern!r} matches no event; use {severities}, a name such as group.moved, or a number")
        doubtful.append(pattern)
    return doubtful


def _matches_some(word: str) -> bool:
    """Whether a shell-style pattern matches a severity or a usual event. A set in brackets counts as any character."""
    pattern = re.escape(re.sub(r"\[[^\]]+\]", "?", word)).replace(r"\*", ".*").replace(r"\?", ".")
    return word.count("*") > WILDCARDS_MAX or any(re.fullmatch(pattern, each) for each in (*_SEVERITIES, *EVENTS))


def mail_recipients(text: str) -> list[str]:
    """The addresses in NotifyMail, separated by commas, semicolons or blanks. ``Name <address>`` is understood."""
    found = re.findall(r"[^\s,;]+", _NAMED.sub(r" \2 ", text))
    for each in found:
        if not _ADDRESS.fullmatch(each):
            raise ValueError(f"{each[:80]!r} is not a mail address such as ops@example.com")
    return list(dict.fromkeys(found))


def check_mail_recipients(text: str) -> None:
    """Raise ValueError for a new NotifyMail. Without a domain, a mail would stay on whichever node has sent it."""
    for address in mail_recipients(text):
        if "@" not in address:
            raise ValueError(f"{address[:80]!r} has no domain; write a whole address, such as ops@example.com")


def mail_relay(text: str) -> tuple[str, int]:
    """The host and port in NotifyMailServer."""
    match = re.fullmatch(_HOST, text or "localhost")
    if match is None or not 0 < int(match["port"] or 25) <= 65_535:
        raise ValueError("it must be HOST or HOST:PORT, with an IPv6 address in brackets")
    return match["host"].strip("[]"), int(match["port"] or 25)


def check_web_hook_url(url: str) -> None:
    """Raise ValueError for a URL that cannot be requested."""
    match = re.fullmatch(rf"https?://(?:[^\s/?#]*@)?{_HOST}(?:[/?#][!-~]*)?", url, re.IGNORECASE)
    if match is None or not 0 < int(match["port"] or 80) <= 65_535:
        raise ValueError(
            "it must be a URL that starts with http:// or https://, with blanks and non-ASCII characters"
            " percent-encoded, or the absolute path of a file that contains one"
        )
