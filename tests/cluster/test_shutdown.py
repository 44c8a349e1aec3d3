"""Machines that shut down one after another, and boot in another order."""

import json

from cluster_cli.lab.lab import Lab
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE
from tests.waiting import wait_until

PROGRAM = """
trap 'sleep 3; echo saved >>$0.state; exit' TERM
echo started >>$0.state
while :; do sleep 1; done
"""


def test_the_last_node_saves_its_state_and_any_majority_starts_again(directory, tmp_path):
    program, state = tmp_path / "app", tmp_path / "app.state"
    program.write_text(PROGRAM)
    state.touch()
    resource = {"Type": "Generic Application", "Parameters": {"CommandLine": f"sh {program}"}}
    (tmp_path / "g.yaml").write_text(json.dumps({"groups": {"G": {"Resources": {"App": resource}}}}))
    with Lab(directory=directory) as lab:
        cluster = ConsistentCluster(lab)
        cluster.form(LONG_LEASE)
        first, second, third = lab.nodes
        cluster.command(f"/apply:{tmp_path}/g.yaml", "/yes")
        cluster.command("group", "G", "/online:NODE1", "/wait:60")
        wait_until(lambda: state.read_text().split() == ["started"], "the program handles signals")

        for node in (third, second):
            node.stop_service()
            node.wait_service_exit()
        assert state.read_text().split() == ["started", "saved"]
        first.stop_service()
        first.wait_service_exit()

        third.start_service()
        second.start_service()
        wait_until(lambda: state.read_text().split() == ["started", "saved", "started"], "the program runs again")
