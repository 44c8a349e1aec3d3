"""A database whose groups are restored over its data, and a synchronous set that forced quorum has outdated."""

from __future__ import annotations

import pytest

from tests.mariadb.support import NEEDS_MARIADB, mount_disk
from tests.waiting import wait_until

pytestmark = [NEEDS_MARIADB, pytest.mark.safety]

COUNT = "SELECT COUNT(*) FROM shop.numbers"


def insert(database, primary, first, last):
    database.sql(primary, f"INSERT INTO shop.numbers SELECT seq FROM shop.seq_{first}_to_{last}")


def test_restored_groups_promote_the_newest_data(database):
    primary, _, stale = database.roles()
    database.command("group", "set-owners", "DB", stale.name)
    assert not primary.cluster("config", "backup", "/run/backup.zip", "--unencrypted").returncode
    database.command("group", "stop", "DB Replicas", "--node", stale.name, "--force")
    insert(database, primary, 1, 100)
    for group in ("DB", "DB Replicas"):
        database.command("group", "stop", group, "--force")
        database.command("group", "delete", group, "--force")

    restored = primary.cluster("config", "restore", "/run/backup.zip", timeout_s=120)

    assert not restored.returncode, restored.stdout + restored.stderr
    assert database.roles()[0] is not stale
    for node in database.lab.nodes:
        database.wait_for_result(node, COUNT, "100")


def test_a_stale_node_is_not_promoted_after_a_forced_quorum(database):
    """Its old configuration names it as the last primary."""
    stale, *others = database.roles()
    stale.crash()

    def find_successor():
        state = database.state()
        return state.get("state") == "Online" and stale.name not in state["in_step"] and state["node"]

    wait_until(find_successor, "another node is the primary", limit_s=60)
    successor = database.lab.named(database.state()["node"])
    insert(database, successor, 101, 200)
    expected = database.sql(successor, COUNT)
    for node in others:
        node.crash()

    stale.boot()
    mount_disk(stale)
    stale.start_service(f"/forcequorum:{stale.name}")
    for node in others:
        database.command("node", node.name, "/confirmdown", "/yes")

    database.wait_for_text("may be the newest", "status")
    for node in others:
        database.boot(node)
    assert expected == database.sql(database.roles()[0], COUNT)
