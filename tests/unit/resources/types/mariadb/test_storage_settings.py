"""Which storage settings are accepted, and when binary logs are purged."""

import pytest

from clussvc.plugin.paths import GuardedPath
from clussvc.resources.types.mariadb.backup.log_retention import Log, Space, logs_to_purge
from clussvc.resources.types.mariadb.backup.scratch_server import INHERITED
from clussvc.resources.types.mariadb.server import existing, settings
from clussvc.resources.types.mariadb.server.layout import Layout
from tests.mariadb.storage_cases import CASES


@pytest.mark.parametrize("prefix", [*settings.FIXED_AT_CREATION, *INHERITED])
def test_every_storage_setting_has_a_case_with_real_servers(prefix):
    tested = [line.removeprefix("loose_") for case in CASES.values() for line in case.settings]

    assert any(line.startswith(prefix) for line in tested), "add it to tests/mariadb/storage_cases.py"


@pytest.mark.parametrize(
    "setting",
    [
        "aria_block_size=16k",
        "innodb_data_file_path=/srv/ibdata1:12M:autoextend",
        "plugin_load_add=server_audit;hashicorp_key_management",
        "loose_aws_key_management_region=eu-west-1",
    ],
)
def test_what_cannot_be_copied_is_neither_set_nor_adopted(setting, tmp_path):
    (tmp_path / "aria_log_control").touch()

    assert settings.problems([setting])
    assert list(existing.problems(GuardedPath(tmp_path), settings.parse([setting]), ""))


@pytest.mark.parametrize("setting", [f"{settings.KEY_PASSPHRASE}=secret", f"{settings.KEY_FILE}=keys"])
def test_an_adoption_does_not_leave_the_keys_behind(setting, tmp_path):
    (tmp_path / "aria_log_control").touch()

    assert list(existing.problems(GuardedPath(tmp_path), settings.parse([setting]), ""))


def test_the_key_file_must_be_on_the_node_and_outside_the_data(tmp_path):
    def problems(path):
        layout = Layout.of({"Folder": str(tmp_path), "Settings": [f"{settings.KEY_FILE}={path}"]})
        return len(settings.host_problems(layout))

    (tmp_path / "data").mkdir()
    for name in ("keys", "data/keys"):
        (tmp_path / name).touch()

    assert [0, 1, 1, 1] == [problems(tmp_path / name) for name in ("keys", "data/keys", "absent")] + [problems("keys")]


@pytest.mark.parametrize(
    ("given", "expected_s"),
    [([], 604_800), (["expire_logs_days=0.5"], 43_200), (["loose-binlog-expire-logs-seconds=0"], 0)],
)
def test_the_cluster_expires_the_logs_in_place_of_the_server(given, expected_s):
    layout = Layout.of({"Folder": "/nowhere", "Settings": given})

    assert expected_s == settings.log_retention_s(layout)
    lines = settings.option_file(layout).splitlines()
    assert ['binlog_expire_logs_seconds = "0"'] == [line for line in lines if "expire" in line]


@pytest.mark.parametrize(
    ("free_bytes", "expired", "archived", "expected"),
    [
        (500, "ab", "abcd", "ab"),
        (500, "abcd", "a", "a"),
        (85, "", "abcd", "ab"),
        (55, "abcd", "", ""),
        (25, "", "a", "abc"),
    ],
)
def test_logs_are_purged_by_age_and_space_and_unarchived_ones_last(free_bytes, expired, archived, expected):
    logs = [Log(name=name, size_bytes=10, is_expired=name in expired) for name in "abcd"]

    purged = logs_to_purge(logs, set(archived), Space(total_bytes=1_000, free_bytes=free_bytes))

    assert expected == "".join(log.name for log in purged)
