"""Advice for a line that failed in the cluster.exe syntax and was probably meant as a Linux-style command."""

from __future__ import annotations

import contextlib
import re
import shlex
from collections.abc import Iterable, Sequence
from difflib import get_close_matches
from typing import Final

import click

from cluster_cli.cluster_exe.objects import OBJECT_KEYWORDS
from cluster_cli.cluster_exe.syntax import NO_NODE_RENAME
from cluster_cli.commands import SUBJECTS
from cluster_cli.commands.catalogue import commands_of
from cluster_cli.verbs import program

_OTHER_WORDS: Final = {
    "shutdown": "stop --all",
    "startup": "start --all",
    "enable": "group start",
    "disable": "group stop",
    "reload": "group restart",
    "constraint": "group dependencies",
    **dict.fromkeys(("is-enabled", "is-failed"), "status"),
    **dict.fromkeys(("cat", "edit"), "config export"),
}
"""First words that people try, with the commands that they probably mean."""


def of_refused_line(words: Sequence[str]) -> str:
    """Return the error for a line that neither syntax accepts, or an empty string if it resembles no command."""
    line = program.split(words)
    if not line.path:
        meant = _first_word_meant(line.rest)
        return f"There is no command {line.rest[0]!r}; did you mean 'cluster {meant}'?" if meant else ""
    if line.rest and line.rest[0].startswith("-") and (missing := of_missing_verb(line)):
        return missing
    if not isinstance(line.command, click.Group) or not line.rest[1:]:
        return ""
    subject, verbs, (first, second) = line.command.name or "", line.command.commands, line.rest[:2]
    if subject == "node" and first == "rename":
        return NO_NODE_RENAME
    if second in verbs and second != "list":
        # Further words are not repeated, because they may be secrets.
        name = f'"{first}"' if " " in first else first
        meant = f"cluster {subject} {second} {name}{' ...' if line.rest[2:] else ''}"
        return f"The command goes before the name; did you mean '{meant}'?"
    near = _closest(first, verbs)
    return f"'cluster {subject}' has no command {first!r}; did you mean 'cluster {subject} {near}'?" if near else ""


def of_unknown_command(words: Sequence[str]) -> str:
    """Return the error for an unknown first word, unless it looks like a cluster's name before an object."""
    is_verb = bool(words) and re.fullmatch("[a-z][a-z-]*", words[0])
    if not is_verb or program.split(words).path or any(_closest(word, OBJECT_KEYWORDS) for word in words[:2]):
        return ""
    return f"There is no command {words[0]!r}. 'cluster --help' lists the commands."


def of_missing_verb(line: program.Line) -> str:
    """Return the error for a query that lacks only its ``list`` or ``show``, or an empty string."""
    verb = _omitted_verb(line)
    meant = shlex.join(("cluster", *line.path, verb, *line.rest))
    return f"'cluster {line.path[0]}' needs a command; did you mean '{meant}'?" if verb else ""


def _omitted_verb(line: program.Line) -> str:
    """Return the query that would accept the rest of the line, unless the line has a mistyped command instead."""
    verbs = line.command.commands if line.path and isinstance(line.command, click.Group) else {}
    if {"-h", "--help"} & {*line.rest} or (line.rest and (line.rest[0] == "help" or _closest(line.rest[0], verbs))):
        return ""
    for verb in (each for each in ("list", "show") if each in verbs):
        with contextlib.suppress(click.ClickException):
            program.parameters((*line.path, verb, *line.rest))
            return verb
    return ""


def of_failed_line(words: Sequence[str], code: str) -> str:
    """Return the error for a line whose unknown cluster is probably a mistyped command, or an empty string."""
    meant = _first_word_meant(words) if code == "unknown-cluster" and not program.split(words).path else ""
    return f"There is no command or cluster {words[0]!r}; did you mean 'cluster {meant}'?" if meant else ""


def _first_word_meant(words: Sequence[str]) -> str:
    """Return the command that a line with an unknown first word probably means, or an empty string."""
    first, second = (*words, "", "")[:2]
    if first in _OTHER_WORDS:
        return _OTHER_WORDS[first]
    subject = _closest(first, SUBJECTS)
    if (subject, second) in commands_of(subject):
        return f"{subject} {second}"
    near = _closest(first, SUBJECTS, 0.8)
    # The cluster.exe syntax suggests its own object keywords.
    return "" if near in OBJECT_KEYWORDS else near


def _closest(word: str, known: Iterable[str], cutoff: float = 0.75) -> str:
    return next(iter(get_close_matches(word.casefold()[:40], known, 1, cutoff)), "")
