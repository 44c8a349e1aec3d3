"""Finds the commands that a line probably means, in the catalogue of commands.

Among the first words, it looks for a subject and one of its verbs in any order, then for a task of :mod:`.vocabulary`,
then for a verb or a subject alone. A word may be a synonym, or be misspelt.
"""

from __future__ import annotations

import functools
import itertools
import shlex
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from clussvc.model.user_input.spelling import closest_name
from clussvc.plugin.commands.declaration import Command, Parameter
from clussvc.plugin.commands.kinds import TEXT
from cluster_cli.commands import DATABASES, SUBJECTS
from cluster_cli.commands.catalogue import commands_of
from cluster_cli.verbs import aliases, vocabulary

SUGGESTIONS_MAX: Final = 4
KEYWORDS_MAX: Final = 3
"""Only so many words at the start of a line can be a subject or a verb."""
_USUAL_SUBJECTS: Final = ("group", "resource", "node", "config", *DATABASES)
_REPEATED_KINDS: Final = ("group", "resource", "node", "network", "device", "object", "type", "template", "name")
"""The kinds of arguments that a suggestion repeats. Other words may be secrets."""
_OPTIONS_WITHOUT_TARGET: Final = ("--help", "-h", "--dry-run", "--force", "--wait", "--yes", "-y")
"""Options that cannot stand for an argument."""


def leading_words(args: Sequence[str]) -> list[str]:
    """Return the words before the first option."""
    return [*itertools.takewhile(lambda word: not word.startswith("-"), args)]


def is_keyword(word: str) -> bool:
    """Return whether a word is a subject, a verb or a task, or a synonym of one."""
    return bool(_subjects_of(word) or _with_verb(word) or _listed_under(word, vocabulary.TASKS))


def resembles_verb(subject: str, word: str) -> bool:
    """Return whether the word after a subject was probably meant as a verb or a task."""
    meant = _corrected((subject, word))[1]
    return bool(_with_verb(meant) or _listed_under(meant, vocabulary.TASKS))


def commands_meant(args: Sequence[str]) -> list[str]:
    """Return the command lines that were probably meant, without the program's name, and the likeliest first."""
    words = [word for word in leading_words(args) if word not in vocabulary.FILLERS] or leading_words(args)
    if not words:
        return []
    corrected = _corrected(words)
    options = args[len(leading_words(args)) :]
    meant = (
        with_subject_and_verb(corrected, options)
        or _for_task(corrected, options)
        or _for_lone_verb(corrected, options)
        or _for_lone_subject(corrected, options)
    )
    return [*dict.fromkeys(meant)][:SUGGESTIONS_MAX]


def with_subject_and_verb(words: Sequence[str], options: Sequence[str]) -> list[str]:
    """Return the commands whose subject and verb are both among the first words."""
    for subject_at, verb_at in itertools.permutations(range(min(len(words), KEYWORDS_MAX)), 2):
        commands = [_command_of(subject, words[verb_at]) for subject in _subjects_of(words[subject_at])]
        if any(commands):
            names = _without(words, subject_at, verb_at)
            template = words[subject_at].removesuffix("s")
            creates = words[verb_at] in ("create", *vocabulary.VERBS["create"].split())
            if creates and template in vocabulary.TEMPLATES:
                creation = command_line(("group", "create"), names, options)
                return [f"{creation} --template {template}", f"template show {template}"]
            return [command_line(command.path, names, options) for command in commands if command]
    return []


def _for_task(words: Sequence[str], options: Sequence[str]) -> list[str]:
    for position, word in enumerate(words[:KEYWORDS_MAX]):
        for alternatives in _listed_under(word, vocabulary.TASKS):
            return _lines_of(alternatives, _names(words, position), options)
    return []


def _for_lone_verb(words: Sequence[str], options: Sequence[str]) -> list[str]:
    """Return the commands of other subjects with a verb of the line, and for the same kind of object if it has one."""
    whole_command = commands_of(words[0]).get((words[0],))
    if words[0] in vocabulary.WITHOUT_VERB or (whole_command and words[0] not in ("start", "stop")):
        return []
    kinds = {_first_kind(command) for subject in _subjects_of(words[0]) for command in commands_of(subject).values()}
    for position, word in enumerate(words[:2]):
        commands = [*_with_verb(word)]
        if kinds and position:
            commands = [command for command in commands if _first_kind(command) in kinds - {""}]
        elif kinds:  # A subject that is also a verb, as in "fence NODE1".
            commands = [command for command in commands if command.path[1] == word and not words[2:]]
        names = _names(words, position)
        if names:
            commands = [command for command in commands if _first_kind(command)] or commands
        if commands:
            return [command_line(command.path, names, options) for command in commands]
    return []


def _for_lone_subject(words: Sequence[str], options: Sequence[str]) -> list[str]:
    for position, word in enumerate(words[:2]):
        alternatives = vocabulary.WITHOUT_VERB.get(aliases.subject_of(word))
        if alternatives and words[1:]:
            return _lines_of(alternatives, _names(words, position), options)
    for position, word in enumerate(words[:2]):
        if subjects := _subjects_of(word):
            return [_overview(subject, _without(words, position), options) for subject in subjects]
    return []


def _overview(subject: str, names: Sequence[str], options: Sequence[str]) -> str:
    """Return the subject's only command, the one that shows the named object, or else its help."""
    if (subject,) in commands_of(subject):
        return command_line((subject,), names, options)
    query = _command_of(subject, "show")
    is_name = bool(names) and not is_keyword(names[0]) and not (names[1:] and names[0].islower())
    if query and _first_kind(query) and is_name:
        return command_line(query.path, [" ".join(names)])  # Several words are a name without its quotes.
    return f"{subject} --help"


def command_line(path: Sequence[str], names: Sequence[str], options: Sequence[str] = ()) -> str:
    """Return a command with these names as its arguments, and with placeholders for what else it requires.

    ``options`` is the typed line from its first option on. A word or option that is not repeated may have been meant as
    an optional argument, such as the target of a move, so that argument gets a placeholder too.
    """
    command = commands_of(path[0])[*path]
    words, unused = [*path], [*names]
    drops_options = any(word not in _OPTIONS_WITHOUT_TARGET for word in options)
    for argument in (parameter for parameter in command.parameters if not parameter.flags):
        if unused and _can_be(argument, unused[0]):
            words.append(shlex.quote(unused.pop(0)))
        elif unused and argument.many and not argument.required:
            words.append("...")
            break
        elif argument.required or ((unused or drops_options) and _selects_target(command, argument)):
            words.append("NAME=VALUE" if _kind(argument) == "name=value" else argument.name.upper())
            del unused[:1]
    for option in (parameter for parameter in command.parameters if parameter.flags and parameter.required):
        words += [option.flags[0], _kind(option).upper()]
    if "--dry-run" in options and command.effect == "change":
        words.append("--dry-run")
    return " ".join(words)


def _selects_target(command: Command, argument: Parameter) -> bool:
    """Return whether omitting an optional argument changes what a command does, or which object it shows."""
    return command.effect == "change" or _kind(argument) in _REPEATED_KINDS


def _lines_of(alternatives: str, names: Sequence[str], options: Sequence[str]) -> list[str]:
    """Return the commands of a vocabulary entry, in which ``{}`` stands for the line's first name."""
    name = shlex.quote(names[0]) if names and "=" not in names[0] else "NAME"
    lines = []
    for text in alternatives.split("|"):
        path = tuple(text.split())
        lines.append(command_line(path, names, options) if path in commands_of(path[0]) else text.format(name))
    return lines


def _corrected(words: Sequence[str]) -> list[str]:
    """Correct the spelling of the first word, and of the verb after a subject."""
    first, *rest = words
    if first == "get":  # As in kubectl.
        first = "list"
    elif first.casefold() in SUBJECTS:
        first = first.casefold()
    elif not is_keyword(first):
        subjects = [*SUBJECTS, "logs"]
        others = [*aliases.FIRST_WORDS, *_verbs_of(SUBJECTS), *" ".join(vocabulary.TASKS.values()).split()]
        first = _respelled(first, subjects) or _respelled(first, others) or first
    if rest and not is_keyword(rest[0]):
        rest[0] = _respelled(rest[0], _verbs_of(_subjects_of(first))) or rest[0]
    return [first, *rest]


def _verbs_of(subjects: Iterable[str]) -> list[str]:
    return [path[1] for subject in subjects for path in commands_of(subject) if path[1:]]


def _respelled(word: str, known: Sequence[str]) -> str | None:
    """Return the known word that was mistyped or abbreviated. A word with capitals is a name."""
    if len(word) < 4 or not word.islower():
        return None
    abbreviated = next((candidate for candidate in known if candidate.startswith(word)), None)
    return abbreviated or closest_name(word, known, short=True)


def _listed_under(word: str, table: Mapping[str, str]) -> list[str]:
    return [meaning for meaning, synonyms in table.items() if word in synonyms.split()]


def _subjects_of(word: str) -> list[str]:
    synonyms = _listed_under(word, vocabulary.NOUNS) or _listed_under(word.removesuffix("s"), vocabulary.NOUNS)
    return [*filter(None, (aliases.subject_of(word), *synonyms))]


def _command_of(subject: str, word: str) -> Command | None:
    """Return the subject's command that a verb or its synonym stands for."""
    commands = commands_of(subject)
    verbs = (aliases.verb_of(subject, word), *_listed_under(word, vocabulary.VERBS))
    return next((commands[subject, verb] for verb in verbs if (subject, verb) in commands), None)


@functools.cache
def _with_verb(word: str) -> tuple[Command, ...]:
    """Return the command of each subject that the word stands for: the usual subjects and the exact verb first."""
    subjects = dict.fromkeys((*_USUAL_SUBJECTS, *SUBJECTS))
    commands = filter(None, (_command_of(subject, word) for subject in subjects))
    return tuple(
        sorted(commands, key=lambda command: (command.path[0] not in _USUAL_SUBJECTS, command.path[1] != word))
    )


def _names(words: Sequence[str], keyword_at: int) -> list[str]:
    """Return the words that are names: all but the one keyword, and other keywords at the start of the line."""
    others = _without(words, keyword_at)
    return [*itertools.dropwhile(is_keyword, others)]


def _without(words: Iterable[str], *positions: int) -> list[str]:
    return [word for position, word in enumerate(words) if position not in positions]


def _first_kind(command: Command) -> str:
    """Return the kind of the command's first argument if that is a name, or else an empty string."""
    kind = next((_kind(parameter) for parameter in command.parameters if not parameter.flags), "")
    return kind if kind in _REPEATED_KINDS else ""


def _can_be(argument: Parameter, word: str) -> bool:
    """Return whether a suggestion repeats the word as that argument."""
    if _kind(argument) == "file":
        return "." in word and "=" not in word
    return _kind(argument) in _REPEATED_KINDS and "=" not in word


def _kind(parameter: Parameter) -> str:
    if parameter.name == "name" and parameter.kind is TEXT:
        return "name"
    return parameter.kind.name if parameter.kind else ""
