"""The forms of cluster.exe on real nodes: each line of ``old_script.txt`` succeeds, and says what follows the bar.

Those that make, stop, evict or clean up a node, change the quorum or delete a type, have tests of their own.
"""

import shlex
from pathlib import Path

from laboratory.formation import typed


def test_it_runs_to_its_end(cluster):
    wrong = []
    for line in Path(__file__).with_name("old_script.txt").read_text().splitlines():
        words, _, expected = line.partition(" |")
        done = typed(cluster.lab[1].socket, shlex.split(words))
        if done.returncode or expected.strip() not in done.stdout + done.stderr:
            wrong.append(f"{line}\n{done.stdout}{done.stderr}")
    assert not wrong, "\n".join(wrong)
