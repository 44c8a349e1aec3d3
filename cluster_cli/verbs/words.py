"""What the words of a line are to a Linux-style command. This needs the declarations, but not click."""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from typing import Final, NamedTuple

from clussvc.plugin.commands import kinds
from clussvc.plugin.commands.declaration import Command, Parameter, flag, option
from cluster_cli.cluster_exe.objects import OBJECT_KEYWORDS
from cluster_cli.cluster_exe.syntax import is_option
from cluster_cli.commands.catalogue import commands_of
from cluster_cli.verbs import aliases

WAIT_S_MAX: Final = 86_400

_OF_QUERIES: Final = (
    option("--output", kinds.Choice("text", "json", "yaml"), "The output format.", "-o"),
    option("--cluster", kinds.Word("name"), "A remote cluster: its name, or a node's name or HOST:PORT."),
    option("--socket", kinds.FILE, "The socket of the local cluster service."),
)
_OF_LOCAL_CHANGES: Final = (
    flag("--force", "Make the change even if it is risky."),
    option("--reason", kinds.Anything("text"), "Record this reason in the event history."),
    flag("--wait", "Wait for the result without a limit, also in a script."),
    option("--timeout", kinds.Amount("duration", "s", 0, WAIT_S_MAX), "Wait at most this long."),
    flag("--no-wait", "Return as soon as the change is accepted."),
    *_OF_QUERIES,
)
COMMON: Final = {
    "query": _OF_QUERIES,
    "local": _OF_LOCAL_CHANGES,
    "change": (flag("--dry-run", "Show what would change, stop or move; do nothing."), *_OF_LOCAL_CHANGES),
}

_LEADING_OPTIONS: Final = tuple(name for parameter in _OF_QUERIES for name in parameter.flags)
"""The options that may also stand before the command's words."""
_PATH_KINDS: Final = ("file", "directory", "path", "disk", "word")
"""The kinds of arguments that may begin with a slash. ``word`` is a part of a program's command line."""


class Words(NamedTuple):
    """A command line, split at the words that name its command."""

    leading: tuple[str, ...]
    """The options before the command's words."""
    path: tuple[str, ...]
    """Empty if the line begins with no command. It has only the subject if the verb is missing or unknown."""
    command: Command | None
    rest: tuple[str, ...]

    @property
    def before_separator(self) -> tuple[str, ...]:
        """The words between the command and ``--``, which may be options."""
        return tuple(itertools.takewhile(lambda word: word != "--", self.rest))

    @property
    def parameters(self) -> tuple[Parameter, ...]:
        """The command's arguments and options, including the common ones."""
        return (*self.command.parameters, *COMMON[self.command.effect]) if self.command else _OF_QUERIES


def split_words(args: Sequence[str]) -> Words:
    """Find the command that the first words name."""
    start = 0
    while start < len(args) and args[start].partition("=")[0] in _LEADING_OPTIONS:
        start += 1 if "=" in args[start] else 2
    leading = tuple(args[:start])
    words = aliases.expand(args[start:])
    subject = aliases.subject_of(words[0]) if words else ""
    if not subject:
        return Words(leading, (), None, words)
    declared = commands_of(subject)
    if words[1:] and words[:2] in declared:
        return Words(leading, words[:2], declared[words[:2]], words[2:])
    return Words(leading, words[:1], declared.get((subject,)), words[1:])


def has_slash_option(line: Words) -> bool:
    """Return whether a word such as ``/status`` is neither the value of an option nor in the place of a path."""
    with_value = {name for parameter in line.parameters if parameter.kind for name in parameter.flags}
    arguments = [parameter for parameter in line.parameters if not parameter.flags]
    declared = {name for parameter in line.parameters for flags in parameter.flags for name in flags.split("/")}
    is_object = not line.path or line.path[0] in OBJECT_KEYWORDS or line.command is None
    words = iter(line.before_separator)
    for word in words:
        is_misspelled = not is_object and word.startswith("--") and word.partition("=")[0] not in declared
        if word in with_value or is_misspelled:
            next(words, None)
        elif word == "-" or not word.startswith("-"):
            if is_option(word) and not (arguments and _takes_path(arguments[0])):
                return True
            if arguments and not arguments[0].many:
                del arguments[0]
    return False


def _takes_path(argument: Parameter) -> bool:
    assert argument.kind is not None
    return argument.kind.name in _PATH_KINDS or isinstance(argument.kind, kinds.LocalFile | kinds.NodePath)
