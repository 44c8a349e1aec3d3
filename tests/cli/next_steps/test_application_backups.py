"""The commands of application backups, and what status suggests after their failures."""

from __future__ import annotations

import pytest

from clussvc.plugin.app_backup.settings import GATE
from tests.cli.next_steps.user import NOT_CONFIRMED, covers
from tests.operations.applications.fake_applications import ApplicationScenario


@pytest.fixture
def user(connect):
    access = ApplicationScenario().access
    access.runs_operations = True
    return connect(access)


@covers("application-backup-failed", "restore-test-failed")
def test_a_failure_is_reported_until_the_work_succeeds(user):
    user.access.failing_jobs = {"prepare": 1, "try_restore": 1}

    user.run("cluster application backup SHOP", exits=(1,))
    user.fix("application-backup-failed")
    user.run("cluster application test-restore SHOP", exits=(1,))
    user.fix("restore-test-failed")


@covers("clients-kept-out")
def test_a_gate_without_its_deployment_is_reported(user):
    user.access.publish(GATE, "99 192.0.2.50")

    user.fix("clients-kept-out")


def test_a_restore_needs_consent_and_names_the_way_back(user):
    user.run("cluster application backup SHOP")
    user.access.data = "new"

    user.run("cluster application restore SHOP", exits=(NOT_CONFIRMED,))
    assert user.access.data == "new"
    way_back = user.run("cluster application restore SHOP --force").splitlines()[-1].partition(": ")[2]
    assert user.access.data == "old"
    assert way_back.split()[-1] in user.run("cluster application backups SHOP")
    user.paste(way_back, confirms=True)

    assert user.access.data == "new"
