"""GTID histories, byte counts of the binary logs, and the unapplied part of a relay log."""

import struct

import pytest

from clussvc.resources.types.mariadb.replication.progress import BinlogMeter, Progress
from clussvc.resources.types.mariadb.server.gtid import History
from clussvc.resources.types.mariadb.server.relay_log import Backlog, find_backlog

parse = History.parse


@pytest.mark.parametrize(
    ("position", "expected"),
    [
        ("0-1-90", True),
        ("0-2-150,1-1-3", True),
        ("0-1-101", False),  # The former primary went on after the failover.
        ("0-3-20", False),  # Another database.
        ("0-2-150,7-2-1", False),
    ],
)
def test_a_history_contains_only_its_ancestors(position, expected):
    assert expected == parse("0-1-100,0-2-150,1-1-3").contains(parse(position))


def test_the_newest_transaction_of_a_domain_comes_last():
    history = parse("0-2-150, 1-1-3,\n0-9-100", "0-2-120")

    assert ("0-9-100,0-2-150,1-1-3", "0-2-150,1-1-3") == (str(history), str(history.position))


def test_a_clone_gets_the_history_up_to_its_position():
    assert parse("0-1-100,0-2-120") == parse("0-1-100,0-2-150,1-1-3").until(parse("0-2-120"))


def test_the_byte_count_survives_rotation_and_purging(tmp_path):
    def logs(**sizes):
        for path in tmp_path.iterdir():
            path.unlink()
        for name, size in sizes.items():
            (tmp_path / name).write_bytes(bytes(size))
        (tmp_path / "binlog.index").write_text("".join(f"./{name}\n" for name in sizes))

    meter = BinlogMeter(tmp_path)
    logs(b1=100)
    assert 100 == meter.written()
    logs(b1=130, b2=20)
    assert 150 == meter.written()
    logs(b3=5)
    assert 155 == meter.written()
    assert [0, 140, 155, 155] == [meter.count(place) for place in [("b0", 9), ("b2", 10), ("b3", 99), ("b4", 4)]]


def test_the_progress_message_keeps_its_keys():
    message = {"source": 7, "acknowledges": True, "received": "0-7-9", "received-at": ("b1", 4), "applied-at": None}

    assert message == Progress.decode(message).encode()


def event(kind, body=b""):
    return struct.pack("<IBIIIH", 0, kind, 7, 19 + len(body) + 4, 0, 0) + body + b"CRC!"


def begin(sequence, flags=0):
    return event(162, struct.pack("<QIB", sequence, 0, flags))


ROWS, XID = event(23, bytes(2_000)), event(16, bytes(8))
FIRST = begin(1) + ROWS + XID


@pytest.mark.parametrize(
    ("files", "end"),
    [
        ([begin(2) + ROWS + XID], "0-7-2"),
        ([begin(2) + ROWS, event(15) + XID], "0-7-2"),
        ([begin(2, flags=1) + event(2, b"\0DROP TABLE t") + begin(3) + ROWS + event(2, b"\0COMMIT")], "0-7-3"),
        ([begin(2) + ROWS + XID + begin(3) + event(2, b"\0SAVEPOINT a") + ROWS], "0-7-2"),
        ([begin(2) + ROWS + XID + begin(3) + ROWS + XID[:-1], b""], "0-7-2"),
        ([begin(2) + ROWS + XID + bytes(4_096)], "0-7-2"),
        ([begin(2) + ROWS], None),
    ],
)
def test_the_backlog_ends_with_the_last_complete_transaction(tmp_path, files, end):
    for number, content in enumerate([FIRST + files[0], *files[1:]], 999_999):
        (tmp_path / f"relaylog.{number}").write_bytes(b"\xfebin" + content)

    expected = end and Backlog(file="relaylog.999999", offset=4 + len(FIRST), end=parse(end))
    assert expected == find_backlog(tmp_path, parse("0-7-1"))


def test_the_backlog_has_a_transaction_whose_number_an_errant_one_has_taken(tmp_path):
    (tmp_path / "relaylog.1").write_bytes(b"\xfebin" + FIRST + begin(2) + ROWS + XID + begin(3) + ROWS + XID)

    assert 4 + len(FIRST) == find_backlog(tmp_path, parse("0-7-1,0-9-2")).offset
