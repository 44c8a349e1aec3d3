"""Findings and log lines have the time of the fault, and a report that is cut says so."""

import io
from types import SimpleNamespace
from unittest.mock import Mock

from clussvc.diagnostics.history.patterns import diagnose
from clussvc.diagnostics.validate.rows import cut_to
from clussvc.model.facts.nodes.outages import NodeOutageEnded, PowerLoss
from clussvc.model.problems import Level, Subject
from clussvc.model.records import RECORDS_PER_ENTRY_MAX, HistoryEntry, Record
from clussvc.model.service_log.lines import parse_log_lines
from clussvc.model.states import NodePhase
from clussvc.service.wiring.records import Records
from clussvc.system.service_log.log import configure

CRASH_MS = 1_700_000_000_123


def test_a_crash_is_dated_by_its_start():
    message = NodeOutageEnded(node="A", because=PowerLoss(), began_ms=CRASH_MS, duration_ms=600_000, uncertainty_ms=0)
    record = Record(name="node.outage", message=message, kind="node", object="A")

    (problem,) = diagnose([HistoryEntry(cursor=1, at_ms=CRASH_MS + 600_000, record=record)], [])

    assert CRASH_MS == problem.since_ms


def test_the_line_of_a_missed_event_has_its_time_whatever_the_clock_of_the_node(tmp_path):
    core = SimpleNamespace(phase=None, index=5, config=None)
    runtime = Mock(core=core, secrets=SimpleNamespace(record=lambda record: record))
    records = Records(runtime, Mock(nogroupinfoevtlogging=False), Mock(), Mock(), tmp_path)
    down = Record(name="node.down", message="A went down.", kind="node", object="A")
    log = configure(tmp_path / "service.log", stream=io.BytesIO())
    try:
        records.log_entry(HistoryEntry(cursor=3 * RECORDS_PER_ENTRY_MAX, at_ms=CRASH_MS, record=down))
        core.phase = NodePhase.MEMBER
        records.log_local(SimpleNamespace(record=Record(name="node.admitted", message="", kind="node", object="A")))
        for index in (4, 6):
            records.log_entry(HistoryEntry(cursor=index * RECORDS_PER_ENTRY_MAX, at_ms=CRASH_MS, record=down))
        assert log.flush()
    finally:
        log.close()

    lines = parse_log_lines("A", {"lines": (tmp_path / "service.log").read_text().splitlines(), "ahead_ms": 7_000})
    assert [True, True, False] == [line.at_ms == CRASH_MS for line in lines if line.event == "node.down"]


def test_omitted_findings_are_counted_at_their_worst_level():
    subject = Subject("system", "node", "A")
    findings = [subject.result(level, "host-warning", "x", "") for level in (Level.PASS, Level.PASS, Level.FAIL)]

    kept, note = cut_to(findings, 2, "")

    assert (findings[0], "findings-omitted", Level.FAIL) == (kept, note.code, note.level)
    assert findings == cut_to(findings, 3, "")
