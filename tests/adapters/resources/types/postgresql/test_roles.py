"""The cluster's sessions survive a demoted user and a dropped maintenance database."""

# ruff: noqa: F811 -- fixtures are imported

import pytest

from clussvc.model.monitor_messages import EventReported
from tests.adapters.resources.types.postgresql.test_replication import home  # noqa: F401
from tests.adapters.resources.types.postgresql.test_safety import node  # noqa: F401
from tests.adapters.resources.types.postgresql.test_shared_disk import driver, needs_postgresql, new_data  # noqa: F401
from tests.waiting import wait_until

pytestmark = [pytest.mark.suite("adapters"), needs_postgresql]

USERS = "select distinct usename from pg_stat_activity where application_name = 'clussvc'"


def test_all_sessions_leave_a_demoted_user(node):
    node.up()
    with node.home.connect(60) as session:
        if int(session.query("show server_version_num")[0][0]) >= 160_000:
            pytest.skip("this version refuses to demote its first superuser")
        wait_until(lambda: session.query("select 1 from pg_roles where rolname = 'clussvc_local'"), "the role exists")
        session.query("alter role postgres nosuperuser")

    with node.home.connect(60) as session:
        wait_until(lambda: session.query(USERS) == [("clussvc_local",)], "the cluster uses only its own role")


def test_a_dropped_maintenance_database_is_created_again(node):
    node.up()
    server = node.home.postmaster_pid()
    with node.home.connect(60, database="template1") as session:
        wait_until(lambda: session.query("select 1 from pg_roles where rolname = 'clussvc_local'"), "the role exists")
        session.query("drop database postgres with (force)")

    node.driver.wait(EventReported, lambda event: "create database postgres" in event.text)

    node.query("select 1")
    assert node.home.postmaster_pid() == server
