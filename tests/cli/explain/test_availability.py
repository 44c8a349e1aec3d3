"""``cluster availability`` after resources and groups have been moved or deleted."""

import csv

import pytest

from clussvc.admin.handlers import insight
from tests.cli.configuration.test_restore import APPLICATION, cluster
from tests.cli.fake_access import START_MS

__all__ = ["cluster"]


@pytest.fixture
def shop(cluster, monkeypatch):
    """WEB has had one failover. The log entries are a second apart, and the last was about an hour ago."""
    monkeypatch.setattr(insight, "wall_ms", lambda: START_MS + 3_600_000)
    cluster.access.planned = True
    cluster(f"res IP /create /group:WEB {APPLICATION}", "res APP /adddep:IP", "group WEB /online")
    cluster("group WEB /moveto:NODE3")
    cluster.access.kill("NODE3")
    return cluster


def outages(cluster):
    lines = cluster("events /availability /csv").splitlines()
    rows = csv.DictReader(line for line in lines if line.startswith('"'))
    return {row["name"]: (row["outages"], row["unplanned_ms"]) for row in rows if int(row["outages"])}


def test_a_group_keeps_its_outages_when_its_resources_have_moved(shop):
    before = outages(shop)
    owner = shop.access.config().node_name(shop.group("WEB").owned)
    shop(f"group NEW /create /node:{owner}", "res APP /moveto:NEW")
    assert "WEB" in before and before == outages(shop)


def test_a_group_keeps_its_outages_until_it_is_deleted(shop):
    before = outages(shop)
    shop("group WEB /offline", "res APP /delete /reason:CHG-1", "res IP /delete")
    assert "WEB" in before and before == outages(shop)
    assert "NODE3" in shop("explain WEB /last")
    shop("group WEB /delete")
    assert "Deleted groups are not reported: WEB." in shop("events /availability")
    for line in ("events /availability /object:WEB", "explain WEB /last"):
        assert "Group WEB was deleted at" in shop(line, status=5013 & 0xFF)


def test_a_group_that_was_mostly_offline_has_a_note(shop):
    assert "offline" not in shop("events /availability")
    shop("group WEB /offline")
    assert "WEB was offline for most of the observed time" in shop("events /availability")
