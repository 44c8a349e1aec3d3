"""The files of a replica without a server: the archive spool, data sets, and a source's configuration."""

import getpass
import itertools
import struct
import subprocess
from collections import defaultdict
from types import SimpleNamespace

import pytest

from clussvc.model.errors import ClusterError
from clussvc.resources.types.postgresql.backup.archive_spool import ArchiveMark, ArchiveSpool
from clussvc.resources.types.postgresql.backup.archiver import ArchiveWorker
from clussvc.resources.types.postgresql.config.inherited import adapt_inherited
from clussvc.resources.types.postgresql.replication.standby_cluster import source_parameters
from clussvc.resources.types.postgresql.server import data_sets
from clussvc.resources.types.postgresql.server.conf_files import read_settings
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.origin import Origin, record_origin
from clussvc.resources.types.postgresql.server.worker import LocalServer
from clussvc.system.guarded import GuardedPath

SIZE = 1 << 20


def put(path, text=""):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def layout_in(directory):
    return ReplicaLayout(directory=directory, port=1, user=getpass.getuser())


def name(timeline, number):
    return f"{timeline:08X}{number:016X}"


def segment(layout, timeline, number, status="done", *, holds=None):
    put(layout.data / f"pg_wal/archive_status/{name(timeline, number)}.{status}")
    with (layout.data / "pg_wal" / name(timeline, number)).open("wb") as file:
        file.write(struct.pack("=8xQ", (holds or number) * SIZE))
        file.truncate(SIZE)


def test_a_new_primary_spools_only_complete_segments_from_the_mark_on(tmp_path):
    layout = layout_in(tmp_path)
    for timeline, number in ((1, 2), (1, 4), (1, 5), (2, 5), (2, 6), (3, 6)):
        segment(layout, timeline, number)
    segment(layout, 1, 3, holds=1)
    put(layout.data / "pg_wal/00000002.history", "1\t0/500100\tx\n")
    put(layout.data / "pg_wal/00000003.history", "1\t0/500100\tx\n2\t0/600100\tx\n")
    spool = ArchiveSpool(layout)

    assert spool.take_unconfirmed(ArchiveMark(system=0, timeline=1, offset=3 * SIZE)) == [name(1, 3)]

    assert [each.name for each in spool.files()] == ["00000002.history", name(1, 4), name(2, 5)]
    assert spool.current_mark().offset == 4 * SIZE
    for path in spool.files():
        path.unlink()
    assert spool.current_mark() == ArchiveMark(system=0, timeline=3, offset=7 * SIZE)


def archiver(layout, command):
    """Return the worker of a former primary with a backlog of three segments."""

    def run(argv, folder, **_):
        return SimpleNamespace(status=subprocess.run(argv, cwd=folder, check=False).returncode, output="")

    put(layout.data / "PG_VERSION", "15")
    put(layout.directory / "settings.conf", f"archive_mode = on\narchive_command = '{command}'")
    record_origin(layout, Origin.MADE)
    for number in (1, 2, 3):
        segment(layout, 1, number, "ready")
    resource = SimpleNamespace(run=run, properties={"KeepMB": 64}, clear_warning=print, report_event=print)
    return ArchiveWorker(LocalServer(resource=resource, layout=layout, programs=None, upstream=None, stopping=None))


def test_a_large_backlog_is_retained_in_place_until_it_is_sent(tmp_path, monkeypatch):
    monkeypatch.setattr(f"{ArchiveWorker.__module__}.COPIED_BYTES_MAX", SIZE)
    worker = archiver(layout_in(tmp_path), "cp %p ../sent-%f")
    worker.before_start()
    assert worker.settings() != {"wal_keep_size": "64MB"} and not (tmp_path / "unarchived").exists()

    worker.poll()
    worker.poll()

    assert len([*tmp_path.glob("sent-*")]) == len([*tmp_path.glob("data/pg_wal/0*")]) == 3
    assert worker.settings() == {"wal_keep_size": "64MB"}


def test_a_backlog_without_room_allows_a_start_but_no_rewind(tmp_path, monkeypatch):
    worker = archiver(layout_in(tmp_path), "false")
    monkeypatch.setattr(GuardedPath, "free_bytes", lambda _: SIZE)
    worker.before_start()
    with pytest.raises(ClusterError, match="no room"):
        worker.protect_backlog()


def test_refused_wal_is_kept_if_nothing_proves_that_the_archive_has_it(tmp_path):
    worker = archiver(layout_in(tmp_path), "false")
    worker.finish()
    put(tmp_path / "archived", f"0 2 {9 * SIZE}")
    worker.finish()
    assert len([*tmp_path.glob("unarchived/refused/0*")]) == 3


def data_set(layout, label):
    data = data_sets.directory_of(layout, label) if label else layout.data
    put(data / "PG_VERSION", "15")
    (data / "pg_tblspc").mkdir()
    for link, home, files in (("pg_tblspc/1", "space", ["PG_15_1/table"]), ("pg_wal", "wal", ["a", "b"])):
        location = data_sets.beside(layout.directory / home, label) if label else layout.directory / home
        (data / link).symlink_to(location)
        for file in files:
            put(location / file, label)


def texts(data):
    return {(data / file).read_text() for file in ("pg_tblspc/1/PG_15_1/table", "pg_wal/a", "pg_wal/b")}


@pytest.mark.parametrize("renames", range(8))
def test_an_exchange_that_is_interrupted_at_any_rename_is_completed(tmp_path, monkeypatch, renames):
    layout, count, rename = layout_in(tmp_path), itertools.count(), GuardedPath.rename
    data_set(layout, "")
    data_set(layout, "staged")

    def crashing(path, target):
        rename(path, target)
        if next(count) == renames:
            raise KeyboardInterrupt

    monkeypatch.setattr(GuardedPath, "rename", crashing)
    with pytest.raises(KeyboardInterrupt):
        data_sets.exchange(layout, use="staged", keep_as="kept")
    assert not layout.has_data

    data_sets.finish_exchange(layout)

    assert texts(data_sets.directory_of(layout, "kept")) == {""}
    data_sets.remove(layout, "kept")
    assert layout.has_data and texts(layout.data) == {"staged"}
    assert sorted(each.name for each in tmp_path.iterdir()) == ["data", "space", "wal"]


def test_an_exchange_spares_the_tablespace_of_another_database(tmp_path):
    layout = layout_in(tmp_path)
    data_set(layout, "staged")
    put(tmp_path / "space/PG_15_1/table", "theirs")
    with pytest.raises(ClusterError, match="is not empty"):
        data_sets.exchange(layout, use="staged", keep_as="kept")
    assert (tmp_path / "space/PG_15_1/table").read_text() == "theirs"


def test_a_primary_whose_data_directory_is_gone_counts_as_stopped(tmp_path):
    layout = layout_in(tmp_path)
    layout.kill_primary(2**22 + 1, 1)
    assert not layout.was_stopped(2**22 + 1)


def test_a_standby_keeps_the_settings_of_its_source_but_not_its_archive(tmp_path):
    layout = layout_in(tmp_path)
    put(layout.data / "postgresql.conf", "include 'base.conf'\nident_file = '/old/pg_ident.conf'\n")
    put(layout.data / "base.conf", "work_mem = 8MB\narchive_command = 'cp %p /theirs'\n")

    assert adapt_inherited(layout, layout.data, defaultdict(lambda: "500")) == ["pg_hba.conf", "pg_ident.conf"]

    found = read_settings(layout.data / "postgresql.conf", user=layout.user)
    assert (found["work_mem"], found["max_connections"]) == ("8MB", "500")
    assert not found.keys() & {"archive_command", "ident_file"}


@pytest.mark.parametrize("source", ["host=a user=b password=hunter2", "postgresql://b:hunter2@a", "host=a", "host='a"])
def test_a_bad_source_is_refused_without_quoting_it(source):
    with pytest.raises(ValueError, match=r"^(?!.*hunter2)"):
        source_parameters(source)
