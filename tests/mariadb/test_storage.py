"""Every storage setting goes through a creation, an adoption, backups, a restore, a restore test and a clone."""

import contextlib
import secrets
import shutil
import socket
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pymysql
import pytest

from clussvc.plugin.jobs import ClusterError, Job
from clussvc.resources.types.mariadb import jobs
from clussvc.resources.types.mariadb.backup.client import BackupTool
from clussvc.resources.types.mariadb.backup.log_retention import LogRetention
from clussvc.resources.types.mariadb.replication import clone
from clussvc.resources.types.mariadb.replication.channel import Channel, Credentials
from clussvc.resources.types.mariadb.server.process import create_database
from clussvc.resources.types.mariadb.server.upgrade import upgrade_if_needed
from tests.mariadb.servers import Machine
from tests.mariadb.storage_cases import CASES
from tests.mariadb.support import NEEDS_MARIADB
from tests.mariadb.test_backup_tool import run_sql, serving
from tests.waiting import wait_until

pytestmark = NEEDS_MARIADB
ENGINES = "SELECT table_name, engine FROM information_schema.tables WHERE table_schema = 'shop' ORDER BY 1"


class Node(Machine):
    """A machine that can also clone, back up and restore."""

    name = "DB Replica"

    def __init__(self, folder, settings):
        super().__init__(folder)
        self.layout = replace(self.layout, settings=(*self.layout.settings, *settings))

    @property
    def values(self):
        layout = self.layout
        backups = {"BackupStanza": "DB", "BackupOptions": [f"repo1-path={layout.folder.parent}"]}
        return {"Folder": str(layout.folder), "Password": layout.secret, "Settings": layout.settings, **backups}

    def run(self, words, user=None, limit_ms=0, environment=None):
        return Job(values={}, progress=print).run(words, user=user, environment=environment)

    def wait_until(self, condition, limit_ms):
        wait_until(condition, "the program ends", limit_s=120)

    def report_waiting(self, subject):
        pass

    def last_output(self, length):
        return ""

    def tool(self, action, **arguments):
        return BackupTool.for_job(Job(values={}, progress=print), self.values).call(action, **arguments)

    def serve(self):
        self.start()
        self.promote()
        self.layout.primary_mark.touch()

    def clone(self, primary):
        credentials = Credentials.of(self, "secret")

        def donate():
            with contextlib.closing(Channel(listener.accept()[0], credentials, is_client=False)) as channel:
                channel.receive()
                clone.Donor(primary).serve(primary.server, channel)

        with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor() as pool:
            donation = pool.submit(donate)
            with contextlib.closing(Channel.connect(*listener.getsockname(), credentials, 60)) as channel:
                clone.fetch(self, self.layout, channel, lambda text: None)
            donation.result()
        self.layout.incoming.rename(self.layout.data)
        self.start()

    def restore(self):
        self.layout.make_directory(self.layout.folder / "scratch")
        self.tool("restore", target={}, scratch=str(self.layout.folder / "scratch"))

    def start_restored(self):
        (self.layout.folder / "scratch/data").rename(self.layout.data)
        self.start()


@pytest.fixture
def root():
    with tempfile.TemporaryDirectory(dir="/tmp") as directory:
        shutil.chown(directory, "mysql")
        yield Path(directory)


@pytest.fixture
def new_node(root):
    nodes = []

    def create(settings=()):
        nodes.append(Node(root / f"node{len(nodes)}", settings))
        return nodes[-1]

    yield create
    for node in nodes:
        node.remove()


def write_keys(directory):
    directory.mkdir()
    (directory / "passphrase").write_text("secret")
    keys = "".join(f"{number};{secrets.token_hex(32)}\n" for number in (1, 2))
    words = ["openssl", "enc", "-aes-256-cbc", "-md", "sha1", "-pass", "pass:secret", "-out", directory / "keys"]
    subprocess.run(words, input=keys, text=True, check=True, capture_output=True)


def changes(case, stage):
    """Return statements that create the tables of this stage, and change those of all stages so far."""
    columns = "n INT PRIMARY KEY, text TEXT, at TIMESTAMP(3) DEFAULT NOW(3), FULLTEXT (text)"
    statements = ["CREATE DATABASE IF NOT EXISTS Shop", "USE Shop"]
    for number, options in enumerate(case.tables):
        statements.append(f"CREATE TABLE t{number}_{stage} ({columns}) {options}")
        rows = f"SELECT {stage * 1000} + seq, REPEAT(CONCAT('a b', seq, ' '), 20) FROM seq_1_to_200"
        for name in (f"t{number}_{earlier}" for earlier in range(stage + 1)):
            statements += [f"INSERT INTO {name} (n, text) {rows}", f"UPDATE {name} SET text = 'q' WHERE n % 7 = 0"]
    return [*statements, f"ALTER TABLE t0_{stage} ADD INDEX (at)"]


def contents(node):
    tables = [name for (name,) in node.sql("USE Shop", "SHOW TABLES")]
    queries = (
        "SHOW CREATE TABLE {}",
        "SELECT * FROM {} ORDER BY n",
        "SELECT COUNT(*) FROM {} WHERE MATCH (text) AGAINST ('q')",
    )
    return {name: [node.sql("USE Shop", query.format(name)) for query in queries] for name in tables}


def adopted_server(root, new_node, case):
    """Create the data, fill them under a server outside the cluster, and adopt that."""
    former = new_node(setting.format(keys=root / "keys") for setting in case.settings)
    create_database(former, former.layout)
    data = former.layout.data
    (data / "mysql/clussvc-innodb-only.opt").unlink()
    options = [line for line in former.layout.settings if not line.startswith("enforce_")]
    options += [*case.only_before_adoption, f"datadir={data}", f"socket={former.layout.socket}"]
    config = root / "former.cnf"
    config.write_text("\n".join(["[mariadbd]", *options, ""]))
    words = [former.layout.program("mariadbd"), f"--defaults-file={config}", "--skip-networking"]
    with serving([*words, f"--tmpdir={former.layout.run}"], former.layout.socket):
        done = run_sql(former.layout.socket, ";".join([*changes(case, 0), "SHUTDOWN"]))
        assert not done.returncode, done.stderr
        wait_until(lambda: not list(data.glob("*.pid")), "the server has stopped", limit_s=60)
    node = new_node()
    job = Job(values=node.values, progress=print)
    source = jobs.check_source(job, str(data), str(config), {"Folder": str(node.layout.folder)})
    assert [] == source["problems"]
    settings = [*source["values"]["Settings"], *(line for line in case.settings if line.startswith("enforce_"))]
    node.layout = replace(node.layout, settings=(*node.layout.settings, *settings))
    jobs.move_in(job, str(data))
    node.serve()
    return node


@pytest.mark.parametrize("name", CASES)
def test_data_survive_every_kind_of_copy(root, new_node, name):
    case = CASES[name]
    write_keys(root / "keys")
    primary = adopted_server(root, new_node, case)
    primary.tool("create")
    for stage, kind in enumerate(("full", "incr"), start=1):
        primary.sql(*changes(case, stage))
        assert kind == primary.tool("backup", kind=kind)["type"]
    replica = new_node(primary.layout.settings)
    replica.clone(primary)
    primary.sql(*changes(case, 3))
    replica.follow(primary)
    primary.tool("archive")
    expected = contents(primary)
    assert expected == contents(replica)

    (root / "keys").rename(root / "moved")
    restored = new_node(line.replace(f"{root}/keys/", f"{root}/moved/") for line in primary.layout.settings)
    restored.restore()
    scratch = str(restored.layout.folder / "scratch")
    assert [[True]] == restored.tool("examine", scratch=scratch, query="SELECT COUNT(*) FROM t0_3", database="Shop")
    restored.start_restored()
    assert expected == contents(restored)
    assert ((1,),) == restored.sql(case.evidence)

    if any(line.startswith("plugin_load") for line in case.settings):
        needs_plugin = ("plugin_", "provider_", "innodb_compression", "file_key", "loose_file_key")
        unprepared = new_node(line for line in primary.layout.settings if not line.startswith(needs_plugin))
        with pytest.raises(ClusterError) as raised:
            unprepared.restore()
        assert "bad-property" == raised.value.code


def test_a_new_database_admits_only_innodb_without_stopping_replicas_restores_or_upgrades(root, new_node):
    primary, replica, restored = new_node(), new_node(), new_node()
    create_database(primary, primary.layout)
    primary.serve()
    primary.sql("CREATE DATABASE shop")
    primary.tool("create")
    primary.tool("backup", kind="full")
    replica.clone(primary)
    upstream = replica.follow(primary)

    with pytest.raises(pymysql.MySQLError, match="NO_ENGINE_SUBSTITUTION"):
        primary.sql("CREATE TABLE shop.refused (n INT) ENGINE=Aria")
    primary.sql("SET sql_mode = ''", "CREATE TABLE shop.dumped (n INT) ENGINE=MyISAM")
    primary.sql("SET enforce_storage_engine = NULL", "CREATE TABLE shop.wanted (n INT) ENGINE=MyISAM")
    expected = (("dumped", "InnoDB"), ("wanted", "MyISAM"))
    assert expected == primary.sql(ENGINES)
    wait_until(
        lambda: upstream.follow(upstream.source, lambda: True) and expected == replica.sql(ENGINES),
        "the replica has both tables",
        limit_s=60,
    )
    primary.tool("archive")
    restored.restore()
    restored.start_restored()
    assert expected == restored.sql(ENGINES)
    for node in (replica, restored):
        assert (("InnoDB",),) == node.sql("SELECT @@enforce_storage_engine")

    # Such a dump also recreates the system tables.
    restored.promote()
    client = f"--no-defaults -S {restored.layout.socket}"
    subprocess.run(
        f"mariadb-dump {client} --all-databases >all.sql && mariadb {client} <all.sql", shell=True, cwd=root, check=True
    )
    restored.crash()
    restored.start()
    restored.layout.write(restored.layout.data / "mysql_upgrade_info", "10.11.9-MariaDB")
    upgrade_if_needed(restored, restored.server)
    restored.promote()
    assert {} == restored.warnings
    assert ((1,),) == restored.sql("CREATE USER u", "CREATE PROCEDURE shop.p() SELECT 1", "CALL shop.p()")

    primary.server.reconfigure(
        replace(primary.layout, settings=(*primary.layout.settings, "enforce_storage_engine=none"))
    )
    primary.sql("CREATE TABLE shop.allowed (n INT) ENGINE=Aria")


def test_binary_logs_expire_only_once_they_are_archived(new_node, monkeypatch):
    def rotate():
        return primary.sql("CREATE OR REPLACE DATABASE shop", "FLUSH BINARY LOGS", "SHOW MASTER STATUS")[0][0]

    def oldest_after_poll():
        retention.poll(primary.server, primary.values)
        return primary.sql("SHOW BINARY LOGS")[0][0]

    monkeypatch.setattr("clussvc.resources.types.mariadb.backup.log_retention.EXPIRY_INTERVAL_S", 0)
    monkeypatch.setattr("clussvc.resources.types.mariadb.backup.log_retention.RETRY_S", 1)
    monkeypatch.setattr("clussvc.resources.types.mariadb.backup.log_retention.RESERVE_SHARE", 0)
    primary = new_node(["binlog_expire_logs_seconds=1"])
    create_database(primary, primary.layout)
    primary.serve()
    retention = LogRetention(primary)
    unarchived = rotate()
    primary.tool("create")
    primary.tool("archive")
    newer = [rotate(), rotate()]
    closed = primary.layout.data / newer[0]
    wait_until(lambda: closed.stat().st_mtime + 2 < time.time(), "all closed logs have expired")
    rotate()

    wait_until(lambda: oldest_after_poll() >= unarchived, "the archived logs are purged", limit_s=60)
    assert unarchived == oldest_after_poll()
    assert not primary.tool("archive")["has_gap"]
    wait_until(lambda: oldest_after_poll() >= newer[1], "the others are purged", limit_s=60)
    assert [] == primary.events

    # All space counts as the reserve now.
    monkeypatch.setattr("clussvc.resources.types.mariadb.backup.log_retention.RESERVE_SHARE", 3)
    monkeypatch.setattr("clussvc.resources.types.mariadb.backup.log_retention.RESERVE_BYTES_MAX", 1 << 60)
    newest = rotate()
    wait_until(lambda: oldest_after_poll() == newest and primary.events, "an unarchived log is purged", limit_s=60)
