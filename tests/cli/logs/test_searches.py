"""Searches in the logs and the event history, from the commands to the nodes' readers."""

import bz2
import csv
import gzip
import io
import json
import lzma
import os
from compression import zstd

import pytest

from clussvc import api
from clussvc.admin.client import CommandRefused, connect
from clussvc.admin.server import AdminServer
from clussvc.model.service_log.lines import stamp
from clussvc.monitor.logs import store
from clussvc.service.queries import service_log
from clussvc.service.queries.resource_logs import log_file, masking, page
from clussvc.service.queries.resource_logs.log_file import LogFile
from clussvc.system.service_log import reading
from cluster_cli.commands.diagnosis import events
from cluster_cli.inputs import event_search
from tests.cli.logs.logged_nodes import HOUR_MS, LoggedNodes
from tests.operations.harness import run_command

SECRET = "hunter2hunter2"


@pytest.fixture
def nodes(tmp_path, monkeypatch):
    """Blocks, pages and the work for one page are so small that every search needs many."""
    monkeypatch.setattr(reading, "BLOCK_BYTES", 200)
    monkeypatch.setattr(service_log, "SEARCHED_BLOCKS_MAX", 3)
    monkeypatch.setattr(service_log, "LOG_CHARS_MAX", 150)
    monkeypatch.setattr(masking, "BATCH_CHARS", 20)
    access = LoggedNodes(tmp_path)
    with AdminServer(access, tmp_path / "s"):
        run_command(tmp_path, "group", "create", "WEB")
        run_command(tmp_path, "resource", "create", "app", "--group", "WEB", "--type", "Generic Application")
        yield access


@pytest.fixture
def client(nodes):
    with connect(socket_path=str(nodes.directory / "s")) as connection:
        yield connection


def data(nodes, *words):
    return json.loads(run_command(nodes.directory, "--output", "json", *words).stdout)


def numbers(nodes, *words):
    return [int(line["n"]) for line in data(nodes, "log", "show", *words)]


def output(nodes, *words):
    return [line["text"] for line in data(nodes, "logs", "app", *words)["lines"]]


def pages(client, **search):
    cursor = ""
    while True:
        answer = client.send(api.insight.log("NODE1", 0, 2**53, cursor=cursor, **search))
        yield answer
        cursor = answer["cursor"]
        if not answer["more"]:
            return


def test_the_service_log_is_searched_on_the_nodes_in_both_files(nodes):
    nodes.log("NODE1", 0, [r'n=1 message="Disk \"sda\" is FULL"', *["n=0 other=line"] * 40])
    nodes.rotate("NODE1")
    nodes.log("NODE2", HOUR_MS, ['n=2 message="full disk: Größe"'], "error")
    nodes.log("NODE1", 2 * HOUR_MS, [*["n=0 disk=empty"] * 40, "n=3 disk=full"])

    assert [1, 2, 3] == numbers(nodes, "--search", "full DISK")
    assert 3 == sum(len(answer["lines"]) for answer in nodes.answers)
    assert [1] == numbers(nodes, "--search", '"sda"')
    assert [2] == numbers(nodes, "--search", "GRÖßE") == numbers(nodes, "--search", "disk", "--level", "warning")
    assert [2] == numbers(nodes, "--since", nodes.time_text(60_000), "--until", nodes.time_text(HOUR_MS + 1_000))
    assert [] == numbers(nodes)
    assert 83 == len(numbers(nodes, "--since", "0"))


def test_words_in_double_quotes_are_one_phrase(nodes):
    nodes.log("NODE1", 0, ['n=1 message="There is no user www"', 'n=2 message="user on NODE3"'])

    assert [1, 2] == numbers(nodes, "--search", "no user")
    assert [1] == numbers(nodes, "--search", '"NO user"') == numbers(nodes, "--search", 'www "no user" "there is"')
    assert [] == numbers(nodes, "--search", '"user no"')
    assert [2] == numbers(nodes, "--search", 'message="user on NODE3"')


@pytest.mark.parametrize("newest", [False, True])
def test_pages_neither_lose_nor_repeat_a_line_when_the_log_is_rotated(nodes, client, newest):
    nodes.log("NODE1", 0, [f"n={number} {'x' * (number * 37 % 450)}" for number in range(40)])
    answers = pages(client, newest=newest)
    read = [next(answers)]
    nodes.rotate("NODE1")
    read += answers

    in_order = reversed(read) if newest else read
    assert [f"n={number}" for number in range(40)] == [line.split()[3] for one in in_order for line in one["lines"]]


def test_a_file_that_is_gone_is_reported(nodes, client):
    nodes.log("NODE1", 0, ["n=1"] * 20)
    cursor = next(pages(client))["cursor"]
    nodes.service_log("NODE1").unlink()
    nodes.log("NODE1", 1_000, ["n=2"] * 20)

    assert "rotated" in client.send(api.insight.log("NODE1", 0, 2**53, cursor=cursor))["silent"]


def test_a_search_cannot_tell_a_right_guess_from_a_wrong_one(nodes, client):
    nodes.secrets = [SECRET]
    texts = [f"n=1 said={SECRET}", "n=2 url=pg://ann:swordfish@db/x"] * 10
    nodes.log("NODE1", 0, texts)
    nodes.print("NODE1", "app", 0, texts)

    def answers(text):
        printed = client.send(api.resource.logs("app", text=text))
        return [*pages(client, text=text)], printed["lines"], printed["cursor"]

    assert answers("xyzzy") == answers("hunter2") == answers("swordf") == answers("said=h")
    assert 20 == len(numbers(nodes, "--search", "***")) == len(output(nodes, "--search", "***"))


def test_a_secret_of_several_lines_is_masked_across_batches(nodes):
    nodes.secrets = ["abc\ndef\nghi"]
    nodes.print("NODE1", "app", 0, ["x", "abc", "def", "ghi"] * 30)

    assert [] == output(nodes, "--search", "e") == output(nodes, "--search", "e", "-n", "5")


@pytest.mark.parametrize("search_s", [0, 60])
def test_output_is_searched_by_text_and_time_in_both_files(nodes, monkeypatch, search_s):
    monkeypatch.setattr(page, "SEARCH_S", search_s)
    monkeypatch.setattr(store, "FILE_BYTES_MAX", 1_000)
    nodes.print("NODE1", "app", 0, ["Timeout one", *["ok"] * 20])
    nodes.print("NODE2", "app", HOUR_MS, [*["ok"] * 5, "two timeout"])
    nodes.print("NODE1", "app", 2 * HOUR_MS, ["timeout three", *["ok"] * 20])
    first_hour = "--until", nodes.time_text(HOUR_MS + 1_000)

    assert ["Timeout one", "two timeout", "timeout three"] == output(nodes, "--search", "timeout")
    assert ["two timeout", "timeout three"] == output(nodes, "--search", "timeout", "-n", "2")
    assert ["two timeout"] == output(nodes, "--search", "timeout", "--since", nodes.time_text(1_000), *first_hour)
    assert ["ok", "two timeout"] == output(nodes, "-n", "2", *first_hour)


def test_a_node_that_does_not_answer_is_named(nodes):
    nodes.kill("NODE2")

    for words in (("log", "show"), ("logs", "app")):
        result = run_command(nodes.directory, *words, "--search", "x")
        assert "NODE2" in result.stdout + result.stderr


def test_bad_searches_are_refused(nodes, client):
    for query in (
        api.insight.log("NODE1", 0, 1, text="x" * 201),
        api.insight.log("NODE1", 0, 1, level="loud"),
        api.insight.log("NODE1", 0, 1, cursor="1:-1:0"),
        api.resource.logs("app", text="x" * 201),
    ):
        with pytest.raises(CommandRefused) as refusal:
            client.send(query)
        assert "bad-argument" == refusal.value.report.code
    for words in (("log", "show"), ("logs", "app")):
        assert run_command(nodes.directory, *words, "--since", "1h", "--until", "2h").exit_code != 0


COMPRESSORS = {".gz": gzip.compress, ".xz": lzma.compress, ".zst": zstd.compress, ".bz2": bz2.compress}


@pytest.mark.parametrize(
    "names",
    [
        ("db.log-20260101", "db.log.1", "db.log"),
        ("db-Sat.log", "db-Sun.log", "db-Mon.log"),
        ("db.log.2.xz", "db.log.1.gz", "db.log"),
        ("db.log-20260101.bz2", "db.log-20260102.zst", "db.log"),
    ],
)
def test_the_predecessors_of_a_server_log_are_read(tmp_path, names):
    for day, name in enumerate(("db2.log", *names)):
        times_s = [86_400 * day + second for second in (1, 2, 3)]
        text = "".join(f"{stamp(1_000 * at_s)} UTC {name}\n\tdetail\n" for at_s in times_s)
        compress = COMPRESSORS.get((tmp_path / name).suffix, bytes)
        (tmp_path / name).write_bytes(compress(text.encode()))
        os.utime(tmp_path / name, (times_s[-1], times_s[-1]))
    log = LogFile(tmp_path / names[2])

    entries = [*log.after("", 0)]

    assert [name for name in names for _ in range(3)] == [entry.text.split()[-1] for entry in entries[::2]]
    assert [entry.text for entry in entries] == [entry.text for entry in log.backwards()][::-1]
    assert entries[3:] == [*log.after(entries[2].position, 0)]
    assert entries[8:] == [*log.after("", entries[8].at_ms)]
    assert not log.problem


@pytest.mark.parametrize("suffix", COMPRESSORS)
@pytest.mark.parametrize("fault", ["truncated", "not compressed", "too large"])
def test_a_compressed_log_that_is_read_in_part_is_named(tmp_path, monkeypatch, suffix, fault):
    text = b"old\n" * 40_000
    packed = COMPRESSORS[suffix](text)
    (tmp_path / f"db.log.1{suffix}").write_bytes({"truncated": packed[:-9], "not compressed": text}.get(fault, packed))
    (tmp_path / "db.log").write_text("new\n")
    if fault == "too large":
        monkeypatch.setattr(log_file, "DECOMPRESSED_BYTES_MAX", 1_000)
    log = LogFile(tmp_path / "db.log")

    *old, new = (entry.text for entry in log.after("", 0))

    assert "new" == new and {*old} <= {"old"}
    assert f"db.log.1{suffix}" in log.problem


def test_a_position_within_a_line_does_not_return_its_rest(tmp_path):
    path = tmp_path / "db.log"
    path.write_text(f"password={SECRET}\nnext\n")

    assert ["next"] == [entry.text for entry in LogFile(path).after(f"{path.stat().st_ino}:10:0", 0)]


def test_events_are_searched_and_exported_beyond_one_page(nodes, monkeypatch):
    for module in (events, event_search):
        monkeypatch.setattr(module, "POLL_EVENTS_MAX", 4)
    monkeypatch.setattr(events, "EVENTS_SHOWN", 2)
    for number in range(9):
        run_command(nodes.directory, "group", "create", f"{'SHOP' if number % 3 else 'MAIL'}{number}")
    search = "events", "list", "--search", "mail group.created"

    def objects(*words):
        return [event["object"] for event in data(nodes, *search, *words)["events"]]

    assert ["MAIL3", "MAIL6"] == objects()
    assert ["MAIL0", "MAIL3"] == objects("--after", "0")
    exported = csv.DictReader(io.StringIO(run_command(nodes.directory, *search, "--csv").stdout))
    assert ["MAIL0", "MAIL3", "MAIL6"] == [row["object"] for row in exported]
