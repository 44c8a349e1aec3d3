"""cluster.exe syntax on real nodes: each line of ``old_script.txt`` succeeds and prints the text after the bar.

Commands that create, stop, evict or clean up a node, change the quorum or delete a type have their own tests.
"""

import shlex
from pathlib import Path

import pytest

from cluster_cli.lab.cluster import run_cli

pytestmark = pytest.mark.suite("services")


def test_every_line_of_a_cluster_exe_script_succeeds(cluster):
    wrong = []
    for line in Path(__file__).with_name("old_script.txt").read_text().splitlines():
        args, _, expected = line.partition(" |")
        completed = run_cli(cluster.lab[1].socket, shlex.split(args))
        if completed.returncode or expected.strip() not in completed.stdout + completed.stderr:
            wrong.append(f"{line}\n{completed.stdout}{completed.stderr}")
    assert not wrong, "\n".join(wrong)
