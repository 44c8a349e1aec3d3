"""The SQLite store: crashes, damage, its schema and incremental writes."""

from __future__ import annotations

import os
import random
import shutil
import sqlite3
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import fields, replace
from pathlib import Path
from typing import Any

import pytest
from sqlalchemy import Engine, Table, event

from clussvc.consensus.database import tables
from clussvc.consensus.database.store import DatabaseFull, SqliteConfigStore
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import RequestId, ResourceId
from clussvc.model.objects.credentials import JoinToken
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.groups import FailoverRequest, Group, Move
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.quorum import Quorum
from clussvc.model.records import Record
from clussvc.model.reports import Report
from clussvc.model.settings import Timing
from clussvc.model.states import ResourceState
from clussvc.model.voting.witness import Witness
from clussvc.state.format_versions import LATER_FIELDS
from clussvc.system import codec
from tests.adapters.consensus.database.values import entries_at, entry, numbered


@pytest.fixture
def path(tmp_path: Path) -> Path:
    # Characters that have a meaning in URLs and in settings.
    folder = tmp_path / "data 100%20?#"
    folder.mkdir()
    return folder / "config.db"


@contextmanager
def opened(path: Path, **given: Any) -> Iterator[SqliteConfigStore]:
    store = SqliteConfigStore(path, **given)
    try:
        yield store
    finally:
        store.close()


def filled(path: Path, index: int = 30) -> Config:
    """Create a database that was in use for a while, with all data in its main file."""
    with opened(path) as store:
        for each in range(1, index + 1):
            store.save(each, numbered(each), [entry(each * 1_000 + place) for place in range(5)])
    assert not path.with_name(path.name + "-wal").exists()
    return numbered(index)


def refused(path: Path) -> ClusterError:
    """Assert that opening or loading fails with an error that names the file, and return the error."""
    with pytest.raises(ClusterError) as caught, opened(path) as store:
        store.load()
    assert str(path) in caught.value.message
    return caught.value


def test_only_the_opening_of_a_witness_is_flushed(path):
    """After a power loss of both nodes, the one that returns alone needs it to ask the witness."""

    def config(version, opened_for):
        witness = Witness(path="/witness", token="0" * 16, opened=opened_for)
        return replace(numbered(1), voters_version=version, witness=witness)

    flushed = []
    with opened(path) as store:

        @event.listens_for(store._writer, "commit")
        def note(connection):
            flushed.append(connection.connection.driver_connection.execute("PRAGMA synchronous").fetchone() == (2,))

        for index, versions in enumerate([(3, 3), (3, 3), (4, 3), (5, 5), (5, 5)]):
            store.save(index, config(*versions), [])

    assert flushed == [True, False, False, True, False]


# --- Schema -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("cls", "table", "elsewhere"),
    [
        (
            Config,
            tables.cluster,
            {
                "timing",
                "nodes",
                "groups",
                "resources",
                "tokens",
                "fence_devices",
                "networks",
                "recent",
                "quorum",
                "witness",
            },
        ),
        (Timing, tables.cluster, set()),
        (Node, tables.nodes, set()),
        (Group, tables.groups, {"preferred_owners", "move", "failover"}),
        (Resource, tables.resources, {"depends_on", "possible_owners"}),
        (JoinToken, tables.tokens, set()),
        (FenceDevice, tables.fence_devices, set()),
        (Network, tables.networks, set()),
        (Report, tables.requests, set()),
        (Record, tables.events, {"author", "changes", "number"}),
    ],
    ids=lambda each: getattr(each, "__name__", ""),
)
def test_every_field_has_a_column(cls: type[Any], table: Table, elsewhere: set[str]) -> None:
    """Later fields are stored in ``later_fields`` and need neither a column nor a migration."""
    later = set(LATER_FIELDS.get(cls.__name__, ()))
    assert {each.name for each in fields(cls)} - set(table.c.keys()) == elsewhere | later


def test_later_fields_are_stored_in_their_own_table(path: Path) -> None:
    with opened(path) as store:
        store.save(1, numbered(1), [])
        store.save(2, replace(numbered(1), level=4), [])
        store.save(3, replace(numbered(1), level=4, description="new"), [])
    with opened(path) as store:
        assert store.load() == (3, replace(numbered(1), level=4, description="new"))
        store.save(4, numbered(1), [])
    with closing(sqlite3.connect(path)) as plain:
        assert plain.execute("SELECT * FROM later_fields").fetchall() == []


def test_the_parts_of_the_quorum_have_columns() -> None:
    assert {f"quorum_{each.name}" for each in fields(Quorum)} <= set(tables.cluster.c.keys())


def test_the_parts_of_a_group_have_columns() -> None:
    assert {f"move_{each.name}" for each in fields(Move)} <= set(tables.groups.c.keys())
    assert {f"failover_{each.name}" for each in fields(FailoverRequest)} <= set(tables.groups.c.keys())


def test_the_schema_is_that_of_the_released_databases(path: Path) -> None:
    """Older and newer releases open the same file. A new field belongs in ``later_fields``."""
    filled(path, 1)
    query = """
        SELECT m.name, c.name, c.type, c."notnull", c.pk FROM sqlite_master m, pragma_table_info(m.name) c
        WHERE m.type = 'table' ORDER BY 1, 2
    """
    later = {table.name for table in tables.LATER_TABLES}
    with closing(sqlite3.connect(path)) as plain:
        columns = [" ".join(map(str, row)) for row in plain.execute(query) if row[0] not in later]

    assert Path(__file__).with_name(f"schema-{tables.SCHEMA_REVISION}.txt").read_text().splitlines() == columns


def test_the_file_is_readable_for_its_owner_only(path: Path) -> None:
    with opened(path) as store:
        store.save(1, numbered(1), [])
        modes = {each.name: each.stat().st_mode & 0o777 for each in path.parent.iterdir()}
    assert modes["config.db"] == 0o600
    assert set(modes.values()) == {0o600}


# --- Incremental writes -----------------------------------------------------------------------------------------------


@contextmanager
def statements() -> Iterator[list[str]]:
    """Record the statements that change tables, with the number of rows of each."""
    seen: list[str] = []

    def note(_connection: Any, _cursor: Any, text: str, rows: Any, _context: Any, many: bool) -> None:
        words = text.replace('"', "").split()
        if words[0] in ("INSERT", "UPDATE", "DELETE"):
            table = (
                words[1] if words[0] == "UPDATE" else words[words.index("INTO" if words[0] == "INSERT" else "FROM") + 1]
            )
            seen.extend([f"{words[0].lower()} {table}"] * (len(rows) if many else 1))

    event.listen(Engine, "before_cursor_execute", note)
    try:
        yield seen
    finally:
        event.remove(Engine, "before_cursor_execute", note)


def test_only_rows_that_changed_are_written(path: Path) -> None:
    config = numbered(30)
    some = ResourceId("r10")
    changed = replace(config.resources[some], state=ResourceState.FAILED, detail="it fell over")
    recent = {key: value for number, (key, value) in enumerate(config.recent.items()) if number}
    after = replace(
        config,
        resources={**config.resources, some: changed},
        # Equal but not identical, as after decoding: not a change either.
        groups={key: replace(group) for key, group in config.groups.items()},
        recent={**recent, RequestId("new"): None},
    )
    with opened(path) as store:
        store.save(30, config, [entry(30_000)])
        with statements() as seen:
            store.save(31, after, [entry(31_000)])
        assert store.load() == (31, after)
    assert sorted(set(seen)) == [
        "delete requests",
        "insert applied",
        "insert event_facts",
        "insert events",
        "insert requests",
        "update resources",
    ]
    assert seen.count("update resources") == seen.count("insert requests") == seen.count("delete requests") == 1


def test_lists_are_written_when_their_members_change(path: Path) -> None:
    config = numbered(30)
    some = ResourceId("r10")
    changed = replace(config.resources[some], depends_on=(ResourceId("r9"), ResourceId("r8")), possible_owners=None)
    after = replace(config, resources={**config.resources, some: changed})
    with opened(path) as store:
        store.save(30, config, [])
        with statements() as seen:
            store.save(31, after, [])
        assert store.load() == (31, after)
    assert ["delete dependencies", "delete possible_owners", "insert applied", "update resources"] == sorted(
        each for each in seen if each != "insert dependencies"
    )
    assert 2 == seen.count("insert dependencies")


def test_what_was_loaded_is_not_written_again(path: Path) -> None:
    filled(path, 30)
    with opened(path) as store:
        loaded = store.load()
        assert loaded is not None
        with statements() as seen:
            store.save(31, replace(loaded[1], description="new"), [])
    assert sorted(seen) == ["delete cluster", "insert applied", "insert cluster"]


def test_saving_without_loading_first_replaces_everything(path: Path) -> None:
    filled(path, 30)
    with opened(path) as store:
        store.save(31, numbered(90), [])
    with opened(path) as store:
        assert store.load() == (31, numbered(90))
        assert store.last_cursor() == 30_004


def test_an_older_index_is_ignored_after_a_restart(path: Path) -> None:
    filled(path, 30)
    with opened(path) as store:
        store.save(29, numbered(29), [])
        assert store.load() == (30, numbered(30))


def test_failed_save_changes_nothing_and_the_next_writes_everything(path: Path) -> None:
    with opened(path) as store:
        store.save(1, numbered(1), [entry(1_000)])

        def fail(_connection: Any, _cursor: Any, text: str, *_: Any) -> None:
            if "events" in text:
                error = sqlite3.OperationalError("disk I/O error")
                error.sqlite_errorcode = sqlite3.SQLITE_IOERR
                raise error

        event.listen(Engine, "before_cursor_execute", fail)
        try:
            with pytest.raises(ClusterError, match="I/O error"):
                store.save(2, numbered(50), [entry(2_000)])
        finally:
            event.remove(Engine, "before_cursor_execute", fail)
        assert store.history(after=0, limit=10) == [entry(1_000)]
        with opened(path) as other:
            assert other.load() == (1, numbered(1))
        store.save(2, numbered(50), [entry(2_000)])
        assert store.load() == (2, numbered(50))
        assert store.history(after=0, limit=10) == [entry(1_000), entry(2_000)]


def test_full_disk_is_a_retryable_error(path: Path) -> None:
    with opened(path) as store:
        store.save(1, numbered(1), [])
        assert store._writer is not None
        pages = store._writer.exec_driver_sql("PRAGMA page_count").scalar_one()
        store._writer.rollback()
        store._writer.exec_driver_sql(f"PRAGMA max_page_count = {pages}")
        store._writer.rollback()
        with pytest.raises(DatabaseFull, match="full") as caught:
            store.save(2, numbered(1), [entry(2_000 + place, "x" * 2_000) for place in range(50)])
        assert caught.value.code == "database-unusable"
        assert caught.value.retryable
        assert store.load() == (1, numbered(1))
        store._writer.exec_driver_sql("PRAGMA max_page_count = 1000000")
        store._writer.rollback()
        store.save(2, numbered(2), [entry(2_000)])
        assert store.load() == (2, numbered(2))


def test_the_history_is_bounded_and_keeps_the_newest(path: Path) -> None:
    with opened(path, events_max=200) as store:
        for index in range(1, 101):
            store.save(index, numbered(1), [entry(index * 1_000 + place) for place in range(7)])
            kept = store.history(after=0, limit=1_000)
            assert len(kept) <= 200
            assert [each.cursor for each in kept[-7:]] == [index * 1_000 + place for place in range(7)]
        assert len(kept) >= 190
        assert store.last_cursor() == 100_006
    with opened(path, events_max=200) as store:
        store.save(101, numbered(1), [entry(101_000 + place) for place in range(50)])
        assert 190 <= len(store.history(after=0, limit=1_000)) <= 200


def test_closed_store_raises(path: Path) -> None:
    store = SqliteConfigStore(path)
    store.close()
    store.close()
    with pytest.raises(ClusterError, match="closed"):
        store.save(1, numbered(1), [])
    with pytest.raises(ClusterError, match="closed"):
        store.history(after=0, limit=1)


# --- crashes ---------------------------------------------------------------------------------------------------------


def test_a_killed_process_leaves_a_consistent_database(path: Path) -> None:
    """Every reported save is complete, and at most one more is present."""
    chance = random.Random(4)
    reported = 0
    for _ in range(2):
        saver = subprocess.Popen(
            [sys.executable, "-m", "tests.adapters.consensus.database.saver", path],
            stdout=subprocess.PIPE,
            text=True,
            cwd=Path(__file__).parents[4],
        )
        assert saver.stdout is not None
        with saver.stdout:
            try:
                for _ in range(chance.randrange(5, 60)):
                    line = saver.stdout.readline()
                    assert line, "the saving process ended by itself"
                    reported = int(line)
            finally:
                saver.kill()
            rest = saver.stdout.read().split("\n")
            saver.wait(30)
        # The last line may be incomplete.
        reported = max([reported, *(int(line) for line in rest[:-1])])
        with opened(path) as store:
            loaded = store.load()
            assert loaded is not None
            index, config = loaded
            assert reported <= index <= reported + 1
            assert config == numbered(index)
            assert codec.config_digest(config) == codec.config_digest(numbered(index))
            expected = [each.cursor for number in range(1, index + 1) for each in entries_at(number)]
            assert [each.cursor for each in store.history(after=0, limit=1_000)] == expected[:1_000]
        reported = index


# --- damage ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("part", [0.1, 0.5, 0.9])
def test_a_truncated_file_is_refused(path: Path, part: float) -> None:
    filled(path)
    os.truncate(path, int(path.stat().st_size * part) // 512 * 512)
    error = refused(path)
    assert error.code == "database-damaged"
    assert "move" in error.message
    assert "rebuilt from the replicated log" in error.message


def test_a_file_of_length_zero_is_an_empty_store(path: Path) -> None:
    path.touch()
    with opened(path) as store:
        assert store.load() is None


@pytest.mark.parametrize(
    "content", [b"x", b"\x00" * 4_096, b"SQLite format 3\x00" + b"\xff" * 8_000, b"# notes\n" * 999]
)
def test_a_file_that_is_no_database_is_refused(path: Path, content: bytes) -> None:
    path.write_bytes(content)
    assert refused(path).code == "database-damaged"
    assert path.read_bytes() == content, "what is not ours must not be touched"


def test_the_database_of_another_product_is_refused_and_untouched(path: Path) -> None:
    with closing(sqlite3.connect(path)) as other:
        other.execute("CREATE TABLE songs (title TEXT)")
        other.commit()
    assert refused(path).code == "database-damaged"
    with closing(sqlite3.connect(path)) as other:
        other.execute("CREATE TABLE alembic_version (version_num TEXT)")
        other.execute("INSERT INTO alembic_version VALUES ('0001')")
        other.commit()
    assert "another product" in refused(path).message


def test_random_damage_is_refused_or_did_no_harm(path: Path) -> None:
    """Whatever is overwritten, a configuration that the cluster did not have is never loaded."""
    config = filled(path)
    good = path.read_bytes()
    chance = random.Random(11)
    refusals: list[str] = []
    for _ in range(60):
        bad = bytearray(good)
        start, length = chance.randrange(len(bad)), chance.choice([1, 8, 64, 4_096])
        bad[start : start + length] = chance.randbytes(len(bad[start : start + length]))
        path.write_bytes(bad)
        try:
            with opened(path) as store:
                assert store.load() == (30, config)
                store.history(after=0, limit=1_000)
        except ClusterError as error:
            refusals.append(error.code)
        for left in path.parent.glob("config.db-*"):
            left.unlink()
    assert len(refusals) > 10
    assert set(refusals) <= {"database-damaged", "database-too-new"}


@pytest.mark.parametrize(
    "change",
    [
        "UPDATE resources SET restart_threshold = restart_threshold + 1 WHERE id = 'r10'",
        "UPDATE groups SET owner = 2, epoch = epoch + 1 WHERE id = 'g1'",
        "UPDATE resources SET state = 'Upside Down'",
        "UPDATE resources SET private = '{\"CommandLine\": '",
        "UPDATE nodes SET addresses = 'null'",
        "UPDATE nodes SET position = 10 - position",
        "UPDATE cluster SET name = x'ff'",
        "DELETE FROM dependencies WHERE rank = 1",
        "DELETE FROM requests WHERE position = (SELECT max(position) FROM requests)",
        "DELETE FROM cluster",
        "DROP TABLE tokens",
        "UPDATE applied SET digest = 'a' || digest",
    ],
)
def test_changes_from_outside_are_refused(path: Path, change: str) -> None:
    filled(path)
    with closing(sqlite3.connect(path)) as outside:
        outside.execute(change)
        outside.commit()
    assert refused(path).code == "database-damaged"


def test_damaged_event_only_breaks_the_history(path: Path) -> None:
    config = filled(path)
    with closing(sqlite3.connect(path)) as outside:
        outside.execute("UPDATE events SET severity = 'odd' WHERE cursor = 7000")
        outside.commit()
    with opened(path) as store:
        assert store.load() == (30, config)
        assert len(store.history(after=7_000, limit=10)) == 10
        with pytest.raises(ClusterError, match="odd"):
            store.history(after=0, limit=1_000)


def test_moving_a_damaged_file_away_fixes_it(path: Path) -> None:
    config = filled(path)
    os.truncate(path, 5_000)
    refused(path)
    shutil.move(path, path.with_name("damaged.db"))
    with opened(path) as store:
        assert store.load() is None
        store.save(30, config, [])
    with opened(path) as store:
        assert store.load() == (30, config)


def test_a_newer_database_is_refused(path: Path) -> None:
    filled(path)
    with closing(sqlite3.connect(path)) as newer:
        newer.execute("UPDATE alembic_version SET version_num = '9999'")
        newer.commit()
    error = refused(path)
    assert error.code == "database-too-new"
    assert "9999" in error.message


def test_a_directory_in_its_place_is_refused(path: Path) -> None:
    path.mkdir()
    assert refused(path).code == "database-unusable"


def test_missing_directory_is_refused(path: Path) -> None:
    error = refused(path.parent / "missing" / "config.db")
    assert error.code == "database-unusable"
    assert "No such file" in error.message


def test_a_read_only_file_is_refused_and_unchanged() -> None:
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "config.db"
        filled(path, 3)
        content = path.read_bytes()
        path.chmod(0o444)
        Path(folder).chmod(0o555)
        root = os.geteuid() == 0
        try:
            # Permissions do not apply to root, so the test briefly switches to the user nobody.
            if root:
                os.seteuid(65_534)
            error = refused(path)
        finally:
            if root:
                os.seteuid(0)
            Path(folder).chmod(0o755)
        assert error.code == "database-unusable"
        assert path.read_bytes() == content
