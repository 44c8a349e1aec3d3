"""A restore does not depend on its command, excludes a second one, and survives a power cut."""

import signal

import pytest

from cluster_cli.lab.lab import eventually
from tests.postgresql.backup_site import needs_pgbackrest, running_site
from tests.postgresql.interruptions import await_operation, begin, last_operation

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.xdist_group("restore operation"), needs_pgbackrest]
COUNT = "select count(*) from numbers"


@pytest.fixture(scope="module")
def site(directory):
    with running_site(directory) as site:
        site.sql("create table numbers (n int)")
        site.do(
            "setup-backups",
            "--unencrypted",
            "--repository",
            site.repository,
            "--full",
            "never",
            "--incremental",
            "never",
        )
        yield site


def fill(site, *points):
    """Make the table have 100 rows at the first restore point, 200 at the second, and 100 more at the end."""
    site.wait_in_sync(*site.lab.nodes)
    site.sql("truncate numbers")
    for point in (*points, None):
        site.sql("insert into numbers select generate_series(1, 100)")
        if point:
            site.sql(f"select pg_create_restore_point('{point}')")


def test_the_second_of_two_restores_is_refused_and_the_undo_belongs_to_the_first(site):
    fill(site, "c", "d")
    rows = {"c": "100", "d": "200"}
    commands = {
        point: begin(node, "restore", "SQL", "--name", point, "--node", node.name, "--force")
        for point, node in zip(rows, site.lab.nodes, strict=False)
    }
    outputs = {point: command.communicate(timeout=150)[0] for point, command in commands.items()}

    winner, loser = sorted(rows, key=lambda point: commands[point].returncode)
    assert not commands[winner].returncode, outputs
    assert f"Operation {last_operation(site.lab[1])['number']} (restore of SQL)" in outputs[loser]
    assert rows[winner] == site.sql(COUNT)
    site.do("restore", "--undo", "--force")
    assert "300" == site.sql(COUNT)


def test_a_restore_finishes_after_ctrl_c(site):
    fill(site, "interrupted")
    with begin(site.lab[1], "restore", "SQL", "--name", "interrupted", "--force") as command:
        eventually(lambda: not site.query(site.lab[1], "select 1"), "the database has stopped", timeout_s=90)
        command.send_signal(signal.SIGINT)
        assert "continues in the cluster" in command.stdout.read()

    assert "succeeded" == (row := await_operation(site.lab[1]))["status"], row
    assert "100" == site.sql(COUNT)


def test_a_restore_finishes_after_a_power_cut_of_all_nodes(site):
    fill(site, "blackout")
    node = site.lab[3]
    earlier = set(node.directory.glob("sql/data.before-restore-*"))
    with begin(site.lab[1], "restore", "SQL", "--name", "blackout", "--node", node.name, "--force") as command:
        eventually(
            lambda: set(node.directory.glob("sql/data.before-restore-*")) - earlier, "the exchange", timeout_s=90
        )
        for machine in site.lab.nodes:
            machine.crash()
        command.kill()
        assert "was restored" not in command.stdout.read()
    for machine in site.lab.nodes:
        site.boot(machine)

    row = await_operation(site.lab[1])

    assert "succeeded" == row["status"], row
    assert "100" == site.sql(COUNT)
    holders = [kept["node"] for kept in site.do("kept") if kept["label"] == row["result"]["kept"]]
    assert ["NODE1", "NODE2", "NODE3"] == sorted(holders)
    site.do("restore", "--undo", "--force")
    assert "200" == site.sql(COUNT)
