"""Decides whether a command line has the cluster.exe syntax or is a Linux-style command (:mod:`cluster_cli.verbs`).

The words alone decide, before either parser runs. A line with a slash option is cluster.exe. Any other line that begins
with a command is that command, whether or not its arguments are valid. What remains, such as ``group WEB``, is
cluster.exe again.
"""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from typing import Final

from clussvc.model.reports import Report
from cluster_cli import streams
from cluster_cli.cluster_exe import derived, execution
from cluster_cli.cluster_exe.objects import OBJECT_KEYWORDS
from cluster_cli.cluster_exe.spec import ObjectSpec
from cluster_cli.cluster_exe.syntax import SyntaxProblem, is_option, keyword_of, parse
from cluster_cli.commands import is_derived
from cluster_cli.verbs.words import Words, has_slash_option, split_words

_WITH_ONE_LINE_ERRORS: Final = ("explain", "simulate")
"""Commands that cluster.exe lacks, and that both syntaxes share if the line has no option with a slash."""
_HELP: Final = (("--help",), ("-h",))


def is_linux_style(args: Sequence[str]) -> bool:
    """Return whether the line is a Linux-style command. click is not loaded."""
    if {"--complete", "--version"} & {*itertools.takewhile(lambda arg: arg != "--", args)}:
        return False
    if _is_object_with_slash_option(args):
        return False
    line = split_words(args)
    if has_slash_option(line):
        return False
    if not line.path:
        return line.rest in (*_HELP, ("help",))
    spec = OBJECT_KEYWORDS.get(line.path[0])
    if line.command is not None:
        return spec is None or len(line.path) > 1 or _has_linux_option(line, spec)
    if line.rest in _HELP:
        return True
    if is_derived(line.path[0]):
        return not _is_derived_action(line, args)
    return spec is None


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
    return not {"--help", "-h", "--"}.isdisjoint(line.rest)


def _is_derived_action(line: Words, args: Sequence[str]) -> bool:
    """Return whether a subject without a verb stands alone, or has a cluster.exe action as in ``token --list``."""
    if grammar_words(args) in (line.path, (*line.path, "--help")):
        return True
    spec = derived.object_of(line.path[0])
    options = (spec.option(keyword_of(word)) for word in line.before_separator if is_option(word))
    return any(option and option.command for option in options)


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
    from cluster_cli.verbs import errors, program

    line = program.split(args)
    if line.rest and not line.is_complete:
        from clussvc.model.security.secrets import masked_text
        from cluster_cli.verbs import mistakes

        if message := mistakes.of_missing_verb(line):
            errors.print_failure(masked_text(message))
            return errors.ExitCode.USAGE
    return program.run(args)


def run_cluster_exe(words: tuple[str, ...], output: str = "text", socket_path: str | None = None) -> int:
    """Run a line of the cluster.exe syntax. If it fails and resembles a Linux-style command, point to that command."""
    has_options = any(is_option(word) and word.startswith("/") for word in words)
    if words[:1] == ("help",) and not has_options:
        return run_linux_style([*words[1:], "--help"])
    as_data = output in ("json", "yaml")

    def on_failure(report: Report) -> int | None:
        return _answer_mistake(words, report, as_data=as_data)

    return execution.execute(
        words,
        json=as_data,
        socket_path=socket_path,
        yaml=output == "yaml",
        on_failure=None if has_options else on_failure,
    )


def _answer_mistake(words: Sequence[str], report: Report, *, as_data: bool) -> int | None:
    """Word the error of a line that looks like a mistyped command, and return the exit code; None for any other.

    Nothing is run again. A valid cluster.exe line keeps its exit code, which a script may test.
    """
    from clussvc.model.security.secrets import masked_text
    from cluster_cli.verbs import errors, mistakes

    accepted = _is_accepted(words)
    message = mistakes.of_failed_line(words, report.code) if accepted else mistakes.of_refused_line(words)
    if not message:
        if words and words[0] in _WITH_ONE_LINE_ERRORS:
            message = report.message
        elif not accepted:
            message = masked_text(mistakes.of_unknown_command(words))
        if as_data or not message:
            return None
        errors.print_failure(message)
        return execution.exit_code(report.status)
    if as_data:
        streams.print_error(f"Note: {masked_text(message)}")
        return None
    errors.print_failure(masked_text(message))
    return execution.exit_code(report.status) if accepted else errors.ExitCode.USAGE
