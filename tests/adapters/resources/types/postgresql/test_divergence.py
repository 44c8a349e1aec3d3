"""Data that cannot start: diverged from a successor that lacks their shutdown checkpoint, or damaged."""

# ruff: noqa: F811 -- fixtures are imported

from __future__ import annotations

import re
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from clussvc.model.errors import ClusterError
from clussvc.plugin.types.base import Copies
from clussvc.resources.types.postgresql.replication import sync
from clussvc.resources.types.postgresql.replication.sync import SyncStandbyManager
from clussvc.resources.types.postgresql.server.data_directory import failure_reason, may_be_damaged
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.origin import discard_code
from clussvc.resources.types.postgresql.server.process import ServerProcess
from clussvc.resources.types.postgresql.server.timelines import (
    history_name,
    read_history,
    remove_diverged_histories,
    remove_unfinished_copy,
    remove_unfollowed_histories,
)
from tests.adapters.resources.types.postgresql.test_replication import home  # noqa: F401
from tests.adapters.resources.types.postgresql.test_safety import ONLINE, Node, node  # noqa: F401
from tests.adapters.resources.types.postgresql.test_shared_disk import (  # noqa: F401
    PROGRAMS,
    driver,
    needs_postgresql,
    new_data,
)

pytestmark = needs_postgresql


@pytest.mark.parametrize(("fetched", "archived"), [(True, False), (True, True), (False, True)])
def test_a_former_primary_starts_with_all_its_data_despite_a_diverged_history(
    node: Node, fetched: bool, archived: bool
) -> None:
    if archived:
        node.set(Settings=(f"restore_command=cp {node.home.directory}/%f %p",))
    node.up()
    node.query("create table kept as select 7")
    node.down()
    control = subprocess.check_output([f"{PROGRAMS}/pg_controldata", node.home.data], env={"LC_ALL": "C"}, text=True)
    checkpoint = re.findall(r"Latest checkpoint location: +(\S+)", control)[0]
    history = f"{read_history(node.home.data, 2)}\n2\t{checkpoint}\tno recovery target specified\n"
    if fetched:
        node.home.write(f"data/pg_wal/{history_name(3)}", history)
    node.home.write(history_name(3), history)

    report = node.start_copy()

    assert ONLINE is report.state, report.detail
    assert "7" == node.query("select * from kept")


def test_a_stop_waits_for_a_restart_that_is_changing_the_data(tmp_path: Path) -> None:
    stopping, preparing, proceed = threading.Event(), threading.Event(), threading.Event()
    process = ServerProcess(MagicMock(stopping=stopping, layout=SimpleNamespace(data=tmp_path)))
    process._prepare_start = MagicMock(side_effect=lambda: preparing.set() or proceed.wait(30))

    with ThreadPoolExecutor() as threads:
        restart = threads.submit(process.start)
        assert preparing.wait(30)
        stopping.set()
        stop = threads.submit(process.shut_down)
        stopped_early = wait([stop], timeout=0.2).done
        proceed.set()

    assert not stopped_early
    assert "being stopped" in str(restart.exception())
    with pytest.raises(ClusterError, match="being stopped"):
        process.start()
    process._prepare_start.assert_called_once()


@pytest.mark.parametrize(("segment", "label", "stays"), [(2, False, False), (3, False, True), (2, True, True)])
def test_a_fetched_history_is_removed_unless_the_data_have_followed_it(
    tmp_path: Path, segment: int, label: bool, stays: bool
) -> None:
    (tmp_path / "pg_wal").mkdir()
    (tmp_path / "pg_wal" / history_name(3)).write_text("1\t0/100\treason\n2\t0/300\treason\n")
    (tmp_path / "pg_wal" / f"{segment:08X}{1:016X}").touch()
    if label:
        (tmp_path / "backup_label").touch()

    remove_unfollowed_histories(tmp_path)

    assert stays == bool(read_history(tmp_path, 3))


@pytest.mark.parametrize(
    ("pages", "has_original", "stays"),
    [(range(16), True, False), (range(16), False, True), (range(33), True, True), ([0, 40], True, True)],
)
def test_a_segment_that_ends_before_its_timeline_begins_is_removed(tmp_path, pages, has_original, stays):
    wal = tmp_path / "pg_wal"
    wal.mkdir()
    (wal / history_name(2)).write_text("1\t0/140010\treason\n")  # In page 32 of segment 1.
    copy = wal / f"{2:08X}{1:016X}"
    recycled = (page * 8_192 + (2**20 if page in pages else 0) for page in range(128))
    copy.write_bytes(b"".join((bytes(8) + at.to_bytes(8, sys.byteorder)).ljust(8_192, b"x") for at in recycled))
    if has_original:
        (wal / f"{1:08X}{1:016X}").touch()

    remove_unfinished_copy(tmp_path, {"Bytes per WAL segment": str(2**20), "WAL block size": "8192"})

    assert stays == copy.exists()


@pytest.mark.parametrize(
    ("fork", "minimum", "label", "removed"),
    [
        ("2\t0/200", "0/0", False, [3]),
        ("2\t0/278", "0/0", False, []),
        ("2\t0/278", "0/278", False, []),
        ("2\t0/278", "0/300", False, [3]),
        ("1\t0/900", "0/0", False, [3]),
        ("2\t0/200", "0/0", True, []),
    ],
)
def test_only_a_history_that_prevents_the_start_is_removed(
    tmp_path: Path, fork: str, minimum: str, label: bool, removed: list[int]
) -> None:
    (tmp_path / "pg_wal").mkdir()
    (tmp_path / "pg_wal" / history_name(2)).write_text("1\t0/100\treason\n")
    (tmp_path / "pg_wal" / history_name(3)).write_text(f"{fork}\treason\n")
    if label:
        (tmp_path / "backup_label").touch()
    control = {
        "Latest checkpoint location": "0/200",
        "Latest checkpoint's TimeLineID": "2",
        "Minimum recovery ending location": minimum,
        "Min recovery ending loc's timeline": "0" if minimum == "0/0" else "2",
    }

    assert removed == remove_diverged_histories(tmp_path, control)
    assert read_history(tmp_path, 2)
    assert bool(removed) != bool(read_history(tmp_path, 3))


def test_a_shutdown_waits_until_a_restarted_replica_has_reconnected_under_its_final_name(home: ReplicaLayout) -> None:
    copies = Copies(nodes=frozenset({"NODE1", "NODE2"}), term=1)
    manager = SyncStandbyManager(SimpleNamespace(node_name="NODE1", properties={}), home, None, copies, print)
    manager._timeline = 4
    polls = [[("NODE2@0",)], [], [("NODE2@4",)], ["not polled"]]

    manager.await_standbys(SimpleNamespace(query=lambda _: polls.pop(0)))

    assert [["not polled"]] == polls


def test_a_failed_recovery_gives_the_code_that_replaces_the_data(node: Node) -> None:
    node.up()
    node.down()
    node.home.write(f"data/pg_wal/{history_name(2)}", f"{read_history(node.home.data, 2)}damaged\n")

    detail = node.start_copy().detail

    assert "syntax error in history file: damaged. If the data are damaged" in detail
    assert detail.endswith(f" Discard={discard_code(node.home)}")


def test_a_failed_recovery_is_not_blamed_on_a_refused_client_or_on_an_earlier_run() -> None:
    output = """
        FATAL:  requested timeline 5 is not a child of this server's history
        FATAL:  the database system is starting up
        LOG:  shutting down due to startup process failure
        LOG:  database system is shut down
    """
    assert failure_reason(output).startswith("requested timeline 5") and may_be_damaged(output)
    assert not may_be_damaged(f"{output}FATAL:  could not load server certificate file")
    assert not may_be_damaged(f"FATAL:  could not write: No space left on device{output}")


def test_a_switchover_waits_for_a_connected_replica_that_has_just_left_the_set():
    resource = SimpleNamespace(pending_timeout_ms=180_000)
    manager = SimpleNamespace(in_sync=frozenset("A"), _resource=resource, _stopping=threading.Event())
    sets = [frozenset("A"), frozenset("AB"), frozenset("AB")]

    def senders(_):
        manager.in_sync = sets.pop(0)
        return [("7", sync.application_name("B", 1))]

    sync.SyncStandbyManager.await_return(manager, SimpleNamespace(query=senders), frozenset("ABC"))

    assert sets == []
