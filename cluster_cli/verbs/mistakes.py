"""The errors for lines that are no commands, with the commands that were probably meant."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Sequence

from clussvc.model.reports import Report
from clussvc.plugin.commands.declaration import Command
from cluster_cli.cluster_exe.syntax import NO_NODE_RENAME
from cluster_cli.verbs import aliases, guesses, vocabulary
from cluster_cli.verbs.words import Words, split_words


def of_unknown_command(line: Words) -> str:
    """Return the error for a line whose first word is no subject, or whose second word is not one of its verbs."""
    meant = guesses.commands_meant((*line.path, *line.rest))
    word = line.rest[0].partition("=")[0]
    if not line.path:
        return _with_advice(f"There is no command {word!r}", meant)
    subject = aliases.subject_of(line.path[0])
    if (subject, word) == ("node", "rename"):
        return NO_NODE_RENAME
    if line.rest[1:] and aliases.verb_of(subject, line.rest[1]) and not guesses.resembles_verb(subject, word):
        return _with_advice("The command goes before the name", meant, subject)
    return _with_advice(f"'cluster {subject}' has no command {word!r}", meant, subject)


def of_unknown_cluster(words: Sequence[str]) -> str:
    """Return the error for a line whose first word was taken for a cluster, unless it was probably meant as one."""
    names = guesses.leading_words(words)
    if not names or not names[0].replace("-", "").isalpha():
        return ""
    meant = guesses.commands_meant(words if guesses.is_keyword(names[0]) else names[:1])
    if names[1:] and not meant:
        return ""
    return _with_advice(f"There is no command or cluster {names[0]!r}", meant)


def for_missing_object(words: Sequence[str]) -> str:
    """Return the advice for ``SUBJECT NAME`` without such an object, if one of the two words is a verb."""
    line = split_words(words)
    if line.command or not line.path:
        return ""
    own = f"{aliases.subject_of(line.path[0])} "
    meant = guesses.commands_meant((*line.path, *line.rest))
    return _question([text for text in meant if not text.startswith((f"{own}show", f"{own}status", f"{own}--help"))])


def for_extra_arguments(args: Sequence[str]) -> str:
    """Return the advice for a command with too many arguments, if one of them is a subject."""
    words = guesses.leading_words(args)
    is_verb_first = bool(words) and split_words(args).path != tuple(words[:2])
    return _question(guesses.with_subject_and_verb(words, args[len(words) :])) if is_verb_first else ""


def of_namesake(command: Command, names: Sequence[str], options: Sequence[str], report: Report) -> str:
    """Return the error for a command whose first name is that of another kind of object, which has that verb too."""
    kind = report.fields.get("other")
    if not kind or report.fields.get("name") not in names[:1]:
        return ""
    verb = aliases.verb_of(kind, command.path[-1])
    if (kind, command.path[-1]) == ("node", "logs"):
        meant = f"log show --node {shlex.quote(names[0])}"
    elif verb:
        meant = guesses.command_line((kind, verb), names, options)
    else:
        return ""
    problem = f"There is no {report.fields['kind']} {names[0]!r}, but there is a {kind} with that name"
    return _with_advice(problem, [meant])


def for_unknown_option(name: str, known: Collection[str]) -> str:
    """Return the advice for an option that other programs have, or an empty string. ``known`` are the command's."""
    for option, synonyms in vocabulary.OPTION_SYNONYMS.items():
        if option in known and name in synonyms.split():
            return f"Did you mean '{option}'?"
    return next((advice for names, advice in vocabulary.OPTIONS.items() if name in names.split()), "")


def _with_advice(problem: str, meant: Sequence[str], subject: str = "") -> str:
    help_ = f"{subject} --help".lstrip()
    if meant and meant != [help_]:
        return f"{problem}; did you mean {_alternatives(meant)}?"
    return f"{problem}. 'cluster {help_}' lists the commands."


def _question(meant: Sequence[str]) -> str:
    return f"Did you mean {_alternatives(meant)}?" if meant else ""


def _alternatives(meant: Sequence[str]) -> str:
    *others, last = (f"'cluster {text}'" for text in meant)
    return f"{', '.join(others)} or {last}" if others else last
