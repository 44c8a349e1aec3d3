"""The choice between the cluster.exe syntax and the Linux-style commands."""

import shlex

import pytest

from cluster_cli import routing
from cluster_cli.cluster_exe.objects import OBJECT_KEYWORDS
from cluster_cli.verbs import program
from tests.cli.command_lines import is_accepted, random_lines, words_for_grammar


@pytest.mark.suite("exhaustive")
def test_a_valid_line_changes_its_syntax_only_if_it_begins_with_a_command():
    lines = random_lines(seed=32, count=4_000)
    accepted = [line for line in lines if is_accepted(line)]

    assert sum(program.split(line).is_complete for line in accepted) > 300, "too few lines look like both syntaxes"
    assert sum(map(routing.is_linux_style, lines)) > 1_000
    taken = [line for line in accepted if routing.is_linux_style(line)]
    assert taken and all(program.split(line).path for line in taken)
    assert [] == [line for line in accepted if routing.grammar_words(line) != words_for_grammar(line)]


def test_no_arguments_turn_a_command_into_a_name():
    commands = [path for path, _ in program.all_commands() if path[1:] or path[0] not in OBJECT_KEYWORDS]

    for rest in ((), ("WEB",), ("--status",), ("a", "b", "c", "d", "e"), ("/srv/web",), ("--", "/status")):
        assert [] == [path for path in commands if not routing.is_linux_style((*path, *rest))], rest


@pytest.mark.parametrize(
    "line",
    [
        "status /ver",
        "status --version",
        "config node /status",
        "history /ver",
        "group move /online",
        "group move --wait /online",
        "resource add-checkpoint /status",
        "postgresql status /status",
        "postgresql reinit NODE2 /reinit",
        "group WEB",
        "group WEB --online",
        "PROD group list",
        "operation",
        "token --list",
        "explain WEB --at 1h",
        "stress WEB --minutes 5",
        "validate WEB --report /r --output json",
        "import /cib.xml",
        "events --since 1h",
        "group move /?",
        "group move /online --help",
        "-- group list",
        "group -- list",
        # Mistakes in this syntax get its errors.
        "group WEB --online --offline",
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
        "config node",
        "group move --online",
        "node drain",
        "node stop --force",
        "validate --hosts a,b",
        "-o json validate",
        "explain --last WEB",
        "explain --at 1h WEB",
        "stress WEB --force",
        "deploy /app",
        "apply -f /app",
        "config import-from /version /list",
        "resource run APP /status",
        "resource add-file APP /online /offline",
        "file-server chown FILES anna /status",
        "group move WEB --reason /online",
        "quorum set disk --pth /export",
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
        "group WEB --help",
        "shutdown",
        "group Cluster Group",
        "",
        "group move --help",
        "group move WEB --help",
    ],
)
def test_linux_style(line):
    assert routing.is_linux_style(shlex.split(line))
