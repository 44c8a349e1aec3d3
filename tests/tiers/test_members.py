"""Every test and every test script belongs to a suite, and the table names nothing that has gone."""

import re
from pathlib import Path

from tests.releases.released import RELEASES
from tests.tiers import members
from tests.tiers.suites import SUITES, select

TESTS = Path(__file__).parents[1]
ENTRIES = [entry for entries in members.MEMBERS.values() for entry in entries]


def exists(entry):
    file, _, test = entry.partition("::")
    path, function = TESTS / file, test.partition("[")[0]
    return path.exists() and (not function or re.search(rf"(?m)^def {function}\(", path.read_text()))


def test_entries_exist_and_are_listed_once():
    assert [entry for entry in (*ENTRIES, *members.SAFETY) if not exists(entry)] == []
    assert sorted(ENTRIES) == sorted(set(ENTRIES))


def test_all_runs_every_listed_suite_and_every_test_script():
    scripts = {f"script/{path.name}" for path in TESTS.parent.glob("script/test-*")}

    assert {suite.name for suite in select("all") if not suite.script} == set(members.MEMBERS)
    assert scripts <= {suite.script[0] for suite in SUITES if suite.script}


def test_the_system_tier_upgrades_the_latest_release():
    upgrade = f"releases/test_rolling_upgrade.py::test_a_rolling_upgrade_under_load[{RELEASES[-1].version}]"

    assert members.suite_of(upgrade) == "services"


def test_the_most_specific_entry_wins():
    assert members.suite_of("adapters/service/test_failover.py::test_new[a/b]") == "loopback"
    assert members.suite_of("cluster/test_new.py::test_new") == "cluster"
    assert members.suite_of("cluster_new/test_new.py::test_new") == "unit"
    assert members.may_contain("adapters", "loopback")
    assert not members.may_contain("cluster", "unit")
