"""The creation of a replica's slot, which the primary and the replica can attempt at the same time."""

# ruff: noqa: F811 -- fixtures are imported

from concurrent.futures import ThreadPoolExecutor

import pytest

from clussvc.model.errors import ClusterError
from clussvc.resources.types.postgresql.replication.sync import create_slot, create_slot_sql
from clussvc.resources.types.postgresql.server.connection import SqlSession
from tests.adapters.resources.types.postgresql.test_connection import PORT, server  # noqa: F401
from tests.adapters.resources.types.postgresql.test_shared_disk import needs_postgresql, new_data  # noqa: F401
from tests.waiting import wait_until

pytestmark = needs_postgresql

CREATION_WAITS_FOR_A_LOCK = """
create function public.pg_create_physical_replication_slot(slot name) returns void language sql as
  'select pg_advisory_xact_lock(1); select pg_catalog.pg_create_physical_replication_slot(slot)';
set search_path = public, pg_catalog
"""


def connect(server):
    return SqlSession(server, PORT, "postgres", limit_s=60)


def test_a_slot_that_appears_after_the_check_is_accepted(server):
    with connect(server) as primary, ThreadPoolExecutor() as pool, connect(server) as replica:
        primary.query(CREATION_WAITS_FOR_A_LOCK)
        replica.query("select pg_advisory_lock(1)")
        creation = pool.submit(create_slot, primary.query, "NODE2")
        wait_until(lambda: replica.query("select pid from pg_locks where not granted"), "the primary has found no slot")

        replica.query(create_slot_sql("NODE2"))
        replica.query("select pg_advisory_unlock(1)")
        creation.result()

        assert ("clussvc_node2",) in primary.query("select slot_name from pg_replication_slots")


def test_a_lasting_failure_is_reported(server):
    with connect(server) as primary:
        primary.query("create role plain; set role plain")

        with pytest.raises(ClusterError, match="replication slots"):
            create_slot(primary.query, "NODE3")
