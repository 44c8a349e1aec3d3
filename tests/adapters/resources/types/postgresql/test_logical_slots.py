"""Logical slots that stay behind in a switchover."""

# ruff: noqa: F811 -- fixtures are imported

from __future__ import annotations

import pytest

from clussvc.model.monitor_messages import WarningChanged
from tests.adapters.resources.types.postgresql.test_replication import home  # noqa: F401
from tests.adapters.resources.types.postgresql.test_safety import ONLINE, Node, node  # noqa: F401
from tests.adapters.resources.types.postgresql.test_shared_disk import driver, needs_postgresql, new_data  # noqa: F401

pytestmark = [pytest.mark.suite("adapters"), pytest.mark.safety, needs_postgresql]

KEY = "move-loses-data:slots"


def test_a_permanent_logical_slot_guards_a_move_until_it_is_dropped(node: Node) -> None:
    node.set(Settings=("wal_level=logical",))
    node.up()
    node.query("select pg_create_physical_replication_slot('archive')")
    with node.home.connect() as session:
        session.query("select pg_create_logical_replication_slot('passing', 'pgoutput', true)")
        node.query("select pg_create_logical_replication_slot('orders', 'pgoutput')")
        node.stop(node.leader)

    risk = [report for report in node.driver.received(WarningChanged) if report.key == KEY][-1]
    assert node.leader.resource == risk.resource
    assert ["orders"] == [name for name in ("orders", "archive", "passing") if name in risk.text]

    assert ONLINE is node.promote().state
    node.query("select pg_drop_replication_slot('orders')")
    node.driver.wait(WarningChanged, lambda report: report.key == KEY and not report.text)
