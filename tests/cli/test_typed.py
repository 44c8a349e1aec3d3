"""What people type, paste and save is understood, or refused with the way out; nothing is taken for something else."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.admin.client import listed_target
from clussvc.admin.server import AdminServer
from clussvc.model.errors import ClusterError
from clussvc.model.text import read_text
from clussvc.setup.node_file import read_node_file
from cluster_cli.main import execute
from cluster_cli.nlb_main import execute as execute_nlb
from tests.cli.fake_access import FakeAccess


@pytest.fixture
def place(tmp_path: Path) -> Iterator[str]:
    """Where a cluster of three nodes answers."""
    socket = str(tmp_path / "admin.sock")
    with AdminServer(FakeAccess(), socket):
        yield socket


def typed(place: str, *words: str, json: bool = False) -> int:
    """The exit code of ``cluster`` with these words."""
    return execute(words, json=json, socket_path=place)


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("node", "", "/stop"), "The name of the node is empty"),
        (("node", " ", "/pause"), "The name of the node is empty"),
        (("group", "*", "/create"), "'*' means all of them"),
        (("group", "SC", "/rename:--wait"), "begins with a dash"),
        (("group", "“WEB", "/create"), "quotation marks"),
        (("group", "SC", "–status"), "a dash of programs for writing"),
        (("res", "S", "/priv:Adress", "/usedefault"), "no such property to reset"),
        (("res", "S", "/priv:Port;Url2", "/usedefault"), "no such property to reset"),
        (("res", "S", "/priv", r"ScriptFilepath=C:\scripts\plain.py"), "a path of another system"),
        (("network", "Cluster Network 1", "/rename:LAN, Büro"), "a comma separates the names of networks"),
    ],
    ids=lambda each: " ".join(each) if isinstance(each, tuple) else "",
)
def test_refused_with_the_reason(
    place: str, words: tuple[str, ...], said: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert typed(place, "group", "SC", "/create") == 0
    assert typed(place, "res", "S", "/create", "/group:SC", "/type:Generic Script", "/priv", "ScriptFilepath=/x") == 0
    capsys.readouterr()

    assert typed(place, *words) == 87
    assert said in capsys.readouterr().err


@pytest.mark.parametrize(
    ("made", "asked"),
    [
        ("Gr\u00f6\u00dfe", "Gro\u0308\u00dfe"),
        ("nb\u00a0sp", "nb sp"),
        ("“WEB”", "WEB"),
        ("SC ", "SC"),
        ("SC", "SC "),
        ("zero\u200bwidth", "zerowidth"),
        ("Web – intern", "Web – intern"),
    ],
)
def test_names_that_look_alike_are_one(place: str, made: str, asked: str) -> None:
    assert typed(place, "group", made, "/create") == 0
    assert typed(place, "group", asked, "/status") == 0
    assert typed(place, "group", asked, "/create") == 5010 & 0xFF


@pytest.mark.parametrize(
    "words",
    [
        ("group", "SC", "/moveto:", "NODE1"),
        ("group", "SC ", "/moveto:NODE1 "),
        ("group", "SC", "/prop", "PersistentState=yes"),
    ],
    ids=" ".join,
)
def test_understood_as_meant(place: str, words: tuple[str, ...]) -> None:
    assert typed(place, "group", "SC", "/create") == 0
    assert typed(place, *words) == 0


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("removehost", "", "NODE3"), "One of the words is empty"),
        (("rule", "", "add", "All 455 TCP Multiple Single"), "One of the words is empty"),
        (("weight", "", "NODE1", "80", "30"), "One of the words is empty"),
        (("drainstop", "WEB:"), "names no host after the colon"),
        (("create", "Büro:Köln", "/ip:10.0.0.9", "/mask:24", "/hosts:NODE1"), "has a colon"),
        (("rule", "WEB", "set", "All 443 TCP", "/probe:http://example.com/health"), "write http:PORT/PATH"),
    ],
    ids=lambda each: " ".join(each) if isinstance(each, tuple) else "",
)
def test_nlb_takes_nothing_for_something_else(
    place: str, words: tuple[str, ...], said: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert execute_nlb(words, json=False, socket_path=place) == 87
    assert said in capsys.readouterr().err


def test_a_browsers_address_and_brackets_are_understood(place: str, tmp_path: Path) -> None:
    def nlb(*words: str) -> int:
        return execute_nlb(words, json=False, socket_path=place)

    assert nlb("create", "V6", "/ip:[fd77:77::10]", "/mask:64", "/hosts:NODE1", "/rule:All 80 TCP Multiple None") == 0
    assert nlb("rule", "V6", "add", "All 443 TCP Multiple None", "/probe:http://localhost:8080/health") == 0
    assert nlb("hostlist", "save", str(tmp_path / "hosts.txt")) == 0
    assert (tmp_path / "hosts.txt").exists()


@pytest.mark.parametrize(
    ("line", "target"),
    [
        ("10.77.0.12", "10.77.0.12:3344"),
        ("NODE2", "NODE2:3344"),
        ("10.77.0.12;3345", "10.77.0.12:3345"),
        ("10.77.0.12:3345.", "10.77.0.12:3345"),
        ("10.77.0.12:3345 # second", "10.77.0.12:3345"),
        ("; hosts", ""),
        ("# Köln", ""),
        ("fd77::1", "[fd77::1]:3344"),
        ("[fd77::1]:3345", "[fd77::1]:3345"),
        ("", ""),
    ],
)
def test_lists_of_hosts(line: str, target: str) -> None:
    assert listed_target(line) == target


NODE_FILE = """cluster = "PAYROLL"  # für Köln
cluster_id = "d9a6711baebd41b591887906406e16f2"
node = "NODE1"
node_id = 1
addresses = ["10.77.0.11"]
"""


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_node_files_as_editors_save_them(tmp_path: Path, encoding: str) -> None:
    path = tmp_path / "node.toml"
    path.write_bytes(NODE_FILE.encode(encoding))
    assert read_node_file(path).cluster == "PAYROLL"


@pytest.mark.parametrize(
    ("text", "why"),
    [
        (NODE_FILE.encode("latin-1"), "line 1 is not UTF-8; save the file as UTF-8"),
        (NODE_FILE.replace("node = ", "# ").encode(), "node is missing"),
        (NODE_FILE.replace("node = ", "Node = ").encode(), "write node for Node"),
        ((NODE_FILE + "Port = 3343\n").encode(), "unknown key Port; write port"),
        ((NODE_FILE + 'data = "~/clussvc"\n').encode(), "data is '~/clussvc'; it must be an absolute path"),
        ((NODE_FILE + 'socket = "admin.sock"\n').encode(), "socket is 'admin.sock'; it must be an absolute path"),
    ],
)
def test_mistakes_in_node_files_are_named(tmp_path: Path, text: bytes, why: str) -> None:
    path = tmp_path / "node.toml"
    path.write_bytes(text)
    with pytest.raises(ClusterError, match=r"node\.toml") as refused:
        read_node_file(path)
    assert why in refused.value.message


def test_a_text_says_in_which_line_it_cannot_be_read() -> None:
    with pytest.raises(ValueError, match="line 2 is not UTF-8"):
        read_text("eins\nzwölf\n".encode("latin-1"))


def test_a_terminal_that_lacks_a_letter_shows_a_question_mark(place: str) -> None:
    assert typed(place, "group", "Web – 10 €", "/create") == 0
    done = subprocess.run(
        [sys.executable, "-m", "cluster_cli.main", "group", "--socket", place],
        env={**os.environ, "PYTHONIOENCODING": "iso-8859-1", "PYTHONUTF8": "0"},
        capture_output=True,
        check=False,
    )
    assert (done.returncode, done.stderr) == (0, b"")
    assert b"Web ? 10 ?" in done.stdout


def test_text_stays_text(place: str, capsys: pytest.CaptureFixture[str]) -> None:
    """A description cannot forge a row, shift a column or command a terminal; and what people write is shown."""
    assert typed(place, "group", "営業部", "/create") == 0
    forged = "x\nD  営業部                  FailoverThreshold              99 (0x63)"
    assert typed(place, "group", "営業部", "/prop", f"Description={forged}") == 0
    capsys.readouterr()

    typed(place, "group", "営業部", "/prop")
    rows = capsys.readouterr().out.splitlines()
    assert [row for row in rows if "FailoverThreshold" in row and row.endswith("99 (0x63)")] == [
        row for row in rows if " Description " in row
    ]

    said = "a\u00a0b\u202fc \u3000 क्‍ष 🫨"
    assert typed(place, "group", "営業部", "/prop", f"Description={said}") == 0
    capsys.readouterr()
    typed(place, "group", "営業部", "/prop")
    assert said in capsys.readouterr().out

    typed(place, "group", "営業部", "/prop", "Description=a\u009b31mred\u202eb")
    capsys.readouterr()
    typed(place, "group", "営業部", "/prop", json=True)
    shown = capsys.readouterr().out
    assert r"a\u009b31mred\u202eb" in shown
    assert "\u009b" not in shown
