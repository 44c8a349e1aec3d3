"""Parses and checks the cluster's notification settings. Functions raise ValueError with the reason.

No message quotes a web hook's URL, which is often a secret.
"""

from __future__ import annotations

import re
from typing import Final

from clussvc.model.reports import Severity
from clussvc.model.user_input.spelling import closest_name

EVENT_NAMES: Final = {
    "cluster": "certificate changed formed hold level more outage properties quorum renamed token undo witness"
    " witness-closed witness-open api-token",
    "copies": "forced in-step",
    "fence": "begins changed created deleted done failed on properties renamed self used",
    "group": "changed created deleted failed overlap"
    " failover_denied failover_wanted failures_cleared hold instance_added"
    " instance_removed moved moving offline online owners partially_online placed properties released renamed resumed"
    " terminated wanted_offline wanted_online",
    "interface": "failed unreachable up",
    "monitor": "died isolated",
    "network": "changed contact-lost contact-restored down partitioned priorities properties renamed up",
    "nlb": "health",
    "node": "added addresses admitted changed down evicted evicting fencing-failed hold outage paused properties"
    " quarantine-cleared quarantined ready releasing renamed resumed stalled stopped stopping trouble types"
    " unready up voter fenced fencing-cancelled",
    "property": "lost",
    "quorum": "forced lost owned",
    "resource": "alternatives changed checkpoints created deleted dependency_added dependency_removed event fail_asked"
    " failed killed log moved offline online owner_added owner_removed owners properties reload_failed renamed"
    " second_copy second_copy_ended wanted_offline wanted_online warning warning_cleared",
    "type": "deleted properties registered",
    "witness": "lost reached",
}
"""The usual events by their first word, for finding typing errors. An event that is missing here still works."""

WILDCARDS_MAX: Final = 4
"""A pattern with more wildcards than this is accepted unchecked, because matching it could take long."""

EVENTS: Final = tuple(f"{first}.{rest}" for first, names in EVENT_NAMES.items() for rest in names.split())
_SEVERITIES: Final = tuple(each.value for each in Severity)
_ADDRESS: Final = re.compile(r"[\w.!#$%&'*+/=?^`{|}~-]+(@([\w-]+(\.[\w-]+)*|\[[\w.:]+\]))?")
_NAMED: Final = re.compile(r'("[^"]*"|[^,;<>"@]*)\s*<([^<>]*)>')
_HOST: Final = r"(?P<host>[\w.-]+|\[[0-9A-Fa-f:.]+\])(?::(?P<port>[0-9]{1,5}))?"


def event_patterns(text: str) -> list[str]:
    """Split NotifyEvents into its patterns."""
    return re.findall(r"[^\s,;]+", text.casefold())


def check_event_patterns(text: str) -> list[str]:
    """Raise ValueError for a pattern that cannot match any event.

    Return the patterns that match no usual event but might match a rare one.
    """
    doubtful = []
    for pattern in event_patterns(text):
        if re.fullmatch(r"[0-9*?\[\]!-]+", pattern) or _matches_some(pattern):
            continue
        starred = (f"{first}.*" for first in EVENT_NAMES)
        meant = closest_name(pattern, (*_SEVERITIES, *EVENTS, *starred)) or (pattern in EVENT_NAMES and f"{pattern}.*")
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
