"""Typed, pasted and saved input is either understood or refused with a remedy, but never misread."""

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
from clussvc.model.user_input.text import read_text
from clussvc.setup.node_config import read_node_config
from cluster_cli.main import execute
from cluster_cli.nlb_main import execute as execute_nlb
from tests.cli.fake_access import FakeAccess


@pytest.fixture
def admin_socket(tmp_path: Path) -> Iterator[str]:
    """The socket of a fake cluster with three nodes."""
    socket = str(tmp_path / "admin.sock")
    with AdminServer(FakeAccess(), socket):
        yield socket


def typed(admin_socket: str, *words: str, json: bool = False) -> int:
    """Run ``cluster`` with these arguments, and return the exit code."""
    return execute(words, json=json, socket_path=admin_socket)


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (("node", "", "/stop"), "The name of the node is empty"),
        (("node", " ", "/pause"), "The name of the node is empty"),
        (("group", "*", "/create"), "'*' stands for all objects"),
        (("group", "SC", "/rename:--wait"), "begins with a dash"),
        (("group", "“WEB", "/create"), "a quotation mark"),
        (("group", "SC", "–status"), "a typographic dash"),
        (("res", "S", "/priv:Adress", "/usedefault"), "no such property to reset"),
        (("res", "S", "/priv:Port;Url2", "/usedefault"), "no such property to reset"),
        (("res", "S", "/priv", r"ScriptFilepath=C:\scripts\plain.py"), "a Windows path"),
        (("network", "Cluster Network 1", "/rename:LAN, Büro"), "commas separate network names"),
    ],
    ids=lambda each: " ".join(each) if isinstance(each, tuple) else "",
)
def test_bad_input_is_refused_with_the_reason(
    admin_socket: str, words: tuple[str, ...], message: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert typed(admin_socket, "group", "SC", "/create") == 0
    assert (
        typed(admin_socket, "res", "S", "/create", "/group:SC", "/type:Generic Script", "/priv", "ScriptFilepath=/x")
        == 0
    )
    capsys.readouterr()

    assert typed(admin_socket, *words) == 87
    assert message in capsys.readouterr().err


@pytest.mark.parametrize(
    ("made", "spelling"),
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
def test_names_that_look_alike_are_the_same_name(admin_socket: str, made: str, spelling: str) -> None:
    assert typed(admin_socket, "group", made, "/create") == 0
    assert typed(admin_socket, "group", spelling, "/status") == 0
    assert typed(admin_socket, "group", spelling, "/create") == 5010 & 0xFF


@pytest.mark.parametrize(
    "words",
    [
        ("group", "SC", "/moveto:", "NODE1"),
        ("group", "SC ", "/moveto:NODE1 "),
        ("group", "SC", "/prop", "PersistentState=yes"),
    ],
    ids=" ".join,
)
def test_stray_spaces_and_boolean_words_are_accepted(admin_socket: str, words: tuple[str, ...]) -> None:
    assert typed(admin_socket, "group", "SC", "/create") == 0
    assert typed(admin_socket, *words) == 0


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (("removehost", "", "NODE3"), "One of the arguments is empty"),
        (("rule", "", "add", "All 455 TCP Multiple Single"), "One of the arguments is empty"),
        (("weight", "", "NODE1", "80", "30"), "One of the arguments is empty"),
        (("drainstop", "WEB:"), "has no host after the colon"),
        (("create", "Büro:Köln", "/ip:10.0.0.9", "/mask:24", "/hosts:NODE1"), "must not contain a colon"),
        (("rule", "WEB", "set", "All 443 TCP", "/probe:http://example.com/health"), "write http:PORT/PATH"),
    ],
    ids=lambda each: " ".join(each) if isinstance(each, tuple) else "",
)
def test_nlb_refuses_ambiguous_input(
    admin_socket: str, words: tuple[str, ...], message: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert execute_nlb(words, json=False, socket_path=admin_socket) == 87
    assert message in capsys.readouterr().err


def test_nlb_accepts_a_probe_url_and_a_bracketed_address(admin_socket: str, tmp_path: Path) -> None:
    def nlb(*words: str) -> int:
        return execute_nlb(words, json=False, socket_path=admin_socket)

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
def test_host_list_lines_are_parsed(line: str, target: str) -> None:
    assert listed_target(line) == target


NODE_FILE = """cluster = "PAYROLL"  # für Köln
cluster_id = "d9a6711baebd41b591887906406e16f2"
node = "NODE1"
node_id = 1
addresses = ["10.77.0.11"]
"""


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_configuration_files_may_have_a_byte_order_mark(tmp_path: Path, encoding: str) -> None:
    path = tmp_path / "node.toml"
    path.write_bytes(NODE_FILE.encode(encoding))
    assert read_node_config(path).cluster == "PAYROLL"


@pytest.mark.parametrize(
    ("text", "why"),
    [
        (NODE_FILE.encode("latin-1"), "is not UTF-8 text (line 1)"),
        (NODE_FILE.encode("utf-16"), "is not UTF-8 text (line 1)"),
        (NODE_FILE.replace("node = ", "# ").encode(), "node is missing"),
        (NODE_FILE.replace("node = ", "Node = ").encode(), "write node for Node"),
        ((NODE_FILE + "Port = 3343\n").encode(), "unknown key Port; write port"),
        ((NODE_FILE + 'data = "~/clussvc"\n').encode(), "data is '~/clussvc'; it must be an absolute path"),
        ((NODE_FILE + 'socket = "admin.sock"\n').encode(), "socket is 'admin.sock'; it must be an absolute path"),
    ],
)
def test_mistakes_in_configuration_files_are_named(tmp_path: Path, text: bytes, why: str) -> None:
    path = tmp_path / "node.toml"
    path.write_bytes(text)
    with pytest.raises(ClusterError, match=r"node\.toml") as refused:
        read_node_config(path)
    assert why in refused.value.message


def test_an_encoding_error_names_the_line() -> None:
    with pytest.raises(ValueError, match=r"numbers is not UTF-8 text \(line 2\)"):
        read_text(b"\xef\xbb\xbf" + "eins\nölf\n".encode("latin-1"), "numbers")


def test_an_unencodable_character_is_shown_as_a_question_mark(admin_socket: str) -> None:
    assert typed(admin_socket, "group", "Web – 10 €", "/create") == 0
    done = subprocess.run(
        [sys.executable, "-m", "cluster_cli.main", "group", "--socket", admin_socket],
        env={**os.environ, "PYTHONIOENCODING": "iso-8859-1", "PYTHONUTF8": "0"},
        capture_output=True,
        check=False,
    )
    assert (done.returncode, done.stderr) == (0, b"")
    assert b"Web ? 10 ?" in done.stdout


def test_descriptions_are_escaped_but_not_altered(admin_socket: str, capsys: pytest.CaptureFixture[str]) -> None:
    """A description cannot forge a row, shift a column or control the terminal, and ordinary text is shown as it is."""
    assert typed(admin_socket, "group", "営業部", "/create") == 0
    forged = "x\nD  営業部                  FailoverThreshold              99 (0x63)"
    assert typed(admin_socket, "group", "営業部", "/prop", f"Description={forged}") == 0
    capsys.readouterr()

    typed(admin_socket, "group", "営業部", "/prop")
    rows = capsys.readouterr().out.splitlines()
    assert [row for row in rows if "FailoverThreshold" in row and row.endswith("99 (0x63)")] == [
        row for row in rows if " Description " in row
    ]

    message = "a\u00a0b\u202fc \u3000 क्‍ष 🫨"
    assert typed(admin_socket, "group", "営業部", "/prop", f"Description={message}") == 0
    capsys.readouterr()
    typed(admin_socket, "group", "営業部", "/prop")
    assert message in capsys.readouterr().out

    typed(admin_socket, "group", "営業部", "/prop", "Description=a\u009b31mred\u202eb")
    capsys.readouterr()
    typed(admin_socket, "group", "営業部", "/prop", json=True)
    shown = capsys.readouterr().out
    assert r"a\u009b31mred\u202eb" in shown
    assert "\u009b" not in shown
