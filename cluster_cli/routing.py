"""Decides whether a command line has the cluster.exe syntax or is a Linux-style command (:mod:`cluster_cli.verbs`).

A line that the cluster.exe grammar accepts keeps that meaning, whatever its objects are called. Only ``--help`` and
``--``, which cluster.exe does not have, select a Linux-style command although the grammar accepts the other words. The
decision depends on the words alone, never on which clusters or groups exist. The exception is ``rebalance`` with
options that both syntaxes have: it is the command unless a cluster has that name. ``mirror list`` always lists, because
no release has given it another meaning.
"""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from typing import Final

from clussvc.admin.client import CommandRefused, connect
from clussvc.model.errors import ClusterError
from clussvc.model.reports import Report
from clussvc.model.security.secrets import masked_text
from cluster_cli import execution, impact, streams
from cluster_cli.grammar.syntax import SyntaxProblem, parse

_WITH_ONE_LINE_ERRORS: Final = ("explain", "simulate")
"""Commands that cluster.exe lacks, and that both syntaxes share if the line has no option with a slash."""


def is_linux_style(args: Sequence[str]) -> bool:
    """Return whether the line is a Linux-style command. click is not loaded for a line that the grammar accepts."""
    if {"--complete", "--version"} & {*itertools.takewhile(lambda arg: arg != "--", args)}:
        return False
    words = grammar_words(args)
    if words == ("mirror", "list"):
        return True
    accepted = _is_accepted(words)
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


def run_linux_style(args: Sequence[str]) -> int:
    """Run a Linux-style command, and return its exit code."""
    from cluster_cli.verbs import errors, program

    line = program.split(args)
    if line.rest and not line.is_complete:
        from cluster_cli.verbs import mistakes

        if message := mistakes.of_missing_verb(line):
            errors.print_failure(masked_text(message))
            return errors.ExitCode.USAGE
    return program.run(args)


def run_cluster_exe(words: tuple[str, ...], output: str = "text", socket_path: str | None = None) -> int:
    """Run a line of the cluster.exe syntax. If it fails and resembles a Linux-style command, point to that command."""
    if _means_rebalance(words, socket_path):
        output_option = () if output == "text" else ("--output", output)
        return run_linux_style([*words, *output_option, *(("--socket", socket_path) if socket_path else ())])
    as_data = output in ("json", "yaml")

    def on_failure(report: Report) -> int | None:
        return _answer_mistake(words, report, socket_path, as_data=as_data)

    has_options = any(word.startswith("/") for word in words)
    return execution.execute(
        words,
        json=as_data,
        socket_path=socket_path,
        yaml=output == "yaml",
        on_failure=None if has_options else on_failure,
    )


def _means_rebalance(words: Sequence[str], socket_path: str | None) -> bool:
    """Return whether the line is a valid ``cluster rebalance``, and no cluster named "rebalance" is known."""
    if not words or words[0] != "rebalance":
        return False
    import click

    from cluster_cli.verbs import program

    try:
        program.parameters(words)
        connect(words[0], socket_path=socket_path, plain=True).close()
    except (click.ClickException, CommandRefused):
        return False
    except ClusterError as error:
        return error.code == "unknown-cluster"
    return False


def _answer_mistake(words: Sequence[str], report: Report, socket_path: str | None, *, as_data: bool) -> int | None:
    """Answer a failed line that was meant as a Linux-style command, and return the exit code; None for any other.

    A valid cluster.exe line keeps its exit code in scripts, which may use it to test whether an object exists.
    """
    from cluster_cli.verbs import errors, mistakes, program

    accepted = _is_accepted(words)
    message = mistakes.of_failed_line(words, report.code) if accepted else mistakes.of_refused_line(words)
    if not message:
        if as_data or not words or words[0] not in _WITH_ONE_LINE_ERRORS:
            return None
        errors.print_failure(report.message)
        return execution.exit_code(report.status)
    if as_data:
        streams.print_error(f"Note: {masked_text(message)}")
        return None
    is_list = mistakes.names_missing_object(words, report.code) and program.split(words).path[-1] == "list"
    if is_list and impact.at_terminal():
        return run_linux_style([*words, "--all", *(("--socket", socket_path) if socket_path else ())])
    errors.print_failure(masked_text(message))
    return execution.exit_code(report.status) if accepted else errors.ExitCode.USAGE
