"""Decides whether a command line has the cluster.exe syntax or is a Linux-style command (:mod:`cluster_cli.verbs`).

The line alone decides, whatever the cluster's objects are called. A valid command, such as ``group list``, wins over
the cluster.exe grammar, which would take one of its words for the name of an object or a cluster. ``--help`` and
``--``, which cluster.exe lacks, also select a command. Any other line that the grammar accepts keeps that meaning.
"""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from typing import Final

from clussvc.model.reports import Report
from cluster_cli import streams
from cluster_cli.cluster_exe import execution
from cluster_cli.cluster_exe.syntax import SyntaxProblem, is_option, parse

_WITH_ONE_LINE_ERRORS: Final = ("explain", "simulate")
"""Commands that cluster.exe lacks, and that both syntaxes share if the line has no option with a slash."""


def is_linux_style(args: Sequence[str]) -> bool:
    """Return whether the line is a Linux-style command. click is not loaded for a valid line with a slash option."""
    if {"--complete", "--version"} & {*itertools.takewhile(lambda arg: arg != "--", args)}:
        return False
    words = grammar_words(args)
    accepted = _is_accepted(words)
    if accepted and "--" not in args and _is_command_read_as_name(words):
        return True
    if accepted and "--help" not in args and "--" not in args:
        return False
    from cluster_cli.verbs import program

    return program.overrides_grammar(args) if accepted else program.recognizes(args)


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


def _has_slash_option(words: Sequence[str]) -> bool:
    return any(is_option(word) and word.startswith("/") for word in words)


def _is_command_read_as_name(words: Sequence[str]) -> bool:
    """Return whether the line is a valid command, one of whose words the grammar reads as a name."""
    if _has_slash_option(words):
        return False
    line = parse(words)
    if line.cluster is None and not line.args:
        return False
    from cluster_cli.verbs import program

    has_verb = len(program.split(words).path) > 1
    return (line.cluster == words[0] or has_verb) and program.is_valid(words)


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
    has_options = _has_slash_option(words)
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
    """Answer a failed line that was meant as a Linux-style command, and return the exit code; None for any other.

    A valid cluster.exe line keeps its exit code in scripts, which may use it to test whether an object exists.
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
