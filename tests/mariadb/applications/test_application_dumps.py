"""The dump of an application's database, against a real server."""

import tempfile
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.plugin.app_backup.logins import Login
from clussvc.resources.types.backup.mariadb import MariaDBDumps
from clussvc.resources.types.mariadb.server.process import create_database
from tests.mariadb.servers import Machine

TOOL = MariaDBDumps()


@pytest.fixture(scope="module")
def machine():
    directory = Path(tempfile.mkdtemp(prefix="dumps-"))
    directory.chmod(0o755)
    machine = Machine(directory / "server")
    try:
        create_database(machine, machine.layout)
        machine.start()
        machine.promote()
        machine.sql("CREATE DATABASE shop CHARACTER SET utf8mb4 COMMENT 'a mark'")
        machine.sql("GRANT ALL ON shop.* TO shop@'127.0.0.1' IDENTIFIED BY 'Pass-word-1'")
        machine.sql("CREATE TABLE shop.uploads (name text, content blob)")
        machine.sql("INSERT INTO shop.uploads VALUES ('größe', x'005c0d0a')")
        yield machine
    finally:
        machine.remove()
        directory.rmdir()


@pytest.fixture
def login(machine):
    port = machine.layout.port
    return Login(engine="mariadb", database="shop", role="shop", password="Pass-word-1", host="127.0.0.1", port=port)


def test_a_dump_replaces_the_database(machine, login):
    queries = ("SHOW CREATE DATABASE shop", "SHOW TABLES FROM shop", "SELECT * FROM shop.uploads")
    before = [*map(machine.sql, queries)]
    TOOL.check(login)
    with tempfile.TemporaryFile() as dump:
        with TOOL.dump(login).running(stdout=dump):
            pass
        machine.sql("DELETE FROM shop.uploads")
        machine.sql("CREATE TABLE shop.later (id int)")
        TOOL.test(dump, None, "")
        TOOL.load(login, dump, is_same_role=True)
        dump.seek(0)
        assert TOOL.snapshot_mark in dump.read()
        dump.truncate(dump.tell() - 100)
        with pytest.raises(ClusterError):
            TOOL.test(dump, None, "")

    assert [*map(machine.sql, queries)] == before


def test_a_dump_runs_no_program(login, tmp_path):
    with tempfile.TemporaryFile() as dump:
        dump.write(f"\\! touch {tmp_path}/ran\n".encode())
        dump.flush()
        with pytest.raises(ClusterError):
            TOOL.load(login, dump, is_same_role=True)

    assert not (tmp_path / "ran").exists()
