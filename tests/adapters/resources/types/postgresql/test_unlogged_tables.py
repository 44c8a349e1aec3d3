"""Unlogged tables in restarts, crashes and moves of a replicated server."""

# ruff: noqa: F811 -- fixtures are imported

from __future__ import annotations

import pytest

from clussvc.model.monitor_messages import TerminateResource, WarningChanged
from clussvc.resources.types.postgresql.monitoring.unlogged import ROWS_AT_RISK
from clussvc.resources.types.postgresql.server import unlogged_rows
from tests.adapters.resources.conftest import wait_until
from tests.adapters.resources.types.postgresql.test_replication import home  # noqa: F401
from tests.adapters.resources.types.postgresql.test_safety import (  # noqa: F401
    OFFLINE,
    ONLINE,
    Node,
    as_postgres,
    node,
)
from tests.adapters.resources.types.postgresql.test_shared_disk import driver, needs_postgresql, new_data  # noqa: F401

pytestmark = [pytest.mark.suite("adapters"), pytest.mark.safety, needs_postgresql]

ROWS = "select count(*) from u"
FILL = "insert into u (place, note) select point(n % 97, n % 89), 'x' from generate_series(1, 5000) as n"


@pytest.fixture
def filled(node: Node) -> Node:
    """Provide a primary with an unlogged table that has a sequence, TOAST data and indexes in two tablespaces."""
    space = node.home.directory.parent / "space"
    as_postgres("mkdir", space)
    node.up()
    node.query(f"create tablespace space location '{space}'")
    node.query("create unlogged table u (n serial primary key, place point, note text)")
    node.query("create index on u using gist (place) tablespace space")
    node.query(FILL)
    node.query("update u set note = (select string_agg(md5(n::text), '') from u) where n = 1")
    node.query("vacuum u")
    return node


def leftovers(node: Node) -> list[object]:
    directories = unlogged_rows.database_directories(node.home.data)
    files = [file for directory in directories for file in directory.glob("pgsql_tmp.*")]
    return [*files, *node.home.directory.glob(unlogged_rows.RECORD)]


def test_rows_survive_clean_restarts_but_no_crash(filled: Node) -> None:
    node = filled
    digest = "select md5(string_agg(u::text, '' order by n)) from u"
    before = node.query(digest)

    node.stop(node.leader)
    assert ONLINE is node.promote().state
    assert before == node.query(digest)
    node.down()
    node.start_copy()
    node.stop(node.copy)
    node.up()
    assert before == node.query(digest)
    assert not leftovers(node)

    node.query(FILL)
    with node.home.connect() as session:
        by_index = "select count(*) from public.u where place <@ box '(-1,-1),(99,99)'"
        assert [("10000",)] == session.query(f"set enable_seqscan = off; set enable_bitmapscan = off; {by_index}")

    node.driver.send(TerminateResource(resource=node.leader.resource, epoch=node.epoch))
    node.driver.wait_state(node.leader, OFFLINE)
    assert ONLINE is node.promote().state
    assert "0" == node.query(ROWS)


def test_rows_are_dropped_once_another_primary_is_known(filled: Node) -> None:
    node = filled
    node.down()
    node.start_copy()
    assert leftovers(node)

    end = node.query("select pg_last_wal_replay_lsn()")
    history = (node.home.data / "pg_wal/00000002.history").read_text()
    node.home.write("data/pg_wal/00000003.history", f"{history}2\t{end}\tpromoted elsewhere\n")

    wait_until(lambda: not leftovers(node), "their space is freed", limit_s=30)
    assert ONLINE is node.promote().state
    assert "0" == node.query(ROWS)


def test_a_promotion_that_is_interrupted_before_it_begins_loses_nothing(filled: Node) -> None:
    node = filled
    node.down()
    node.start_copy()
    with pytest.raises(InterruptedError), unlogged_rows.restoring(None, node.home):
        raise InterruptedError
    node.stop(node.copy)

    node.up()

    assert "5000" == node.query(ROWS)
    assert not leftovers(node)


def test_only_rows_that_are_not_disposable_guard_a_move(filled: Node) -> None:
    node = filled

    def await_risk(*, is_raised: bool) -> None:
        change = node.driver.wait(WarningChanged, lambda each: each.key == ROWS_AT_RISK)
        assert (node.leader.resource, is_raised) == (change.resource, "postgres.public.u" in change.text)

    await_risk(is_raised=True)
    node.query("delete from u")
    await_risk(is_raised=False)
    node.query(FILL)
    await_risk(is_raised=True)
    node.query("comment on table u is 'A cache. clussvc: disposable'")
    await_risk(is_raised=False)
