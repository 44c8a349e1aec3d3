"""The trace and the verdicts of ``benchmarks.pauses``."""

from benchmarks.pauses.client import interruptions
from benchmarks.pauses.faults import TRACE
from benchmarks.published import pause_tables
from benchmarks.published.results import Result

CRASH = {"fault": "crash", "outage_s": 2, "from": "NODE1", "to": "NODE2"}


def test_the_trace_is_the_published_one():
    assert [3.12, 8.19, 0, 0.6, 0.31, 1.1, 0, 9.33, 5.21, 1.3] == [fault.length_s for fault in TRACE]


def test_a_late_restart_counts_and_an_earlier_fault_does_not():
    answers_s = [0, 4.9, 5, 7, 7.1, 7.25, 27.25]

    assert [(5, 2), (7.25, 20)] == interruptions(answers_s, since_s=4.95, until_s=27.3)


def test_an_unfinished_trace_has_no_total():
    results = {
        "light-trace-clussvc": Result(rows=[CRASH] * 9),
        "light-trace-pacemaker": Result(rows=[CRASH] * 10),
    }

    assert "| **Total** | not measured | 20.0 |" in pause_tables.trace(results)


def test_a_wrong_or_missing_prediction_is_a_miss():
    rows = [CRASH | {"predicted": predicted} for predicted in ({"total_ms": 2400}, {"total_ms": 1400}, None)]

    table = pause_tables.predictions({"mariadb": Result(rows=rows)})

    assert "| MariaDB | 1.90 | 2.00 | -0.60 | 1 of 3 |" in table
