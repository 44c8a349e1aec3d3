"""Decides whether a command line has the cluster.exe syntax or is a Linux-style command (:mod:`cluster_cli.verbs`).

The words alone decide, before anything runs. A line with a slash option is cluster.exe. Any other line that begins
with a command is that command, whether or not its arguments are valid. What remains is cluster.exe again if it is valid
there, such as ``group WEB``, or names an action of that syntax. All other lines are mistakes of the Linux style.
"""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from typing import Final

from clussvc.model.reports import Report
from clussvc.model.user_input.text import DASHES
from cluster_cli import streams
from cluster_cli.cluster_exe import derived, execution
from cluster_cli.cluster_exe.objects import OBJECT_KEYWORDS
from cluster_cli.cluster_exe.spec import ObjectSpec
from cluster_cli.cluster_exe.syntax import SyntaxProblem, is_option, keyword_of, object_in, parse
from cluster_cli.cluster_exe.wording import has_slash
from cluster_cli.commands import is_derived
from cluster_cli.commands.catalogue import commands_of
from cluster_cli.verbs.words import Words, has_slash_option, split_words

_HELP: Final = frozenset({"--help", "-h"})


def is_linux_style(args: Sequence[str]) -> bool:
    """Return whether the line is a Linux-style command. click is not loaded."""
    if {"--complete", "--version"} & {*itertools.takewhile(lambda arg: arg != "--", args)}:
        return False
    if _is_object_with_slash_option(args):
        return False
    line = split_words(args)
    if has_slash_option(line):
        return False
    if not args or line.rest[:1] == ("help",) or _HELP.intersection(line.before_separator):
        return True
    words = grammar_words(args)
    if line.path:
        spec = OBJECT_KEYWORDS.get(line.path[0])
        if line.command is not None and (spec is None or len(line.path) > 1 or _has_linux_option(line, spec)):
            return True
        if is_derived(line.path[0]):
            return not _is_derived_action(line, words)
        if spec is None:
            return True
    return not (_is_accepted(words) or has_slash(words) or _names_action(words))


def _is_object_with_slash_option(args: Sequence[str]) -> bool:
    """Recognize ``[CLUSTER] group [NAME] /option`` without the slow search for commands and plug-ins."""
    for start, word in enumerate(args[:2]):
        spec = OBJECT_KEYWORDS.get(word.casefold())
        if spec is not None and spec.args_max == 1 and not args[0].startswith("-"):
            return next(filter(is_option, args[start + 1 : start + 3]), "").startswith("/")
    return False


def _has_linux_option(line: Words, spec: ObjectSpec) -> bool:
    """Return whether a command that both syntaxes have, such as ``validate``, has an option in a Linux-only form.

    That is an option that cluster.exe lacks, or one before a name. Any other line has the exit codes of cluster.exe.
    """
    declared = {name: parameter for parameter in line.parameters for name in parameter.flags}
    words = grammar_words((*line.leading, *line.before_separator))
    for at, word in enumerate(words):
        name = word.partition("=")[0] if word.startswith("--") else word[:2]
        if name not in declared or word.startswith("--cluster="):
            continue
        after = at + (2 if declared[name].kind and name == word else 1)
        if spec.option(keyword_of(name)) is None or (words[after:] and not is_option(words[after])):
            return True
    return "--" in line.rest


def _is_derived_action(line: Words, words: tuple[str, ...]) -> bool:
    """Return whether a subject without a verb is complete alone, or has a cluster.exe action as in ``token --list``."""
    spec = derived.object_of(line.path[0])
    if words == line.path:
        default = next(iter(commands_of(line.path[0]).values()))
        return not any(parameter.required for parameter in default.parameters)
    options = (spec.option(keyword_of(word)) for word in line.before_separator if is_option(word))
    return any(option and option.command for option in options)


def _names_action(words: Sequence[str]) -> bool:
    """Return whether the line has an action of cluster.exe after a dash, such as ``--online``, or a pasted dash."""
    spec = object_in(words)
    options = (spec.option(keyword_of(word)) for word in words if is_option(word))
    has_typographic_dash = any(word[1:] and word[0] in DASHES for word in words)
    return has_typographic_dash or any(option and not option.modifier for option in options)


def grammar_words(args: Sequence[str]) -> tuple[str, ...]:
    """Return the words that the cluster.exe grammar sees: all but those that :mod:`cluster_cli.main` consumes."""
    words, rest = [], iter(args)
    for arg in rest:
        if arg == "--":
            words += [*rest]
        elif arg in ("--output", "--socket"):
            next(rest, None)
        elif not arg.startswith(("--output=", "--socket=")) and arg not in ("--complete", "--version"):
            words.append(arg)
    return tuple(words)


def _is_accepted(words: Sequence[str]) -> bool:
    try:
        parse(words)
    except SyntaxProblem:
        return False
    return True


def run_linux_style(args: Sequence[str]) -> int:
    """Run a Linux-style command, and return its exit code."""
    from cluster_cli.verbs import program

    return program.run(args)


def run_cluster_exe(words: tuple[str, ...], output: str = "text", socket_path: str | None = None) -> int:
    """Run a line of the cluster.exe syntax. If it fails and resembles a Linux-style command, point to that command."""
    as_data = output in ("json", "yaml")

    def on_failure(report: Report) -> int | None:
        return _answer_mistake(words, report, as_data=as_data)

    return execution.execute(
        words,
        json=as_data,
        socket_path=socket_path,
        yaml=output == "yaml",
        on_failure=None if has_slash(words) else on_failure,
    )


def _answer_mistake(words: Sequence[str], report: Report, *, as_data: bool) -> int | None:
    """Word the error of a line that looks like a mistyped command, and return the exit code; None for any other.

    Nothing is run again. The line keeps its exit code, which a script may test, unless its cluster is a keyword.
    """
    from clussvc.model.security.secrets import masked_text
    from cluster_cli.verbs import errors, guesses, mistakes

    message, exit_code = "", execution.exit_code(report.status)
    if report.code == "unknown-cluster":
        message = mistakes.of_unknown_cluster(words)
        if message and guesses.is_keyword(words[0]):
            exit_code = errors.ExitCode.USAGE
    elif report.code.endswith("-not-found") and (advice := mistakes.for_missing_object(words)):
        message = f"{report.message} {advice}"
    if not message:
        return None
    if as_data:
        streams.print_error(f"Note: {masked_text(message)}")
        return None
    errors.print_failure(masked_text(message))
    return exit_code
