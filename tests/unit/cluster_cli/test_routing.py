"""The choice between the cluster.exe syntax and the Linux-style commands."""

import shlex

import pytest

from cluster_cli import routing
from cluster_cli.verbs import program
from tests.cli.command_lines import is_accepted, random_lines, words_for_grammar


@pytest.mark.suite("exhaustive")
def test_a_line_that_the_grammar_accepts_keeps_its_meaning_unless_it_is_a_valid_command():
    lines = random_lines(seed=32, count=4_000)
    accepted = [line for line in lines if is_accepted(line)]

    assert sum(program.split(line).is_complete for line in accepted) > 300, "too few lines look like both syntaxes"
    assert sum(map(routing.is_linux_style, lines)) > 1_000
    taken = {routing.grammar_words(line) for line in accepted if routing.is_linux_style(line)}
    assert taken and all(map(program.is_valid, taken))
    assert [] == [line for line in accepted if routing.grammar_words(line) != words_for_grammar(line)]


@pytest.mark.parametrize(
    "line",
    [
        "status /ver",
        "status --version",
        "config node",
        "group move /online",
        "group move --online",
        "node drain",
        "node stop --force",
        "events --since 1h",
        "shutdown",
        "group move /?",
        "group WEB --help",
        "group move /online --help",
        "-- group list",
        "group -- list",
        # Mistakes in this syntax get its errors.
        "group Cluster Group",
        "group move WEB /offline",
        "group move /bogus",
        "status /bogus",
    ],
)
def test_cluster_exe_syntax(line):
    assert not routing.is_linux_style(shlex.split(line))


@pytest.mark.parametrize(
    "line",
    [
        "status",
        "status --output json",
        "--output json status",
        "--cluster PROD status",
        "status WEB",
        "status --reason x",
        "stop",
        "stop --force",
        "status group",
        "group list",
        "group list --output json",
        "node drain --wait NODE2",
        "resource list --group WEB",
        "undo",
        "status -- group",
        "group move move",
        "group list --",
        "mirror list",
        "group show -- --online",
        "group show -- /online",
        "res set APP Port=8080",
        "resource add-checkpoint APP /type",
        "config export /export",
        "log export /srv",
        "quorum set disk --path /backup",
        "--help",
        "group --help",
        "group move --help",
        "group move WEB --help",
    ],
)
def test_linux_style(line):
    assert routing.is_linux_style(shlex.split(line))
