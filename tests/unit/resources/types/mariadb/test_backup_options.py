"""Mistakes in the settings of backups and in recovery targets."""

import pytest

from clussvc.plugin.operations import Failed
from clussvc.resources.types.mariadb.backup.scheduler import problems
from clussvc.resources.types.mariadb.operations.restore import target_of

VALID = {"BackupStanza": "DB", "BackupOptions": ["repo1-path=/srv/backups"]}
NO_TARGET = dict.fromkeys(("time", "gtid", "latest", "exclusive", "timeline", "backup"))


@pytest.mark.parametrize(
    "option", ["repo1-path=x", "repo1-type=s3", "repo1-retention-full=0", "repo1-cipher-type=aes-256-gcm", "typo=1"]
)
def test_a_bad_option_is_named(option):
    (problem,) = problems(VALID | {"BackupOptions": [*VALID["BackupOptions"], option]})

    assert option.partition("=")[0] in problem


@pytest.mark.parametrize(("name", "value"), [("BackupStanza", "../DB"), ("BackupFullSchedule", "sometimes")])
def test_a_bad_property_is_named(name, value):
    (problem,) = problems(VALID | {name: value})

    assert name in problem


@pytest.mark.parametrize("given", [{}, {"time": "2026-03-01 12:00"}, {"gtid": "0-1"}, {"gtid": "0-1-1", "latest": 1}])
def test_an_unclear_target_is_refused(given):
    with pytest.raises(Failed):
        target_of(NO_TARGET | given)


def test_an_exclusive_time_leaves_out_its_whole_second():
    assert 59 == target_of(NO_TARGET | {"time": "1970-01-01 01:01:00.7+01", "exclusive": True})["time_s"]
