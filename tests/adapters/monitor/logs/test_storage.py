"""Spools, the collector and the store, without a monitor."""

import os
import time

import pytest

from clussvc.model.service_log.resource_logs import LINE_BYTES_MAX
from clussvc.monitor.logs import collector, resource_log, spool, store
from clussvc.monitor.logs.store import Line, StoredLog
from clussvc.system import masking


@pytest.fixture
def logs(tmp_path):
    (tmp_path / "default").mkdir()
    return collector.LogCollector(tmp_path / "default", spool.PipeReader(), lambda: None)


def print_to(logs, data, mode="ab"):
    """Write as a process does that opens /dev/stdout, and do the work of the reader's thread."""
    with open(logs.open_output("app"), "wb") as inherited, open(f"/proc/self/fd/{inherited.fileno()}", mode) as output:
        output.write(data)
    logs.log_of("app").spool.recent()


def write(logs, data, mode="ab"):
    print_to(logs, data, mode)
    logs.collect()


def texts(tmp_path, position="", since_ms=0):
    return [entry.text for entry in StoredLog(store.store_directory(tmp_path), "app").after(position, since_ms)]


def test_lines_are_collected_once_however_the_pipe_is_opened(logs, tmp_path):
    write(logs, b"appended\n")
    write(logs, b"tick\n", "wb")
    write(logs, b"tick\n", "wb")
    write(logs, b"a longer line\n")

    assert ["appended", "tick", "tick", "a longer line"] == texts(tmp_path)


def test_steady_output_is_complete(logs, tmp_path):
    lines = [f"{number} {'x' * 200}" for number in range(2_000)]
    for start in range(0, len(lines), 100):
        write(logs, "".join(f"{line}\n" for line in lines[start : start + 100]).encode())

    assert lines == texts(tmp_path)


def test_a_line_waits_for_its_end_unless_it_is_too_long(logs, tmp_path):
    write(logs, b"one ")
    write(logs, b"line\n" + b"x" * (LINE_BYTES_MAX + 1))
    assert ["one line", "x" * LINE_BYTES_MAX] == texts(tmp_path)
    assert logs.is_waiting

    logs.collect(flush=True)

    assert "x" == texts(tmp_path)[-1]
    assert not logs.is_waiting


def test_the_last_output_spans_collected_and_waiting_output(logs):
    log = logs.log_of("app")
    write(logs, b"earlier run\n")
    printed = log.printed_bytes()
    write(logs, b"collected\n")
    print_to(logs, b"waiting\n")

    assert "collected\nwaiting" == log.last_output(100, printed)
    assert "ting" == log.last_output(5)


def test_messages_are_bounded_while_nothing_collects(logs, tmp_path):
    for _ in range(5_000):
        logs.log_of("app").add("info", "x" * 1_000)
    logs.collect()

    assert "were dropped" in texts(tmp_path)[0]
    assert len(texts(tmp_path)) < resource_log.QUEUE_BYTES_MAX // 1_000


def test_output_is_bounded_while_nothing_collects(logs):
    for _ in range(100):
        print_to(logs, b"x" * 60_000)

    taken = logs.log_of("app").spool.take(1 << 30)

    assert (spool.WAITING_BYTES_MAX, 6_000_000) == (len(taken.data), len(taken.data) + taken.skipped_bytes)


def test_a_nearly_full_disk_costs_lines_and_leaves_a_marker(logs, tmp_path, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(collector, "FREE_BYTES_MIN", 1 << 62)
        write(logs, b"lost\n")
    write(logs, b"kept\n")

    assert ["lines are missing here", "kept"] == [text.partition(":")[0] for text in texts(tmp_path)]


def test_reading_continues_at_any_position_across_rotations_and_a_torn_record(tmp_path, monkeypatch):
    monkeypatch.setattr(store, "FILE_BYTES_MAX", 1_000)
    directory = store.store_directory(tmp_path)
    directory.mkdir()
    for number in range(100):
        # Each writer is a new one, and the clock steps back.
        StoredLog(directory, "app").append([Line(1_800_000_000_000 + number % 50, "output", b"%d" % number)])
        if number == 0:
            rotated_away = next(StoredLog(directory, "app").backwards()).position
        if number == 90:
            with open(directory / "app.log", "ab") as file:
                file.write(b"1800000")
    entries = [*StoredLog(directory, "app").backwards()][::-1]
    kept = [entry.text for entry in entries]

    assert 20 < len(kept) < 60
    assert [*map(str, range(100 - len(kept), 100))] == kept
    assert [kept[at + 1 :] for at in range(len(kept))] == [texts(tmp_path, entry.position) for entry in entries]
    assert ["98", "99"] == texts(tmp_path, since_ms=1_800_000_000_048)
    assert "rotated away" in texts(tmp_path, rotated_away)[0]


def test_pruning_removes_expired_files_then_rotated_ones_then_the_largest(tmp_path):
    for name, size in {"deleted.log": 1, "quiet.log": 10, "busy.log": 50, "busy.log.1": 20, "loud.log": 90}.items():
        (tmp_path / name).write_bytes(b"x" * size)
    os.utime(tmp_path / "deleted.log", (0, time.time() - store.RETENTION_S - 1))

    store.prune(tmp_path, 170)
    assert ["busy.log", "busy.log.1", "loud.log", "quiet.log"] == sorted(os.listdir(tmp_path))
    store.prune(tmp_path, 100)
    assert ["busy.log", "quiet.log"] == sorted(os.listdir(tmp_path))


@pytest.fixture
def secrets():
    values = {"SecretEnvironment": ("S=Head1234567890Tail",), "Phrase": "één\ntwo\nthree"}
    masking.know_properties("app", masking.Properties(values, {"phrase"}))
    yield
    masking.know_properties("app")


def test_a_secret_is_masked_before_a_long_line_is_split(logs, tmp_path, secrets):
    write(logs, b"0" * (LINE_BYTES_MAX - 9) + b"Head1234567890Tail\n")

    assert ["***"] == [text.lstrip("0") for text in texts(tmp_path)]


@pytest.mark.parametrize("secret", ["Head1234567890Tail", "één\ntwo\nthree"])
def test_a_secret_is_masked_wherever_a_read_ends(logs, tmp_path, secrets, secret):
    output = f"got {secret}.\n".encode()
    for cut in range(len(output)):
        write(logs, output[:cut])
        write(logs, output[cut:])

    assert ["got ***."] * len(output) == texts(tmp_path)


def test_a_secret_is_masked_although_its_line_was_flushed(logs, tmp_path, secrets):
    for part in (b"got Head12345", b"67890Tail.\n", b"an ordinary H"):
        write(logs, part)
        logs.collect(flush=True)

    assert ["got ***", "***.", "an ordinary H"] == texts(tmp_path)
    assert not logs.is_waiting


def test_messages_and_the_last_output_show_no_part_of_a_secret(logs, tmp_path, secrets):
    logs.log_of("app").add("error", "got één\ntwo\nthree")
    write(logs, b"got Head1234567890Tail.\n")

    assert ["got ***", "got ***."] == texts(tmp_path)
    assert "***." == logs.log_of("app").last_output(9)


def test_a_closed_resource_is_released_once_no_process_has_its_spool(logs, tmp_path):
    log = logs.log_of("app")
    with open(logs.open_output("app"), "wb", buffering=0) as output:
        logs.close("app")
        logs.collect()
        output.write(b"last words")
    log.spool.recent()

    logs.collect()

    assert ["last words"] == texts(tmp_path)
    assert logs.log_of("app") is not log


def test_a_reopened_resource_keeps_its_log(logs):
    log = logs.log_of("app")
    logs.close("app")
    logs.open("app")

    logs.collect()

    assert logs.log_of("app") is log
