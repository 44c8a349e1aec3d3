"""Command lines that the previous release accepts have the same meaning now."""

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import click
import pytest

from cluster_cli.cluster_exe import syntax
from cluster_cli.cluster_exe.objects.cluster import CLUSTER
from cluster_cli.nlb import syntax as nlb_syntax
from cluster_cli.routing import grammar_words, is_linux_style
from cluster_cli.verbs import program
from tests.cli.command_lines import random_lines
from tests.releases.parse_lines import meaning
from tests.releases.released import PREVIOUS, released

pytestmark = [pytest.mark.suite("compatibility"), pytest.mark.slow]

FORMER_CLUSTER_NAMES = ("import", "monitor", "validate", "diagnose", "stress", "log", "mirror", "fileserver")


class Accepted(NamedTuple):
    """A line that a release accepts, with its meaning then and now. A refused line means None."""

    line: list[str]
    old: dict
    new: dict | None


@pytest.fixture(scope="module")
def typed():
    """Lines in which names resemble Linux-style commands, by the words that the grammar sees."""
    lines = [*random_lines(seed=32, count=10_000), *([option.name] for option in CLUSTER.options)]
    return {("cluster", *grammar_words(line)): line for line in lines}


@pytest.fixture(scope="module")
def accepted(typed):
    """The lines that the release accepts."""
    directory = released(PREVIOUS.commit)
    answer = subprocess.check_output(
        [sys.executable, Path(__file__).with_name("parse_lines.py")],
        cwd=directory,
        env={**os.environ, "PYTHONPATH": str(directory)},
        input=json.dumps(list(typed)),
        text=True,
    )
    lines = [Accepted(line, old, meaning_now(line)) for line, old in json.loads(answer)]
    assert len(lines) > 3_000
    return lines


def meaning_now(line):
    try:
        return meaning((nlb_syntax if line[0] == "nlb" else syntax).parse(line[1:]))
    except syntax.SyntaxProblem:
        return None


def linux_style_parameters(line):
    """Return the parameters of a complete and valid Linux-style command, or None."""
    try:
        return program.parameters(line) if program.split(line).is_complete else None
    except click.ClickException:
        return None


def has_slash_option(line):
    """Return whether the line mixes the syntaxes, so that a Linux-style command would take an option for a name."""
    return any(word.startswith("/") and syntax.is_option(word) for word in line)


def test_accepted_lines_keep_their_meaning(accepted):
    """A line may be refused now, because a part of it was ignored. No cluster is named like an object any more."""
    kept = [case for case in accepted if case.new is not None and case.line[1] not in FORMER_CLUSTER_NAMES]

    assert len(kept) > 2_000
    assert [case for case in kept if case.new != case.old] == []


def test_accepted_lines_become_linux_style_only_if_they_are_valid_commands(accepted, typed):
    lines = [typed[tuple(case.line)] for case in accepted if tuple(case.line) in typed]
    lines = [line for line in lines if meaning_now(("cluster", *grammar_words(line)))]
    taken_over = [line for line in lines if is_linux_style(line) and not program.is_valid(grammar_words(line))]

    assert taken_over == []


def test_linux_style_commands_are_not_taken_over_by_the_grammar(accepted, typed):
    accepted_then = {tuple(line) for line, _, _ in accepted}
    newly_accepted = [line for words, line in typed.items() if words not in accepted_then and meaning_now(words)]
    taken_over = [line for line in newly_accepted if linux_style_parameters(line) is not None]

    assert [line for line in taken_over if not has_slash_option(line) and line[0] not in FORMER_CLUSTER_NAMES] == []
