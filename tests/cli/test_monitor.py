"""``cluster monitor`` as a separate process on a pseudo-terminal, observed through a terminal emulator."""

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

from clussvc.admin.server import AdminServer
from clussvc.model.user_input.text import width
from cluster_cli.monitor.layout import Cursor, MonitorData, cut, page, wrapped
from tests.adapters.admin.metrics.test_server import add
from tests.cli.fake_access import FakeAccess

pytestmark = pytest.mark.suite("loopback")

DOWN, UP, RIGHT = b"\x1bOB", b"\x1bOA", b"\x1bOC"
PROGRAM = ("-m", "cluster_cli.main")
RARELY_POLLING = (
    "-c",
    "from cluster_cli import main; from cluster_cli.monitor import feed; feed.WAIT_MS = 30_000; main.main()",
)
"""The program with a poll that outlasts ``until``, so that only an event can update its view in time."""


class ScrollingScreen(pyte.Screen):
    """A screen with xterm's commands to scroll a region, which curses uses when rows shift and pyte lacks."""

    def scroll_up(self, count=1):
        self._scroll(self.delete_lines, count)

    def scroll_down(self, count=1):
        self._scroll(self.insert_lines, count)

    def _scroll(self, shift, count):
        x, y = self.cursor.x, self.cursor.y
        self.cursor.y = self.margins.top if self.margins else 0
        shift(count)
        self.cursor.x, self.cursor.y = x, y


class ScrollingStream(pyte.ByteStream):
    csi = pyte.ByteStream.csi | {"S": "scroll_up", "T": "scroll_down"}
    events = pyte.ByteStream.events | {"scroll_up", "scroll_down"}


class EmulatedTerminal:
    """The running program and its emulated screen."""

    def __init__(self, socket, columns=80, rows=24, program=PROGRAM, **environment):
        self.screen = ScrollingScreen(columns, rows)
        self.stream = ScrollingStream(self.screen)
        self.sent = 0
        self.raw = b""
        self.master, terminal = pty.openpty()
        self.resize(columns, rows)
        names = {key: value for key, value in os.environ.items() if key not in ("NO_COLOR", "LINES", "COLUMNS")}
        self.process = subprocess.Popen(
            [sys.executable, *program, "--socket", str(socket), "monitor"],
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
        """Feed the program's output to the emulator for that long."""
        end_s = time.monotonic() + for_s
        while (left_s := end_s - time.monotonic()) > 0:
            if select.select([self.master], [], [], left_s)[0]:
                try:
                    sent = os.read(self.master, 65_536)
                except OSError:  # The program has exited.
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
        """Return the program's CPU time."""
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
def watched(socket, request):
    made = EmulatedTerminal(socket, program=getattr(request, "param", PROGRAM))
    yield made
    made.end()


@pytest.mark.parametrize("watched", [RARELY_POLLING], ids=["rarely polling"], indirect=True)
def test_the_view_is_live_and_redraws_only_changes(watched, access):
    watched.until("WEB    ONLINE")
    assert "Tolerates one node failure: yes" in watched.text and "Seen by NODE1 now, with quorum" in watched.text
    watched.read(0.5)
    before = watched.sent

    access.kill("NODE1")
    watched.until("WEB    -           ONLINE")
    assert watched.sent - before < 1_000, "a whole picture is larger"


@pytest.mark.suite("services")
def test_an_idle_view_prints_nothing_and_uses_little_cpu(watched):
    watched.until("WEB    ONLINE")
    watched.read(1)
    sent, used_s = watched.sent, watched.used_s()
    watched.read(11)
    assert watched.sent == sent
    assert (watched.used_s() - used_s) / 11 < 0.01


def test_enter_explains_a_group_and_q_goes_back(watched):
    watched.until("WEB    ONLINE")
    watched.press(DOWN + b"\n")
    watched.until("NODE1 owns WEB.")
    watched.press(b"q")
    watched.until("Tolerates one node failure")
    watched.press(b"q")
    assert watched.process.wait(10) == 0


def test_the_view_follows_a_resize(watched):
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


def test_wide_and_right_to_left_names_keep_the_columns_aligned(access, socket):
    for name in ("網路服務", "שירות אינטרנט", "nai\u0308ve"):
        add(access, name, f"R{name}")
    # Names may not contain these characters, but an older release may have accepted them.
    groups = {key: replace(each, name=f"{each.name}\x1b[31m\u202e<b>") for key, each in access.config().groups.items()}
    access._config = replace(access.config(), groups=groups)
    made = EmulatedTerminal(socket)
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
def test_no_color_disables_colours(socket, environment, coloured):
    made = EmulatedTerminal(socket, **environment)
    try:
        made.until("WEB    ONLINE")
        colours = {cell.fg for row in made.screen.buffer.values() for cell in row.values()}
        assert (colours != {"default"}) is coloured
    finally:
        made.end()


def test_a_dumb_terminal_gets_the_view_once(socket):
    made = EmulatedTerminal(socket, TERM="dumb")
    try:
        made.until("WEB    ONLINE")
        assert made.process.wait(10) == 0
    finally:
        made.end()


@pytest.mark.suite("services")
def test_a_stopped_service_is_reported_and_reconnected(access, tmp_path):
    server = AdminServer(access, tmp_path / "admin.sock")
    server.start()
    made = EmulatedTerminal(tmp_path / "admin.sock")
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
    return MonitorData(status=status, page=page_, events=[], **more)


@pytest.mark.parametrize("columns", [1, 7, 79, 300])
@pytest.mark.parametrize("rows", [1, 4, 24, 100])
def test_the_layout_fits_every_terminal_size(columns, rows):
    for chosen in (Cursor(), Cursor(line=999, node=63), Cursor(text=["line " * 40] * 300, text_line=299)):
        shown = page(seen(1_000, 64), chosen, columns=columns, rows=rows)
        assert len(shown) == rows
        assert all(cell.column + width(cell.text) <= columns for row in shown for cell in row)


def test_the_selected_group_is_scrolled_into_view():
    shown = page(seen(200, 3), Cursor(line=150), columns=80, rows=24)
    assert any(cell.text == "GROUP150" for row in shown for cell in row)


def test_texts_are_truncated_by_display_width():
    assert cut("網路服務", 5) == "網路…" and cut("abc", 3) == "abc" and cut("abcd", 3) == "ab…"
    assert wrapped("one two three four", 9, 2) == ["one two", "three fo…"]
    assert wrapped("x" * 30, 9, 5) == ["x" * 8 + "…"]
