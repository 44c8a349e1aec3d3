"""Decides whether a command line has the cluster.exe syntax or is a Linux-style command (:mod:`cluster_cli.verbs`).

A line that the cluster.exe grammar accepts keeps that meaning, whatever its objects are called. If it fails because it
took a command's word for the name of an object or a cluster that does not exist, as ``group list`` does, it is run as
that command. So it is if the cluster cannot be asked. Only ``--help`` and ``--``, which cluster.exe does not have,
select a command at once. ``mirror list`` always lists, because no release has given it another meaning.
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
_CANNOT_ASK: Final = ("service-not-running", "access-denied", "cannot-connect")
"""Failures that leave open whether an object or a cluster is named like a command."""


def is_linux_style(args: Sequence[str]) -> bool:
    """Return whether the line is a Linux-style command. click is not loaded for a line that the grammar accepts."""
    if {"--complete", "--version"} & {*itertools.takewhile(lambda arg: arg != "--", args)}:
        return False
    words = grammar_words(args)
    if words == ("mirror", "list"):
        return True
    accepted = _is_accepted(words)
    if accepted and words[:1] == ("patch",) and words[1:] and words[1].startswith("--"):
        from cluster_cli.verbs.program import is_valid

        # The grammar also reads a line such as 'patch --force', as an option for a cluster with that name.
        accepted = not is_valid(args) or execution.is_cluster("patch", None)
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


def _takes_command_for_name(words: Sequence[str]) -> bool:
    """Return whether the grammar reads a word of a Linux-style command as the name of a cluster or an object."""
    from cluster_cli.verbs import program

    line = parse(words)
    return any(name in program.split(words).path for name in (line.cluster, *line.args[:1]))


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

    def on_failure(report: Report) -> int | None:
        options = (
            *(() if output in ("text", "table") else ("--output", output)),
            *(("--socket", socket_path) if socket_path else ()),
        )
        return _answer_mistake(words, report, options, as_data=as_data)

    as_data = output in ("json", "yaml")
    has_options = any(is_option(word) and word.startswith("/") for word in words)
    return execution.execute(
        words,
        json=as_data,
        socket_path=socket_path,
        yaml=output == "yaml",
        on_failure=None if has_options else on_failure,
    )


def _answer_mistake(words: Sequence[str], report: Report, options: Sequence[str], *, as_data: bool) -> int | None:
    """Answer a failed line that was meant as a Linux-style command, and return the exit code; None for any other.

    A valid cluster.exe line keeps its exit code in scripts, which may use it to test whether an object exists.
    """
    from cluster_cli.verbs import errors, mistakes, program

    accepted = _is_accepted(words)
    misread = accepted and (report.code == "unknown-cluster" or mistakes.names_missing_object(words, report.code))
    misread = misread or (accepted and report.code in _CANNOT_ASK and _takes_command_for_name(words))
    if words and words[0] == "help" and (misread or not accepted):
        return run_linux_style([*words[1:], "--help"])
    if misread and program.is_valid(words):
        code = run_linux_style([*words, *options])
        return execution.exit_code(report.status) if code == errors.ExitCode.USAGE else code
    from clussvc.model.security.secrets import masked_text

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
