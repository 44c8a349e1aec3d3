"""The results of one suite, in a directory that survives an interruption."""

from __future__ import annotations

import json
from collections import defaultdict
from enum import IntEnum
from pathlib import Path
from typing import NamedTuple

DIRECTORY_VARIABLE = "CLUSSVC_TEST_RECORD"
"""The environment variable that tells pytest where to record its results."""


class Outcome(IntEnum):
    """The outcome of a test, from the best to the worst."""

    PASSED = 0
    SKIPPED = 1
    TIMED_OUT = 2
    FAILED = 3


class Record(NamedTuple):
    test: str
    outcome: Outcome
    reason: str = ""
    finished: bool = False
    """Whether this is the test's last record, that of its teardown."""


def file_of(test: str) -> str:
    return test.partition("::")[0]


class Results:
    """An append-only list of records, and the logs of failed tests."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.logs = directory / "logs"
        self._file = directory / "tests.jsonl"

    def add(self, record: Record) -> None:
        with self._file.open("a") as file:
            file.write("\n" + json.dumps(record))

    def _records(self) -> list[Record]:
        records = []
        for line in self._file.read_text().splitlines() if self._file.exists() else ():
            try:
                test, outcome, reason, finished = json.loads(line)
            except ValueError:  # An interruption tore this line.
                continue
            records.append(Record(test, Outcome(outcome), reason, finished))
        return records

    def finished_tests(self) -> list[str]:
        return [record.test for record in self._records() if record.finished]

    def worst(self) -> dict[str, Record]:
        """Return the worst record of each test. Running it again after an interruption does not erase a failure."""
        return {record.test: record for record in sorted(self._records(), key=lambda record: record.outcome)}

    def files_to_repeat(self) -> list[str]:
        """Return the files with a timeout and no other failure. The tests of a file may build on each other."""
        outcomes = defaultdict(list)
        for record in self._records():
            outcomes[file_of(record.test)].append(record.outcome)
        return [file for file in outcomes if max(outcomes[file]) is Outcome.TIMED_OUT]
