"""Machines that shut down one after another, and boot in another order."""

import json
import re
from pathlib import Path

from cluster_cli.lab.lab import Lab
from tests.cluster.conftest import short_directory
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.resources.replication_support import DATA, NEEDS_POSTGRESQL
from tests.cluster.timing import LONG_LEASE
from tests.lab.replicated_database import GROUP, MOUNT_POINT, PROGRAMS, Database
from tests.waiting import wait_until

PROGRAM = """
trap 'sleep 3; echo saved >>$0.state; exit' TERM
echo started >>$0.state
while :; do sleep 1; done
"""
CLIENT = f"""
save() {{ sleep 3; {PROGRAMS}/psql -h {MOUNT_POINT} -U postgres -c 'insert into saved values (1)'; }}
trap 'save && touch $0.committed; exit' TERM
touch $0.started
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


@NEEDS_POSTGRESQL
def test_a_program_commits_while_it_stops_and_postgresql_shuts_down_cleanly():
    with short_directory() as name, Lab(directory=Path(name)) as lab:
        database = Database(lab, cluster=ConsistentCluster(lab))
        database.cluster.form(LONG_LEASE)
        database.create()
        first, second, third = lab.nodes
        database.wait_in_sync(first, second, third)
        database.query(first, "create table saved (n int)")
        program = Path(name) / "saver"
        program.write_text(CLIENT)
        create = ("/create", f"/group:{GROUP}", "/type:Generic Application", "/priv", f"CommandLine=sh {program}")
        database.command("res", "Client", *create)
        database.command("res", "Client", f"/adddep:{GROUP} Primary")
        database.command("res", "Client", "/online", "/wait:60")
        wait_until(Path(f"{program}.started").exists, "the program handles signals")

        for node in (third, second, first):
            node.stop_service()
            node.wait_service_exit(timeout_s=120)
            assert re.search(r"cluster state: +shut down", node.run(f"{PROGRAMS}/pg_controldata", DATA).stdout)
        assert Path(f"{program}.committed").exists()

        third.start_service()
        second.start_service()
        assert database.query(database.primary, "select n from saved") == "1"
