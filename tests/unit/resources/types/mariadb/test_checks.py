"""What the MariaDB package refuses: settings, versions, servers to adopt, and imports of internal modules."""

import errno
import getpass
import os
import socket
from types import SimpleNamespace

import pytest

from clussvc.plugin.jobs import ClusterError, Job
from clussvc.plugin.paths import GuardedPath
from clussvc.plugin.testing import private_imports
from clussvc.resources.types.mariadb import jobs
from clussvc.resources.types.mariadb.replica import MariaDBReplica
from clussvc.resources.types.mariadb.server import existing, settings
from clussvc.resources.types.mariadb.server.layout import Layout
from clussvc.resources.types.mariadb.server.programs import port_problems, version_problem


def test_nothing_of_postgresql_is_imported():
    assert not [line for line in private_imports("clussvc.resources.types.mariadb") if "postgresql" in line]


def test_only_the_public_interface_is_imported():
    """Backups build on ``clussvc.plugin.replica_admin``, whose backup parts are not offered to plug-ins."""
    parts = ["backup", "commands.backups", "exporter", "jobs.restore"]
    parts += [f"operations.{name}" for name in ("backup_setup", "database", "restore", "restore_steps")]
    of_backups = [line for part in parts for line in private_imports(f"clussvc.resources.types.mariadb.{part}")]

    assert not set(private_imports("clussvc.resources.types.mariadb")) - set(of_backups)


@pytest.mark.parametrize(
    ("setting", "reason"),
    [
        ("sync_binlog=0", "lose commits"),
        ("Loose-Sync-Bin=0", "lose commits"),
        ("rpl_semi_sync_master_timeout=10", "lose commits"),
        ("skip-log-bin=1", "manages the replication"),
        ("skip_grant_tables=1", "could not replicate"),
        ("skip-innodb-doublewrite=1", "a crash"),
        ("default_storage_engine=MyISAM", "a crash"),
        ("replicate_do_db=a", "would differ"),
        ("wsrep_on=ON", "Galera"),
        ("gtid_ignore_duplicates=ON", "multi-source"),
        ("max_connections", "NAME=VALUE"),
        ("a=1\nsync_binlog=0", "one line"),
        ("x; DROP USER root=1", "NAME=VALUE"),
    ],
)
def test_settings_that_break_a_guarantee_are_refused(setting, reason):
    (problem,) = MariaDBReplica.check({"Folder": "/srv/db", "Settings": (setting,)})

    assert reason in problem


def test_ordinary_settings_are_accepted_and_stay_text():
    chosen = (
        "log_bin_trust_function_creators=1",
        "default-storage-engine=InnoDB",
        "skip_name_resolve=OFF",
        "innodb_flush_method=O_DIRECT",
        'init_connect=SET @a = "#\\"',
    )

    assert [] == settings.problems(chosen)
    assert 'init_connect = "SET @a = \\"#\\\\\\""\n' in settings.option_file(Layout.of({"Settings": chosen}))


@pytest.mark.parametrize(
    ("version", "problem"),
    [
        ("10.11.9-MariaDB", ""),
        ("11.8.3-MariaDB-0+deb13u1", ""),
        ("10.11.8-MariaDB", "too old"),
        ("10.6.22-MariaDB", "too old"),
        ("11.4.2-MariaDB", "too old"),
        ("8.0.36-28 for Linux (Percona Server)", "not MariaDB"),
    ],
)
def test_unsuitable_versions_are_refused(version, problem):
    assert problem in version_problem(version)
    assert bool(problem) == bool(version_problem(version))


@pytest.fixture
def data(tmp_path):
    (tmp_path / "old/mysql").mkdir(parents=True)
    (tmp_path / "old/aria_log_control").touch()
    return tmp_path / "old"


@pytest.mark.parametrize(
    ("file", "reason"),
    [
        ("mysql.ibd", "MySQL or Percona"),
        ("grastate.dat", "Galera"),
        ("master.info", "multi-primary"),
        ("master-east.info", "multi-source"),
        ("mysql_upgrade_info", "from MariaDB 10.5"),
        ("mysql/far.isl", "outside"),
    ],
)
def test_unsupported_servers_are_not_adopted(data, file, reason):
    assert [] == list(existing.problems(data, {}, "10.11"))
    (data / file).write_text("10.5.29-MariaDB")

    (problem,) = existing.problems(data, {}, "10.11")
    assert reason in problem


def test_options_become_settings():
    lines = "--socket=/run/s --plugin_load_add=a --plugin-load-add=b --slow-query-log --sync_binlog=0 --x_password=hush"

    kept, warnings = existing.import_options(existing.parse_options(lines.split()))

    assert ["skip_name_resolve=OFF", "plugin_load_add=a;b", "slow_query_log=ON"] == kept
    assert ["sync_binlog", "x_password"] == [warning.split()[2] for warning in warnings]


@pytest.mark.parametrize("folder", ["new", "old/cluster"])
@pytest.mark.parametrize("is_interrupted", [False, True])
def test_adopted_data_can_return(data, folder, is_interrupted):
    folder = data.parent / folder
    job = Job(values={"Folder": str(folder), "User": getpass.getuser()}, progress=print)

    jobs.move_in(job, str(data))
    assert (folder / "data/mysql").is_dir()
    assert str(data) == jobs.check_origin(job)
    if is_interrupted:
        (folder / "data").rename(folder / jobs.MOVING)
        (folder / jobs.MOVING / "mysql").rename(data / "mysql")
    for _ in range(2):
        jobs.move_out(job)

    assert {"aria_log_control", "mysql"} == {path.name for path in data.iterdir()} - {"cluster"}


def test_data_are_adopted_from_a_file_system_that_cannot_rename_their_directories(data, monkeypatch):
    def rename_as_overlayfs(path, new):
        if path == data / "mysql":
            raise OSError(errno.EXDEV, "Invalid cross-device link")
        os.rename(path, new)

    (data / "mysql/user.frm").write_text("kept")
    monkeypatch.setattr(GuardedPath, "rename", rename_as_overlayfs)
    job = Job(values={"Folder": str(data.parent / "new"), "User": getpass.getuser()}, progress=print)

    jobs.move_in(job, str(data))

    assert "kept" == (data.parent / "new/data/mysql/user.frm").read_text()
    assert [] == list(data.iterdir())


def test_a_taken_port_points_to_the_distributions_server():
    with socket.create_server(("127.0.0.1", 0)) as other:
        (problem,) = port_problems(Layout.of({"Port": other.getsockname()[1]}), with_peer_port=False)

    assert "systemctl disable --now mariadb" in problem


@pytest.mark.parametrize("size", ["96M", "96MB", "96MiB"])
def test_a_size_is_applied_as_the_server_reads_it_at_its_start(size):
    values = []
    session = SimpleNamespace(value=lambda *_: "BIGINT", query=lambda _, value: values.append(value))

    settings.apply_changes(session, {}, {"innodb_buffer_pool_size": size})

    assert [96 << 20] == values


@pytest.mark.parametrize(("output", "port"), [("--port=3310", 3310), ("--user=mysql", None)])
def test_an_adoption_finds_the_port_of_the_server(output, port):
    job = SimpleNamespace(run=lambda *_, **__: SimpleNamespace(status=0, output=output))

    assert port == jobs.check_port(job, "")


def test_a_running_server_whose_data_directory_was_emptied_has_failed(tmp_path):
    layout = Layout.of({"Folder": str(tmp_path)})
    server = SimpleNamespace(runs=True)
    local = SimpleNamespace(layout=layout, server=server, source=None, is_restarting=False, is_cloning=False)
    replica = SimpleNamespace(_local=local)
    (tmp_path / "data/mysql").mkdir(parents=True)
    assert MariaDBReplica.looks_alive(replica)

    (tmp_path / "data/mysql").rmdir()

    with pytest.raises(ClusterError, match="was emptied"):
        MariaDBReplica.looks_alive(replica)
