"""The databases and backups of every release are read without a running service."""

from __future__ import annotations

import contextlib
from dataclasses import replace

import pytest

from clussvc.consensus.database.store import SqliteConfigStore
from clussvc.service.backups.backup import read_backup
from tests.stored_data import cases
from tests.stored_data.cases import all_cases, case_named
from tests.stored_data.comparison import config_differences, missing_events
from tests.stored_data.machine import node_file
from tests.stored_data.write.releases import RELEASES

VERSIONS = [release.version for release in RELEASES]
ARCHIVES_BYTES_MAX = 500_000 * len(RELEASES)


def read_database(case, directory):
    case.unpack(directory)
    with contextlib.closing(SqliteConfigStore(node_file(directory, 1).database)) as store:
        return store.load()[1], store.history(after=0, limit=1_000)


def assert_backup_is_whole(case, directory, name, passphrase=None):
    case.unpack(directory)

    backup = read_backup(directory / name, passphrase)

    assert config_differences(case, backup.config) == []
    for key in ("ca.pem", "ca.key", "heartbeat.key"):
        assert backup.keys[key] == (node_file(directory, 1).keys / key).read_bytes()


def test_every_release_has_stored_its_data():
    moments = ("created", "clean", "crash", "behind", "unequal", "generation")
    required = {f"{version}/{run}-{moment}" for version in VERSIONS for run in ("raft", "disk") for moment in moments}

    assert required <= {case.name for case in all_cases()}
    assert sum(path.stat().st_size for path in cases.STORED.glob("[0-9]*/*")) < ARCHIVES_BYTES_MAX


@pytest.mark.parametrize("version", VERSIONS)
def test_a_database_is_read_after_a_crash(version, tmp_path):
    case = case_named(f"{version}/local-crash")

    config, history = read_database(case, tmp_path)

    assert config_differences(case, config) == []
    assert missing_events(case.history, history) == []


@pytest.mark.parametrize("version", VERSIONS[1:])
def test_a_backup_is_read(version, tmp_path):
    assert_backup_is_whole(case_named(f"{version}/raft-clean"), tmp_path, cases.BACKUP)


@pytest.mark.suite("compatibility")
@pytest.mark.parametrize("version", VERSIONS[2:])
def test_an_encrypted_backup_is_read(version, tmp_path):
    assert_backup_is_whole(case_named(f"{version}/local-clean"), tmp_path, cases.ENCRYPTED_BACKUP, cases.PASSPHRASE)


def test_the_comparison_notices_losses(tmp_path):
    case = case_named("0.1.0/local-crash")
    config, history = read_database(case, tmp_path)
    twin = replace(config.resource_named("Twin 2"), private={})

    damaged = replace(config, resources={**config.resources, twin.id: twin}, tokens={})

    paths = [line.split("/")[1] for line in config_differences(case, damaged)]
    assert paths == ["resources", "tokens"]
    assert len(missing_events(case.history, history[1:])) == 1
