"""The server's user has replaced files, or has chosen paths and process ids. No server runs."""

from __future__ import annotations

import contextlib
import json
import os
import pwd
import shutil
import signal
import socket
import subprocess
import tempfile
from collections import defaultdict
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.resources.types.postgresql.backup import kept_data, pgbackrest
from clussvc.resources.types.postgresql.backup.archive_spool import ArchiveSpool
from clussvc.resources.types.postgresql.config.inherited import adapt_inherited
from clussvc.resources.types.postgresql.config.node_files import restore_node_files, save_node_files
from clussvc.resources.types.postgresql.config.tls import TlsWorker
from clussvc.resources.types.postgresql.jobs import adoption
from clussvc.resources.types.postgresql.jobs.job import Job
from clussvc.resources.types.postgresql.migration import pg_upgrade, relocation
from clussvc.resources.types.postgresql.migration.config_import import ImportedConfig
from clussvc.resources.types.postgresql.replication import blockers
from clussvc.resources.types.postgresql.server import data_sets, installation, shutdown
from clussvc.resources.types.postgresql.server.connection import driver_problems
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.system.guarded import GuardedPath, UnsafePathError
from clussvc.system.guarded.path import READ_BYTES_MAX
from clussvc.system.host.distribution import detect
from clussvc.system.process.tree import started_at
from tests.waiting import wait_until

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="files of another user need root")

USER = "daemon"
UID = pwd.getpwnam(USER).pw_uid


@pytest.fixture
def top():
    """``home`` is the user's. ``roots`` and ``volume`` are root's, and only root may read the files in ``roots``."""
    path = Path(tempfile.mkdtemp(prefix="clussvc-pg-"))
    for name in ("", "home", "roots", "volume"):
        (path / name).mkdir(exist_ok=True)
        (path / name).chmod(0o755)
    shutil.chown(path / "home", USER)
    for name in ("key", "PG_16_1/key", "old.clussvc-kept/key", "record.json"):
        (path / "roots" / name).parent.mkdir(exist_ok=True)
        (path / "roots" / name).write_text("secret = MARK\n")
        (path / "roots" / name).chmod(0o600)
    before = state_of(path / "roots")
    yield path
    after = state_of(path / "roots")
    shutil.rmtree(path)
    assert before == after, "root's files have changed"


def state_of(directory):
    paths = (directory, *directory.rglob("*"))
    return {path: (path.lstat().st_mtime_ns, path.lstat().st_uid, path.lstat().st_mode) for path in paths}


def as_user(directory, script):
    subprocess.run(["sh", "-ec", script], cwd=directory, user=USER, group=USER, extra_groups=[], check=True)


@pytest.fixture
def layout(top):
    script = "mkdir -p SQL/data/pg_tblspc SQL/data/global; cd SQL/data; echo 15 >PG_VERSION; echo 1 >global/pg_control"
    as_user(top / "home", script)
    return ReplicaLayout(directory=top / "home/SQL", port=1, user=USER)


@pytest.fixture
def roots_process():
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process:
        yield process


def test_a_folder_on_another_volume_may_be_a_link_of_the_user(top):
    (top / "volume/SQL").mkdir()
    shutil.chown(top / "volume/SQL", USER)
    as_user(top, f"ln -s {top}/volume/SQL home/SQL")

    ReplicaLayout(directory=top / "home/SQL", port=1, user=USER).prepare("secret", [], readable=False)

    assert (top / "volume/SQL/password").stat().st_uid == UID


def test_an_include_is_read_with_the_users_rights(top, layout):
    (top / "volume/site.conf").write_text("work_mem = 7MB\n")
    (top / "volume/site.conf").chmod(0o644)
    includes = f"include '{top}/roots/key'\ninclude '{top}/volume/site.conf'\ninclude 'fifo'\ninclude_dir '.'\n"
    as_user(layout.data, f'mkfifo fifo; for name in postgresql a b c d e f g; do echo "{includes}" >$name.conf; done')

    adapt_inherited(layout, layout.data, defaultdict(lambda: "1"))

    assert "7MB" in layout.read("data/postgresql.conf")
    assert "MARK" not in layout.read("data/postgresql.conf")


def test_wal_that_is_a_link_to_roots_file_is_not_spooled(top, layout):
    as_user(layout.data, f"mkdir -p pg_wal/archive_status; cd pg_wal; ln -s {top}/roots/key A; >archive_status/A.ready")

    with pytest.raises(UnsafePathError, match="pg_wal/A is a symbolic link"):
        ArchiveSpool(layout).take_ready()


def test_a_large_wal_segment_is_spooled(layout):
    size = READ_BYTES_MAX + 1
    as_user(layout.data, f"mkdir -p pg_wal/archive_status; cd pg_wal; truncate -s {size} A; >archive_status/A.ready")

    assert ArchiveSpool(layout).take_ready()

    status = (layout.directory / "unarchived/A").stat()
    assert (status.st_size, status.st_uid) == (size, UID)


def test_node_files_keep_their_owners_but_no_link_becomes_roots(top, layout):
    as_user(layout.data, f"mkdir conf.d; echo a >conf.d/a.conf; ln -s {top}/roots/key conf.d/link; mkfifo fifo.conf")
    (layout.data / "server.key").write_text("key")
    (layout.data / "server.key").chmod(0o640)
    shutil.chown(layout.data / "server.key", group=USER)
    save_node_files(layout)
    as_user(layout.data, "rm -rf conf.d server.key")

    restore_node_files(layout)

    owners = [(layout.data / name).lstat().st_uid for name in ("conf.d", "conf.d/a.conf", "conf.d/link", "server.key")]
    assert owners == [UID, UID, UID, 0]
    as_user(layout.data, "test -r server.key")


@pytest.mark.parametrize("link", ["pg_wal", "pg_tblspc/1"])
def test_an_exchange_refuses_a_location_of_root_before_it_begins(top, layout, link):
    as_user(layout.data, f"ln -s {top}/roots {link}")

    with pytest.raises(ClusterError, match=f"{top}/roots is no directory of {USER}"):
        data_sets.exchange(layout, use="", keep_as="kept")

    assert layout.has_data


def test_an_exchange_leaves_roots_files_in_the_users_directory_alone(top, layout):
    (top / "home/mounted").mkdir()
    (top / "home/mounted/file").touch()
    as_user(layout.data, f"ln -s {top}/home/mounted pg_wal")

    with pytest.raises(ClusterError, match="mounted is no directory of"):
        data_sets.exchange(layout, use="", keep_as="kept")


def test_a_forged_exchange_moves_nothing_into_roots_directory(top, layout):
    staged = top / "volume/.clussvc-new"
    staged.mkdir()
    shutil.chown(staged, USER)
    journal = json.dumps({"use": "new", "keep_as": "kept"})
    as_user(
        layout.directory, f"mkdir data.new; ln -s {staged} data.new/pg_wal; >{staged}/A; echo '{journal}' >exchanging"
    )

    with pytest.raises(ClusterError, match="is no directory of"):
        data_sets.finish_exchange(layout)

    assert (top / "volume").stat().st_uid == 0 and not (top / "volume/A").exists()


def test_deleting_a_set_spares_roots_directories(top, layout):
    as_user(layout.directory, f"mkdir data.kept; ln -s {top}/roots/old.clussvc-kept data.kept/pg_wal")

    data_sets.remove(layout, "kept")

    assert not data_sets.labels(layout)


def test_cleaning_up_an_upgrade_spares_roots_directories(top, layout):
    as_user(layout.directory, f"ln -s {top}/roots data/pg_tblspc/1; echo 16 >{pg_upgrade.UPGRADING}")

    with pytest.raises(ClusterError, match="is no directory of"):
        pg_upgrade.remove_staged(layout)


@pytest.mark.parametrize("location", ["roots/new", "roots/PG_16_1", "roots/new/../../home/space"])
def test_a_backup_cannot_name_a_tablespace_in_roots_directory(top, layout, location):
    with pytest.raises(ClusterError, match="tablespace or WAL directory"):
        pgbackrest.restore_arguments(layout, "new", backup="F", tablespaces={"1": GuardedPath(top, location)}, wal=None)


@pytest.mark.parametrize("location", ["volume/space", "home/missing/space"])
def test_a_tablespace_that_the_user_owns_or_could_create_is_replaced(top, layout, location):
    (top / "volume/space").mkdir()
    shutil.chown(top / "volume/space", USER)
    pgbackrest.restore_arguments(layout, "new", backup="F", tablespaces={"1": GuardedPath(top, location)}, wal=None)
    staged = f"{top / location}.clussvc-new"
    as_user(layout.directory / "data.new", f"echo 15 >PG_VERSION; mkdir pg_tblspc {staged}/PG_15_1")
    as_user(layout.directory / "data.new", f"ln -s {staged} pg_tblspc/1")

    data_sets.exchange(layout, use="new", keep_as="old")

    assert (top / location / "PG_15_1").is_dir()
    assert (layout.data / "pg_tblspc/1").lstat().st_uid == UID


def test_data_whose_wal_disk_is_lost_can_be_set_aside(top, layout):
    as_user(layout.data, f"ln -s {top}/roots/lost pg_wal")

    kept_data.set_aside(layout, "before-rebuild")

    assert data_sets.labels(layout) == ["before-rebuild"]


def test_a_label_from_a_journal_is_no_path(top, layout):
    with pytest.raises(ClusterError, match="not the label"):
        kept_data.remove_record(layout, f"{top}/roots/record")


@pytest.mark.parametrize("entry", ["directories", "files", "start"])
def test_a_forged_adoption_journal_creates_nothing_in_roots_directory(top, entry):
    as_user(top / "home", "mkdir -p SQL/adopting")
    layout = ReplicaLayout(directory=top / "home/SQL", port=1, user=USER)
    detour = f"{top}/roots/new/../../home/SQL/adopting/file"
    forged = {"directories": [detour], "files": {detour: ""}, "start": "auto"}
    journal = {"directories": [], "files": {}, "start": None, "links": {}, entry: forged[entry]}
    layout.write(relocation.JOURNAL, json.dumps(journal))

    with contextlib.nullcontext() if entry == "start" else pytest.raises(ClusterError, match="leads out"):
        relocation.move_in(layout, GuardedPath(top, "home/main"), GuardedPath(top, "roots/postgresql.conf"))


def test_an_adoption_imports_no_file_that_the_user_cannot_read(top, layout):
    as_user(layout.data, f">postgresql.conf; echo 'host all @{top}/roots/key all reject' >pg_hba.conf")

    imported = ImportedConfig(layout.data, layout.data / "postgresql.conf", USER)

    assert "MARK" not in json.dumps(imported.files)
    assert "roots/key is missing or the server cannot read it" in imported.problems[0]


def test_an_adoption_refuses_a_tablespace_of_root(top, layout):
    as_user(layout.data, f">postgresql.conf; >pg_hba.conf; ln -s {top}/roots pg_tblspc/1")
    context = Job(values={"ProgramFolder": f"{top}/none"}, progress=print)

    found = adoption.check_source(context, "NEW", str(layout.data), "", {"Folder": f"{top}/home/NEW"})

    assert any("roots is no directory of" in problem for problem in found["problems"]), found


def test_a_pid_file_cannot_name_a_process_of_root(layout, roots_process):
    as_user(layout.data, f"echo {roots_process.pid} >postmaster.pid")

    with pytest.raises(ProcessLookupError, match="names no running process"):
        layout.postmaster_pid()


def test_a_query_cannot_have_a_process_of_root_signalled(roots_process):
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, user=USER, cwd="/") as sender:
        senders = {process.pid: started_at(process.pid) for process in (roots_process, sender)}
        with blockers.ending_senders(senders, USER, 0):
            wait_until(lambda: sender.poll() == -signal.SIGTERM, "the user's process is ended")

    roots_process.stdin.close()
    assert roots_process.wait() == 0


@pytest.mark.skipif(bool(driver_problems()), reason="needs libpq")
@pytest.mark.parametrize(("mode", "words"), [(0o600, "is a symbolic link"), (0o666, "requirepeer")])
def test_nothing_is_sent_to_the_socket_of_another_server(top, layout, mode, words):
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(f"{top}/volume/socket")
        listener.listen()
        (top / "volume/socket").chmod(mode)
        as_user(layout.directory, f"ln -s {top}/volume/socket .s.PGSQL.1")

        with pytest.raises(ClusterError, match=words):
            layout.connect()


@pytest.mark.parametrize("script", ["mv data old; ln -s {top}/roots/key/x data", "rm data/global/*; mkfifo stopped"])
def test_a_stop_tolerates_replaced_files(top, layout, script):
    as_user(layout.directory, script.format(top=top))

    layout.kill_primary(2**22 + 1, 1)

    assert not layout.was_stopped(2**22 + 1)
    assert not shutdown.only_archiver_remains(layout.data)
    assert shutdown.shutdown_checkpoint(layout.data) is None


def test_tls_files_are_not_loaded_through_the_users_links(top):
    as_user(top / "home", f"ln -s {top}/roots/key certificate; umask 077; >key")
    files = {"TlsCertificate": "certificate", "TlsKey": "key", "TlsAuthority": "key"}

    (problem,) = TlsWorker.ready({"User": USER, **{name: f"{top}/home/{file}" for name, file in files.items()}})

    assert "certificate is a symbolic link" in problem


def test_root_does_not_run_a_server_program_of_the_user(top, monkeypatch):
    program = '#!/bin/sh\necho "postgres (PostgreSQL) $(id -u)"'
    as_user(top / "home", f"echo '{program}' >postgres; chmod 755 postgres")
    monkeypatch.setenv("PATH", f"{top}/home:{os.defpath}")

    versions = installation.postgresql_directories(detect())

    assert [version for version, directory in versions.items() if directory == top / "home"] == ["65534"]
