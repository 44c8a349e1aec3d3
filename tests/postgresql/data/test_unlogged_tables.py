"""The rows of unlogged tables in planned restarts and moves of a whole cluster."""

from __future__ import annotations

from cluster_cli.lab.lab import Lab
from tests.lab.replicated_database import Database
from tests.postgresql.support import await_result, roles, run, sql
from tests.waiting import wait_until

ROWS = "select count(*) from cache"


def test_unlogged_rows_survive_restarts_and_a_move_needs_consent(directory):
    with Lab(directory=directory) as lab:
        database = Database(lab)
        database.cluster.form("vm")
        database.create()
        database.settle()
        primary, other, _ = roles(database)
        sql(primary, "create unlogged table cache as select generate_series(1, 1000) as n")
        wait_until(lambda: "postgres.public.cache" in primary.cluster("status").stdout, "status names the table")

        def check_rows():
            database.settle()
            assert primary is database.primary
            assert "1000" == sql(primary, ROWS)
            assert "public.cache" in run(primary, "group", "move", "SQL", other.name, status=1)

        check_rows()
        run(primary, "resource", "restart", "SQL Primary")
        check_rows()
        run(primary, "resource", "restart", "SQL Replica")
        check_rows()
        run(primary, "deploy", "set", "SQL Replica", "Settings.shared_buffers=64MB", "--min-healthy", "1s")
        check_rows()
        assert "64MB" == sql(primary, "show shared_buffers")
        for words in (("stop", "SQL"), ("stop", "SQL Replicas"), ("start", "SQL Replicas"), ("start", "SQL")):
            run(primary, "group", *words)
        check_rows()
        run(primary, "stop", "--all", "--force")
        for node in lab.nodes:
            node.wait_service_exit()
        for node in lab.nodes:
            database.start(node)
        check_rows()

        run(primary, "group", "move", "SQL", other.name, "--force")
        await_result(other, ROWS, "0")
