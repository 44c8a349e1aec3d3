"""Every test and every test script belongs to a suite that runs it."""

import pytest

from tests.tiers import members
from tests.tiers.suites import PYTEST_SUITES, SUITES

TESTS = members.ROOT / "tests"


def test_every_file_names_only_suites_that_collect_it(pytestconfig):
    uncollected = {members.ROOT / name for name in pytestconfig.getini("norecursedirs")}
    scripted = {suite.name for suite in SUITES if suite.script}

    for file in TESTS.rglob("test_*.py"):
        possible = scripted if uncollected.intersection(file.parents) else set(PYTEST_SUITES)
        assert members.suites_in(file) <= possible, file


def test_every_test_script_has_a_suite():
    scripts = {f"script/{path.name}" for path in members.ROOT.glob("script/test-*")}

    assert scripts <= {suite.script[0] for suite in SUITES if suite.script}


def test_a_directory_inherits_its_settings():
    assert members.directory_setting(TESTS / "cluster/quorum", "SUITE") == "cluster"
    assert members.directory_setting(TESTS / "cluster/resources", "SUITE") == "services"
    assert members.directory_setting(TESTS / "adapters/monitor/logs", "SAFETY")
    assert not members.directory_setting(TESTS / "adapters", "SAFETY")


def test_a_suite_imports_only_its_own_files():
    assert members.suites_in(TESTS / "adapters/service/test_failover.py") == {"loopback"}
    assert members.suites_in(TESTS / "guides/test_guides.py") == {"guides", "services"}
    assert members.may_contain(TESTS / "adapters", "loopback")
    assert not members.may_contain(TESTS / "cluster", "unit")


def test_a_marker_that_the_file_does_not_spell_out_is_refused(request):
    request.applymarker(pytest.mark.suite.with_args("cluster"))

    with pytest.raises(pytest.UsageError, match="No suite would run"):
        members.suite_of(request.node)
