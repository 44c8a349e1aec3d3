"""The script synced_folder with real rsync and SQLite, in a monitor. Each node is a directory."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import sqlite3
import threading
from dataclasses import replace

import pytest

from clussvc.model.monitor_messages import BringOnline, OpenResource, WarningChanged
from clussvc.model.states import ResourceState
from clussvc.plugin.commands.templates import SCRIPTS
from tests.adapters.resources.types.conftest import needs
from tests.waiting import wait_until

pytestmark = [pytest.mark.suite("adapters"), needs(rsync="rsync")]


class Nodes:
    """One resource on the nodes A, B and C."""

    def __init__(self, site):
        self.site, self.log = site, site.driver.sync_sets
        for name in "ABC":
            (site.disk / name).mkdir()
        self.create()

    def create(self):
        """Create the resource anew, so that the cluster has no record of it."""
        values = {"ScriptFilepath": f"{SCRIPTS}/synced_folder.py", "Nodes": "A, B, C", "Interval": 1}
        self.resource = self.site.resource("Generic Script", Target=f"{self.site.disk}/{{node}}", **values)

    def __getitem__(self, name):
        return self.site.disk / name

    def on(self, node):
        return replace(self.resource, node_name=node, private={**self.resource.private, "Folder": str(self[node])})

    def start(self, node):
        self.site.online(self.on(node))

    def start_waiting(self, node):
        """Start on a node, and return what it waits for."""
        self.site.driver.send(OpenResource(spec=self.on(node)))
        self.site.driver.send(BringOnline(resource=self.resource.resource, epoch=1))
        return self.warning("waiting")

    def warning(self, key):
        return self.site.driver.wait(WarningChanged, lambda report: report.key == key and bool(report.text)).text

    def stop(self):
        self.site.offline(self.resource)

    def crash(self):
        self.site.kill(self.resource)

    def in_sync(self):
        return "".join(sorted(name for name in self.log[self.resource.resource].nodes if name.isupper()))

    def force(self, node):
        self.site.driver.force_primary(self.resource, node)

    def write(self, node, text, *, copied_to=""):
        (self[node] / "page").write_text(text)
        for other in copied_to:
            wait_until(lambda other=other: self.page(other) == text and self.is_whole(other), f"{other} has it")

    def page(self, node):
        with contextlib.suppress(FileNotFoundError):
            return (self[node] / "page").read_text()
        return None

    def is_whole(self, node):
        mark = self[node] / ".synced"
        return mark.exists() and not json.loads(mark.read_text() or '{"receiving": true}')["receiving"]

    def kept(self, node):
        return [path.read_text() for path in self[node].glob(".replaced/kept-*/page")]

    def disconnect(self, node):
        self[node].rename(self[f"{node}.away"])
        self[node].touch()

    def connect(self, node):
        self[node].unlink()
        self[f"{node}.away"].rename(self[node])


@pytest.fixture
def nodes(site):
    return Nodes(site)


@pytest.fixture
def running(nodes):
    """The resource runs on A, and all nodes have the page "1"."""
    (nodes["A"] / ".synced").touch()
    nodes.start("A")
    nodes.write("A", "1", copied_to="BC")
    wait_until(lambda: nodes.in_sync() == "ABC", "all are in sync")
    return nodes


@pytest.fixture
def b_is_stale(running):
    """A has crashed after it copied the page "2" to C only."""
    running.disconnect("B")
    running.write("A", "2", copied_to="C")
    wait_until(lambda: running.in_sync() == "AC", "B is out of sync")
    running.write("A", "3", copied_to="C")
    running.crash()
    running.connect("B")
    return running


def test_a_node_without_a_copy_does_not_start(nodes):
    (nodes["A"] / ".synced").touch()

    assert "B has no copy" in nodes.site.fails(nodes.on("B"))


def test_a_first_deployment_says_that_no_node_has_a_copy(nodes):
    assert "no node has a copy yet. To use B's files, run 'touch " in nodes.site.fails(nodes.on("B"))


def test_the_last_round_carries_changes_and_keeps_what_it_deletes(running):
    (running["A"] / "page").rename(running["A"] / "new [1]")
    running.stop()
    running.start("B")

    assert (running.page("B"), (running["B"] / "new [1]").read_text()) == (None, "1")
    assert (running["B"] / ".replaced/page").read_text() == "1"


@pytest.mark.parametrize("text", [None, "edited"])
def test_changes_on_a_standby_do_not_spread_after_a_move(running, text):
    running.stop()
    (running["B"] / "page").unlink()
    if text:
        running.write("B", text)
    (running["B"] / "stray").touch()
    running.start("B")
    running.stop()

    assert [running.page(node) for node in "ABC"] == ["1"] * 3
    assert running.kept("B") == ([text] if text else [])
    assert [path.parts[-4] for path in running.site.disk.rglob("stray")] == ["B"]


def write_disguised(path, text):
    """Replace a file by one of the same size and time, as an archive with fixed time stamps does."""
    status = path.stat()
    path.write_text(text)
    os.utime(path, ns=(status.st_atime_ns, status.st_mtime_ns))


def test_a_change_that_keeps_size_and_time_is_copied(running):
    running.disconnect("C")
    write_disguised(running["A"] / "page", "2")
    wait_until(lambda: running.page("B") == "2", "B has it")
    running.connect("C")
    wait_until(lambda: running.page("C") == "2" and running.in_sync() == "ABC", "C has caught up")
    running.stop()

    write_disguised(running["A"] / "page", "3")
    running.start("A")
    running.stop()

    assert [running.page(node) for node in "BC"] == ["3", "3"]


def test_such_a_change_on_a_standby_is_not_used(running):
    running.stop()
    listed_ns = max(path.stat().st_ctime_ns for path in running["B"].glob(".synced.d/contents-*"))

    def is_changed_later():
        write_disguised(running["B"] / "page", "X")
        return (running["B"] / "page").stat().st_ctime_ns > listed_ns

    wait_until(is_changed_later, "the clock of the file system has advanced")
    running.start("B")

    assert (running.page("B"), running.kept("B")) == ("1", ["X"])


def test_the_standbys_stay_in_sync_if_the_owner_loses_its_directory(running):
    running["A"].rename(running["old"])
    running["A"].mkdir()
    running.stop()

    assert (running.in_sync(), running.page("B"), list(running["A"].iterdir())) == ("ABC", "1", [])


def test_a_damaged_standby_does_not_start_alone_but_one_with_an_added_file_does(running):
    running.stop()
    running.disconnect("A")
    running.disconnect("C")
    (running["B"] / "stray").touch()
    (running["B"] / "page").rename(running["page"])
    assert "files were changed here" in running.site.fails(running.on("B"))

    running["page"].rename(running["B"] / "page")
    running.start("B")
    assert [path.name for path in running["B"].glob("[!.]*")] == ["page"]


def test_a_node_that_gets_no_copy_is_a_warning(nodes):
    (nodes["A"] / ".synced").touch()
    nodes.disconnect("B")
    nodes.start("A")

    assert "B has no copy" in nodes.warning("copy:B")
    wait_until(lambda: nodes.in_sync() == "AC", "only C is in sync")


def test_a_failed_last_round_takes_its_node_out_of_sync(running):
    running.disconnect("B")
    running.write("A", "2")
    running.stop()

    assert running.in_sync() == "AC"


def test_an_unreachable_node_stays_in_sync_while_nothing_changes(running):
    running.stop()
    running.start("A")
    wait_until(lambda: all(json.loads((running[n] / ".synced").read_text())["term"] == 2 for n in "BC"), "a round")
    running.disconnect("B")
    running.warning("copy:B")
    running.stop()

    assert running.in_sync() == "ABC"


def test_a_new_resource_waits_for_all_nodes_and_fetches_the_newest_copy(b_is_stale):
    nodes = b_is_stale
    nodes.create()
    nodes.disconnect("A")

    assert "waits for A" in nodes.start_waiting("B")
    nodes.connect("A")
    nodes.site.driver.wait_state(nodes.resource, ResourceState.ONLINE)
    assert nodes.page("B") == "3"


def test_an_outdated_record_does_not_let_an_old_copy_overwrite_a_newer_one(b_is_stale):
    nodes = b_is_stale
    nodes.disconnect("A")
    nodes.disconnect("C")
    nodes.start("B")  # As after the configuration was restored from a backup.
    nodes.connect("C")

    assert "is not overwritten" in nodes.warning("copy:C")
    assert nodes.page("C") == "3"


def test_a_forced_start_records_the_loss_and_keeps_the_newer_files(b_is_stale):
    nodes = b_is_stale
    nodes.force("B")
    nodes.start("B")

    wait_until(lambda: nodes.in_sync() == "ABC", "all follow B")
    assert [(nodes.page(node), nodes.kept(node)) for node in "AC"] == [("1", ["3"])] * 2
    assert any(isinstance(each, WarningChanged) and each.key == "data-lost:copy" for each in nodes.site.driver.reports)


def test_the_unsent_writes_of_a_crashed_owner_are_kept(running):
    running.crash()
    running.write("A", "unsent")
    running.disconnect("A")
    running.start("B")
    running.connect("A")

    wait_until(lambda: running.page("A") == "1", "A follows B")
    assert running.kept("A") == ["unsent"]


def test_copies_of_the_previous_release_are_compared_by_their_newest_change(nodes):
    for node, age_s in (("A", 10), ("B", 500), ("C", 10)):
        (nodes[node] / ".synced").touch()
        nodes.write(node, "old" if node == "B" else "newer")
        for path in (nodes[node] / "page", nodes[node]):
            os.utime(path, (1_700_000_000 - age_s,) * 2)

    assert "a move to A" in nodes.start_waiting("B")
    nodes.crash()
    nodes.start("C")
    wait_until(lambda: nodes.in_sync() == "ABC", "all follow C")
    assert (nodes.page("B"), nodes.kept("B")) == ("newer", ["old"])


def test_an_interrupted_round_is_undone(running):
    (running["A"] / "gone").mkdir()
    (running["A"] / "gone/file").write_text("kept")
    running.stop()
    # The round fails after it has replaced the files, when it lists them.
    state = running["B"] / ".synced.d"
    unused = "contents-b" if json.loads((running["B"] / ".synced").read_text())["contents"][-1] == "a" else "contents-a"
    (state / unused).unlink(missing_ok=True)
    (state / unused / "obstacle").mkdir(parents=True)
    running.write("A", "2")
    shutil.rmtree(running["A"] / "gone")
    (running["A"] / "new").touch()
    running.start("A")
    running.warning("copy:B")
    running.write("A", "3")
    wait_until(lambda: running.page("B") == "3", "a second attempt has replaced the page")
    running.crash()
    running.disconnect("A")
    running.disconnect("C")

    running.start("B")

    assert sorted(path.name for path in running["B"].glob("[!.]*")) == ["gone", "page"]
    assert (running.page("B"), (running["B"] / "gone/file").read_text()) == ("1", "kept")


@pytest.mark.parametrize("settings", ["journal_mode=DELETE", "journal_mode=WAL", "locking_mode=EXCLUSIVE"])
def test_the_copy_of_a_live_database_is_never_corrupt(running, settings):
    name = "data/app [1].db"
    (running["A"] / "data").mkdir()
    database = sqlite3.connect(running["A"] / name, timeout=60, check_same_thread=False)
    database.executescript(
        f"PRAGMA {settings}; CREATE TABLE t(x); CREATE INDEX i ON t(x); WITH RECURSIVE n(i) AS"
        " (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100000) INSERT INTO t SELECT randomblob(40) FROM n"
    )
    over, counts = threading.Event(), set()
    is_locked = "EXCLUSIVE" in settings

    def insert():
        while not over.wait(0.5 if is_locked else 0.02):
            database.executescript("INSERT INTO t VALUES (randomblob(40))")

    def has_checked_enough():
        copy = running["check.db"]
        with contextlib.suppress(FileNotFoundError):
            shutil.copyfile(running["B"] / name, copy)
            with contextlib.closing(sqlite3.connect(copy)) as standby:
                assert standby.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
                counts.add(standby.execute("SELECT count(*) FROM t").fetchone())
        return len(counts) >= (1 if is_locked else 3)

    writer = threading.Thread(target=insert)
    writer.start()
    try:
        wait_until(has_checked_enough, "several copies were checked", limit_s=90)
    finally:
        over.set()
        writer.join()
    rows = database.execute("SELECT count(*) FROM t").fetchone()
    database.close()
    running.stop()

    assert [path.name for path in (running["B"] / "data").iterdir()] == ["app [1].db"]
    with contextlib.closing(sqlite3.connect(running["B"] / name)) as standby:
        assert standby.execute("SELECT count(*) FROM t").fetchone() == rows


def test_kept_directories_are_reported_and_never_deleted(nodes):
    (nodes["A"] / ".synced").touch()
    kept = [nodes["A"] / f".replaced/kept-{number:02}" for number in range(11)]
    for directory in kept:
        directory.mkdir(parents=True)
    nodes.start("A")
    nodes.write("A", "1", copied_to="B")

    assert all(directory.exists() for directory in kept)
    assert "11 directories" in nodes.warning("kept-data")
    kept[0].rmdir()
    nodes.site.driver.wait(WarningChanged, lambda report: report.key == "kept-data" and not report.text)
