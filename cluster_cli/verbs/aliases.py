"""Other words for commands, mostly those of systemctl, kubectl, docker, pcs and patronictl."""

from __future__ import annotations

import itertools
import re
from collections.abc import Sequence
from typing import Final

from clussvc.model.user_input.spelling import closest_name
from cluster_cli.cluster_exe.objects import OBJECT_KEYWORDS
from cluster_cli.commands import OTHER_VERBS, SUBJECTS, find_subject
from cluster_cli.commands.catalogue import commands_of

_SUBJECTS: Final = {
    **{f"{word}s": word for word in SUBJECTS if f"{word}s" not in SUBJECTS},
    **{word: spec.name for word, spec in OBJECT_KEYWORDS.items() if spec.name in SUBJECTS},
    "resourcetype": "type",
    "restype": "type",
    "fileserver": "file-server",
    "event": "events",
    "stonith": "fence",
    "property": "config",
}
VERBS: Final = {
    "list": "ls",
    "show": "status describe inspect",
    "status": "show",
    "delete": "rm remove",
    "evict": "rm remove delete",
    "get": "config list",
    "set": "update",
    "export": "show view",
    "start": "online enable",
    "stop": "offline disable",
    "move": "relocate",
    "logs": "log",
    "clear-failures": "cleanup refresh reset-failed",
    "pause": "cordon",
    "drain": "standby",
    "resume": "uncordon unstandby",
    **OTHER_VERBS,
}
"""The aliases of each verb. They apply to a subject that has the verb, and no command with the alias as its name."""

FIRST_WORDS: Final = {
    "ps": "resource list",
    "list-units": "resource list",
    "health": "status",
    "reload": "resource reload",
    "is-active": "status --check-online",
    "diff": "config apply --dry-run",
    **{word: f"config {word}" for word in ("apply", "undo")},
    **{word: f"deploy {word}" for word in ("rollback", "history")},
    **{word: f"node {word}" for word in ("drain", "cordon", "uncordon", "standby", "unstandby")},
    **{word: f"group {word}" for word in ("restart", "move", "reset-failed", "rm", "delete")},
    **dict.fromkeys(("show", "describe", "inspect"), "group show"),
}
_VERB_FIRST: Final = ("group", "resource", "node", "network", "fence", "type", "template", "events", "operation")
"""The subjects that may also follow their verb, as in ``cluster describe node NODE1``."""


def is_reserved(word: str) -> bool:
    """Return whether a first word has a built-in meaning, so that no package can use it."""
    return any(
        word in words for words in (SUBJECTS, OBJECT_KEYWORDS, _SUBJECTS, FIRST_WORDS, ("logs", "start", "stop"))
    )


def expand(words: Sequence[str]) -> tuple[str, ...]:
    """Return a command line with the command's own words."""
    first, second = (*words, "", "")[:2]
    subject = _SUBJECTS.get(second, second)
    if first == "cluster" and second[:1].isalpha():  # As in pcs.
        return expand([*itertools.dropwhile(lambda word: word == "cluster", words)])
    if first == "deploy":
        return _with_deploy_verb(words[1:])
    if (
        subject in _VERB_FIRST
        and first not in ("explain", "simulate")
        and _SUBJECTS.get(first, first) not in _VERB_FIRST
    ):
        verb = verb_of(subject, "list" if first == "get" else first)
        words = (subject, verb, *words[2:]) if verb else words
    elif first == "logs" and not verb_of("log", second):
        words = ("resource", *words) if second else ("log", "show")
    elif first == "patch" and second[:1] in ("", "-") and second not in ("--help", "-h"):
        words = ("patch", "run", *words[1:])
    elif _SUBJECTS.get(first, first) == "resource" and second == "config" and not words[2:]:  # As in pcs.
        words = ("config", "export")
    elif (first, second) == ("get", "all"):
        words = ("status", *words[2:])
    elif first in ("enable", "disable") and "--now" in words:  # Without it, systemctl neither starts nor stops.
        words = ("group", *(word for word in words if word != "--now"))
    elif first in ("start", "stop") and second and not second.startswith("-"):
        words = ("group", *words)
    elif first == "history" and not second:  # As in patronictl.
        words = ("events", "list")
    elif first in FIRST_WORDS:
        words = (*FIRST_WORDS[first].split(), *words[1:])
    return _with_own_verb(words) if words else ()


def _with_deploy_verb(words: Sequence[str]) -> tuple[str, ...]:
    """Complete ``deploy FILE`` and ``deploy RESOURCE NAME=VALUE``."""
    verbs = [path[1] for path in commands_of("deploy")]
    actions = {"/?", "/help", *(f"/{verb}" for verb in verbs)}
    if not words or words[0] in ("-h", "--help", "help") or actions & {word.casefold() for word in words}:
        return ("deploy", *words)
    verb, rest = words[0], words[1:]
    if verb not in verbs:
        pairs = itertools.pairwise(words)
        values = (word for before, word in pairs if before not in ("--reason", "-f", "--var"))
        has_setting = any(re.match(r"(--secret-file=)?\w[\w./-]*=", word) for word in values)
        if not has_setting and rest and not rest[0].startswith("-") and closest_name(verb, verbs):
            return ("deploy", *words)  # The error for an unknown verb has the suggestion.
        verb, rest = "set" if has_setting else "apply", words
    return ("deploy", verb, *(word for word in rest if (verb, word) != ("apply", "-f")))


def _with_own_verb(words: Sequence[str]) -> tuple[str, ...]:
    subject, rest = _SUBJECTS.get(words[0], words[0]), words[2:]
    verb = verb_of(subject, words[1]) if words[1:] else ""
    if not verb:
        return (words[0] if words[0] in OBJECT_KEYWORDS or subject not in SUBJECTS else subject, *words[1:])
    if verb == "show" and (not rest or rest[0].startswith("-")) and not {"--", "--help", "-h"} & {*rest}:
        verb = verb_of(subject, "list") or verb  # Without a name, all objects are shown.
    if (subject, verb) == ("config", "apply"):
        rest = [word for word in rest if word != "-f"]
    return (subject, verb, *rest)


def subject_of(word: str) -> str:
    """Return the subject that a first word stands for, or an empty string."""
    subject = _SUBJECTS.get(word, word)
    return subject if find_subject(subject) else ""


def verb_of(subject: str, word: str) -> str:
    """Return the subject's verb that a word stands for, or an empty string."""
    verbs = [path[1] for path in commands_of(subject) if path[1:]]
    return word if word in verbs else next((verb for verb in verbs if word in VERBS.get(verb, "").split()), "")
