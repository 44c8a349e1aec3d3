"""``cluster monitor`` in a terminal: a program of its own behind a pseudo terminal, and an emulator that shows it."""

from __future__ import annotations

import fcntl
import os
import pty
import select
import signal
import struct
import subprocess
import sys
import termios
import time
from dataclasses import replace

import pyte
import pytest

from clussvc.admin import objects
from clussvc.admin.servants.cluster import ClusterServant
from clussvc.admin.server import AdminServer
from clussvc.model.text import width
from cluster_cli.monitor.picture import Chosen, Seen, cut, page, wrapped
from tests.adapters.metrics.test_server import add
from tests.cli.fake_access import FakeAccess

DOWN, UP, RIGHT = b"\x1bOB", b"\x1bOA", b"\x1bOC"


class Watched:
    """The program, and what its terminal shows."""

    def __init__(self, socket, columns=80, rows=24, **environment):
        self.screen = pyte.Screen(columns, rows)
        self.stream = pyte.ByteStream(self.screen)
        self.sent = 0
        self.raw = b""
        self.master, terminal = pty.openpty()
        self.resize(columns, rows)
        names = {key: value for key, value in os.environ.items() if key not in ("NO_COLOR", "LINES", "COLUMNS")}
        self.process = subprocess.Popen(
            [sys.executable, "-m", "cluster_cli.main", "--socket", str(socket), "monitor"],
            stdin=terminal,
            stdout=terminal,
            stderr=terminal,
            start_new_session=True,
            env=names | {"TERM": "xterm-256color", "LC_ALL": "C.UTF-8"} | environment,
        )
        os.close(terminal)

    def resize(self, columns, rows):
        self.screen.resize(rows, columns)
        fcntl.ioctl(self.master, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))

    def read(self, for_s):
        """Take in what comes within that time."""
        end_s = time.monotonic() + for_s
        while (left_s := end_s - time.monotonic()) > 0:
            if select.select([self.master], [], [], left_s)[0]:
                try:
                    sent = os.read(self.master, 65_536)
                except OSError:  # The program has ended.
                    return
                self.sent += len(sent)
                self.raw += sent
                self.stream.feed(sent)

    @property
    def text(self):
        return "\n".join(self.screen.display)

    def until(self, words, *, limit_s=20):
        end_s = time.monotonic() + limit_s
        while words not in self.text:
            assert time.monotonic() < end_s, f"no {words!r} in\n{self.text}"
            self.read(0.05)

    def used_s(self):
        """Processor time."""
        with open(f"/proc/{self.process.pid}/stat") as stat:
            fields = stat.read().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def press(self, keys):
        os.write(self.master, keys)

    def end(self):
        if self.process.poll() is None:
            self.process.kill()
        self.process.wait(10)
        os.close(self.master)


@pytest.fixture
def access():
    made = FakeAccess()
    add(made, "WEB", "SITE")
    return made


@pytest.fixture
def socket(access, tmp_path):
    with AdminServer(access, tmp_path / "admin.sock"):
        yield tmp_path / "admin.sock"


@pytest.fixture
def watched(socket):
    made = Watched(socket)
    yield made
    made.end()


def test_it_is_live_and_sends_only_what_changed(watched, access):
    watched.until("WEB            ONLINE")
    assert "Any one node may fail: yes" in watched.text and "Seen by NODE1 now, with quorum" in watched.text
    watched.read(0.5)
    before = watched.sent

    begun_s = time.monotonic()
    access.kill("NODE1")
    watched.until("WEB            -           ONLINE")
    assert time.monotonic() - begun_s < 2
    assert watched.sent - before < 1_000, "a whole picture is larger"


def test_it_idles(watched):
    """When nothing happens, nothing is sent, and less than 1 % of a core is used."""
    watched.until("WEB            ONLINE")
    watched.read(1)
    sent, used_s = watched.sent, watched.used_s()
    watched.read(11)
    assert watched.sent == sent
    assert (watched.used_s() - used_s) / 11 < 0.01


def test_keys(watched):
    watched.until("WEB            ONLINE")
    watched.press(DOWN + b"\n")
    watched.until("NODE1 owns WEB.")
    watched.press(b"q")
    watched.until("Any one node may fail")
    watched.press(b"q")
    assert watched.process.wait(10) == 0


def test_a_terminal_that_changes_its_size(watched):
    watched.until("q quit")
    watched.resize(50, 12)
    watched.process.send_signal(signal.SIGWINCH)
    watched.until("Seen by NODE1 now")
    watched.read(0.5)
    assert watched.screen.display[11].startswith("q quit"), watched.text
    watched.resize(10, 3)
    watched.process.send_signal(signal.SIGWINCH)
    watched.read(0.5)
    watched.press(b"q")
    assert watched.process.wait(10) == 0


def test_wide_letters_and_others_stay_in_their_place(access, socket):
    for name in ("網路服務", "שירות אינטרנט", "nai\u0308ve"):
        add(access, name, f"R{name}")
    # No name may have these, but an older release may have let them in.
    groups = {key: replace(each, name=f"{each.name}\x1b[31m\u202e<b>") for key, each in access.config().groups.items()}
    access._config = replace(access.config(), groups=groups)
    made = Watched(socket)
    try:
        made.until("網")
        made.read(0.3)
        for group in ("WEB", "網", "ש", "na"):
            (row,) = [
                at for at, shown in enumerate(made.screen.display) if shown.startswith(group) and "ONLINE" in shown
            ]
            column = made.screen.display[4].index("NODE1")
            letters = "".join(made.screen.buffer[row][at].data for at in range(column, column + 6))
            assert letters == "ONLINE", made.text
        assert "\u202e" not in made.raw.decode(errors="replace")
    finally:
        made.end()


@pytest.mark.parametrize(("environment", "coloured"), [({}, True), ({"NO_COLOR": "1"}, False)])
def test_colours(socket, environment, coloured):
    made = Watched(socket, **environment)
    try:
        made.until("WEB            ONLINE")
        colours = {cell.fg for row in made.screen.buffer.values() for cell in row.values()}
        assert (colours != {"default"}) is coloured
    finally:
        made.end()


def test_a_terminal_that_can_do_nothing(socket):
    made = Watched(socket, TERM="dumb")
    try:
        made.until("WEB            ONLINE")
        assert made.process.wait(10) == 0
    finally:
        made.end()


def test_a_node_of_an_earlier_release(access, tmp_path, monkeypatch):
    class Earlier(ClusterServant):
        overview = None

    monkeypatch.setitem(objects.SERVANTS, "Cluster", Earlier)
    server = AdminServer(access, tmp_path / "admin.sock")
    server.start()
    made = Watched(tmp_path / "admin.sock")
    try:
        made.until("The node has an earlier release")
        assert made.process.wait(10) != 0
    finally:
        made.end()
        server.stop()


def test_a_service_that_ends_is_told(access, tmp_path):
    server = AdminServer(access, tmp_path / "admin.sock")
    server.start()
    made = Watched(tmp_path / "admin.sock")
    try:
        made.until("Seen by NODE1 now")
        server.stop()
        made.until("does not answer")
        made.until("s ago", limit_s=20)
        with AdminServer(access, tmp_path / "admin.sock"):
            made.until("Seen by NODE1 now")
    finally:
        made.end()


def seen(groups, nodes, **more):
    lines = [
        {"group": f"GROUP{number}", "state": "Online", "troubled": False, "because": "", "places": ["Online"] * nodes}
        for number in range(groups)
    ]
    page_ = {
        "sentence": "All is well. " * 20,
        "nodes": [f"a-node-with-a-long-name-{number}" for number in range(nodes)],
        "node_states": ["Up"] * nodes,
        "lines": lines,
        "groups": groups,
        "any_node_may_fail": {"safe": False, "because": ["Without it much would stop."] * nodes},
    }
    status = {"name": "C", "node": "N", "phase": "member", "holds_quorum": True, "note": "", "index": 1}
    return Seen(status=status, page=page_, events=[], **more)


@pytest.mark.parametrize("columns", [1, 7, 79, 300])
@pytest.mark.parametrize("rows", [1, 4, 24, 100])
def test_it_fits_every_terminal(columns, rows):
    for chosen in (Chosen(), Chosen(line=999, node=63), Chosen(text=["line " * 40] * 300, text_line=299)):
        shown = page(seen(1_000, 64), chosen, columns=columns, rows=rows)
        assert len(shown) == rows
        assert all(cell.column + width(cell.text) <= columns for row in shown for cell in row)


def test_the_chosen_group_is_in_sight():
    shown = page(seen(200, 3), Chosen(line=150), columns=80, rows=24)
    assert any(cell.text == "GROUP150" for row in shown for cell in row)


def test_texts_are_cut_by_columns():
    assert cut("網路服務", 5) == "網路…" and cut("abc", 3) == "abc" and cut("abcd", 3) == "ab…"
    assert wrapped("one two three four", 9, 2) == ["one two", "three fo…"]
    assert wrapped("x" * 30, 9, 5) == ["x" * 8 + "…"]
