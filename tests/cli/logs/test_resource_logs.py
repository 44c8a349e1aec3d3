"""``cluster resource logs`` with the real handler and the nodes' real readers, on logs that the tests write."""

import json
import os
import time
from types import SimpleNamespace

import pytest

from clussvc import api
from clussvc.admin.client import CommandRefused, connect
from clussvc.admin.server import AdminServer
from clussvc.model.service_log.resource_logs import LINE_BYTES_MAX
from clussvc.monitor.logs.store import Line, StoredLog, store_directory
from clussvc.service.queries.resource_logs import page
from clussvc.service.queries.resource_logs.log_file import LogFile
from cluster_cli.commands.diagnosis import resource_logs
from tests.cli.fake_access import FakeAccess
from tests.cli.http_api.support import served_api
from tests.operations.harness import run_command

NOW_MS = time.time_ns() // 1_000_000 - 100_000


class Nodes(FakeAccess):
    """Each node has its own directory and clock."""

    def __init__(self, directory):
        super().__init__()
        self.directory, self.ahead_ms, self.silent = directory, {}, {}

    def inquire(self, question, nodes=()):
        if question.get("topic") != "resource-log":
            return super().inquire(question, nodes)
        return {name: self._answer(name, question) for name in nodes}

    def _answer(self, name, question):
        if name in self.silent:
            return {"silent": self.silent[name]}
        node_id, clock = self.config().node_named(name).id, {"ahead_ms": self.ahead_ms.get(name, 0)}
        there = SimpleNamespace(
            config=self.config, redactor=self.redactor, call_hook=self.call_hook, node_id=lambda: node_id
        )
        return json.loads(json.dumps(page.answer_page(there, self.directory / name, question | clock) | clock))

    def write(self, node, at_ms, *texts, resource="app", instance=""):
        directory = store_directory(self.directory / node)
        directory.mkdir(parents=True, exist_ok=True)
        at_ms += NOW_MS + self.ahead_ms.get(node, 0)
        lines = [Line(at_ms, "output", os.fsencode(text)) for text in texts]
        StoredLog(directory, self.config().resource_named(resource).id + instance).append(lines)

    def run(self, *words):
        return run_command(self.directory, *words)

    def texts(self, *words):
        return [line["text"] for line in json.loads(self.run("--output", "json", *words).stdout)["lines"]]


@pytest.fixture
def nodes(tmp_path):
    made = Nodes(tmp_path)
    with AdminServer(made, tmp_path / "s"):
        made.run("group", "create", "WEB")
        for name in ("app", "job"):
            values = ("CommandLine=/bin/app --password=hunter2hunter2",)
            made.run("resource", "create", name, "--group", "WEB", "--type", "Generic Application", *values)
        yield made


def test_nodes_instances_and_resources_are_merged_by_corrected_time(nodes):
    nodes.ahead_ms["NODE2"] = -3_600_000
    nodes.write("NODE1", 0, "a")
    nodes.write("NODE2", 1, "b", instance="#2")
    nodes.write("NODE3", 60_000, "c", resource="job")
    nodes.write("NODE1", 60_001, "d")
    nodes.write("NODE2", 60_002, "e", "f", instance="#2")
    since = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(NOW_MS // 1000 + 30))

    assert [*"abcdef"] == nodes.texts("logs", "WEB") == nodes.texts("group", "WEB", "/logs")
    assert [*"abdef"] == nodes.texts("resource", "logs", "app")
    assert [*"def"] == nodes.texts("logs", "WEB", "-n", "3") == nodes.texts("res", "app", "/logs", "/lines:3")
    assert (
        [*"cdef"] == nodes.texts("logs", "WEB", "--since", since) == nodes.texts("logs", "WEB", "--since", since, "-n9")
    )
    assert [*"bef"] == nodes.texts("logs", "WEB", "--node", "node2")
    assert nodes.run("logs", "job").stdout.endswith(" NODE3 job: c\n")


def test_many_pages_keep_the_order(nodes, monkeypatch):
    monkeypatch.setattr(page, "PAGE_BYTES_MAX", 1_000)
    for number in range(90):
        nodes.write("NODE1" if number % 9 else "NODE2", number, str(number))

    assert [*map(str, range(90))] == nodes.texts("logs", "app")
    assert [*map(str, range(40, 90))] == nodes.texts("logs", "app", "-n", "50")


def test_output_is_harmless_and_without_secrets(nodes):
    nodes.write("NODE1", 0, "\x1b]0;title\x07\x1b[2Jis hunter2\x1b[0mhunter2 <b>\x9b\udcff\u202e\rforged\r")

    lines = nodes.run("logs", "app").stdout.splitlines()

    assert ["NODE1 app: is *** <b>���", "NODE1 app: forged"] == [line[24:] for line in lines]


def test_a_secret_that_was_stored_in_two_pieces_is_masked_in_both(nodes):
    padding = "." * (LINE_BYTES_MAX - 9)
    nodes.write("NODE1", 0, padding + "hunter2hu", "nter2 and", padding[:-2] + " --token Un", "known more")

    texts = [text.lstrip(".") for text in nodes.texts("logs", "app")]

    assert ["***", "*** and", " --token ***", "*** more"] == texts


def test_a_long_line_of_an_external_log_is_masked_before_it_is_cut(nodes, tmp_path, monkeypatch):
    (tmp_path / "own.log").write_text("." * (LINE_BYTES_MAX - 3) + "hunter2hunter2 and more\n")
    monkeypatch.setattr(page, "_external_log", lambda *_: LogFile(tmp_path / "own.log"))

    assert {"***"} == {text.lstrip(".") for text in nodes.texts("logs", "app")}


def test_following_neither_loses_nor_repeats_lines_when_a_node_is_away(nodes, monkeypatch):
    def fail_over():
        nodes.write("NODE1", 2, "last words")
        nodes.silent["NODE1"] = "it is unreachable"
        nodes.write("NODE2", 3, "took over")

    def step_the_clock_back():
        nodes.write("NODE2", -50_000, "earlier clock")

    def interrupt():
        raise KeyboardInterrupt

    steps = iter([fail_over, step_the_clock_back, nodes.silent.clear, lambda: None, interrupt])
    monkeypatch.setattr(resource_logs, "_pause", lambda: next(steps)())
    nodes.write("NODE3", -1, "long ago")
    nodes.silent["NODE3"] = "it is busy with other queries"
    nodes.write("NODE1", 0, "old", "shown")

    result = nodes.run("logs", "-f", "-n", "1", "app")

    texts = [line.partition(": ")[2] for line in result.stdout.splitlines()]
    assert ["shown", "took over", "earlier clock", "last words"] == texts
    assert [
        "Warning: Lines from NODE3 are missing: it is busy with other queries.",
        "Warning: Lines from NODE1 are missing: it is unreachable.",
    ] == result.stderr.splitlines()
    assert 130 == result.exit_code


def test_a_hung_disk_is_reported_in_time(nodes, monkeypatch):
    monkeypatch.setattr(page, "TIMEOUT_S", 0.1)
    nodes.write("NODE1", 0, "a")
    (path,) = store_directory(nodes.directory / "NODE1").iterdir()
    os.mkfifo(path.with_suffix(".log.1"))

    assert "NODE1 are missing: reading its logs took" in nodes.run("logs", "app", "--node", "NODE1").stderr
    path.with_suffix(".log.1").open("wb").close()


def test_http_serves_operators_but_not_read_only_users(tmp_path):
    nodes = Nodes(tmp_path)
    with served_api(nodes) as server:
        server.send(api.group.create("WEB"))
        server.send(api.resource.create("app", "Generic Application", "WEB"))
        nodes.write("NODE2", 0, "one", "two")
        operator = server.with_token("operator")

        first = operator.get("resource/logs?name=app&lines=1").body["result"]
        nodes.write("NODE3", 0, "three")
        second = operator.get(f"resource/logs?name=app&cursor={first['cursor']}").body["result"]

        assert ["two", "three"] == [line["text"] for line in first["lines"] + second["lines"]]
        assert 403 == server.with_token("read-only").get("resource/logs?name=app").status


def test_mistakes_are_refused(nodes):
    assert "There is no resource or group 'shop'" in nodes.run("logs", "shop").stderr
    with connect(socket_path=str(nodes.directory / "s")) as client, pytest.raises(CommandRefused, match="cursor"):
        client.send(api.resource.logs("app", cursor="nonsense"))


def test_a_server_log_is_followed_through_rotation_but_not_through_a_hard_link(tmp_path):
    path = tmp_path / "server.log"
    path.write_text("2026-01-01 00:00:01.500 UTC one\n\tdetail\n2026-01-01 02:00:09.000 +02 two\nincomplete")
    log, midnight_ms = LogFile(path), 1_767_225_600_000

    entries = [*log.after("", 0)]
    assert [1_500, 1_500, 9_000] == [entry.at_ms - midnight_ms for entry in entries]
    assert entries[2] == next(log.backwards())
    assert entries[2:] == [*log.after(entries[1].position, 0)]
    path.write_text("new\n")
    assert ["new"] == [entry.text for entry in log.after(entries[2].position, 0)]
    (tmp_path / "moved").symlink_to(path)
    assert next(LogFile(tmp_path / "moved").backwards()) == next(LogFile(path).backwards())
    (tmp_path / "link").hardlink_to(path)
    with pytest.raises(OSError, match="hard link"):
        next(LogFile(tmp_path / "link").backwards())
