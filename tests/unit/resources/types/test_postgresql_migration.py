"""The file operations of adoption and major upgrades, without a server."""

from __future__ import annotations

import itertools
import os
import pwd
from pathlib import Path

import pytest

from clussvc.resources.types.postgresql.jobs.job import Job
from clussvc.resources.types.postgresql.migration import pg_upgrade, prerequisites, relocation
from clussvc.resources.types.postgresql.migration.config_import import ImportedConfig
from clussvc.resources.types.postgresql.server.conf_files import read_settings
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.system.guarded import GuardedPath

USER = pwd.getpwuid(os.getuid()).pw_name


class Crash(Exception):
    """A simulated power failure."""


def write(root: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_bytes(os.fsencode(text))


def debian(root: Path) -> tuple[GuardedPath, GuardedPath]:
    main = f"data_directory = '{root}/main'\ninclude_dir 'conf.d' # Ren\udce9\nssl_key_file = '{root}/etc/own.key'\n"
    files = {"etc/postgresql.conf": main, "etc/own.key": "key", "etc/start.conf": "auto\n", "wal/segment": "wal"}
    files |= {"etc/conf.d/a.conf": "include '../../site/b.conf'\n", "site/b.conf": "work_mem = 7MB\n"}
    files |= {"etc/pg_hba.conf": f"host all @{root}/site/users all reject\n", "site/users": "ann\n"}
    files |= {"main/PG_VERSION": "15\n", "main/base/1": "rows", "main/postgresql.auto.conf": "primary_slot_name = a\n"}
    write(root, files)
    (root / "main/pg_wal").symlink_to("../wal")
    return GuardedPath(root, "main"), GuardedPath(root, "etc/postgresql.conf")


def test_an_imported_configuration_needs_no_file_outside_the_data(tmp_path: Path) -> None:
    imported = ImportedConfig(*debian(tmp_path / "old"), USER)
    (tmp_path / "old").rename(tmp_path / "gone")
    write(tmp_path / "new", imported.files)

    assert {"work_mem": "7MB", "ssl_key_file": "own.key"} == read_settings(tmp_path / "new/postgresql.conf", user=USER)
    assert "ann\n" == imported.files[imported.files["pg_hba.conf"].split('"')[1]]
    assert "key" == imported.files["own.key"]
    assert b"Ren\xe9" in (tmp_path / "new/postgresql.conf").read_bytes()
    assert not imported.problems


@pytest.mark.suite("exhaustive")
@pytest.mark.parametrize("directory", ["SQL", "main/SQL"])
@pytest.mark.parametrize("gives_up", [False, True])
def test_data_survive_a_crash_at_every_rename(tmp_path: Path, monkeypatch, directory: str, gives_up: bool) -> None:
    left = -1

    def crashing(real):
        def rename(*args, **options):
            nonlocal left
            if (left := left - 1) == -1:
                raise Crash
            real(*args, **options)

        return rename

    monkeypatch.setattr(os, "fsync", lambda _: None)
    for name in ("rename", "replace"):
        monkeypatch.setattr(os, name, crashing(getattr(os, name)))
    for point in itertools.count():
        source, config = debian(tmp_path / str(point))
        layout = ReplicaLayout(directory=source.parent / directory, port=1, user=USER)
        layout.directory.mkdir()
        relocation.begin(layout, source, config, ImportedConfig(source, config, USER))
        left = point
        for step, data in ((relocation.move_in, layout.data), (relocation.move_out, source)):
            try:
                step(layout, source, config)
            except Crash:
                if gives_up and data != source:
                    continue
                step(layout, source, config)
            assert ["15\n", "rows", "wal"] == [
                (data / each).read_text() for each in ("PG_VERSION", "base/1", "pg_wal/segment")
            ]
            assert (data == source) == (config.with_name("start.conf").read_text() == "auto\n")
            assert (data == source) == bool(read_settings(data / "postgresql.auto.conf", user=USER))
        if left >= 0:
            break
    assert point > 10


@pytest.mark.parametrize(
    ("in_use", "marked", "remains"), [("15", True, False), ("15", False, True), ("18", True, True)]
)
def test_only_temporary_tablespace_files_are_removed(tmp_path: Path, in_use: str, marked: bool, remains: bool) -> None:
    files = {"data/PG_VERSION": in_use, "space/PG_15_1/a": "", "space/PG_18_1/a": ""}
    write(tmp_path, files | ({pg_upgrade.UPGRADING: "18"} if marked else {}))
    (tmp_path / "data/pg_tblspc").mkdir()
    (tmp_path / "data/pg_tblspc/1").symlink_to(tmp_path / "space")

    pg_upgrade.remove_staged(ReplicaLayout(directory=tmp_path, port=1, user=USER))

    assert (tmp_path / "space/PG_15_1/a").exists()
    assert remains == (tmp_path / "space/PG_18_1").exists()


def test_missing_extensions_and_locales_are_named(tmp_path: Path) -> None:
    write(tmp_path, {"share/extension/hstore.control": ""})
    catalog = {"extensions": {"hstore": "shop", "postgis": "maps"}, "locales": {"C": "shop", "xx_XX.UTF-8": "maps"}}
    context = Job(node="NODE1", values={}, other_values={}, progress=print)

    problems = prerequisites.catalog_problems(context, tmp_path / "bin", "18", catalog)

    assert ["the extension postgis", "the locale xx_XX.UTF-8"] == [each.partition(" of ")[0] for each in problems]
