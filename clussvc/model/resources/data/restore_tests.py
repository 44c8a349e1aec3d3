"""The properties and the recorded results of restore tests. Field names are part of the stored format."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, field, fields, replace
from datetime import UTC, datetime
from typing import Any, Final, Literal

from clussvc.model.resources.resource_type import PropertyInfo
from clussvc.model.resources.traits import ObjectKind
from clussvc.model.service_log.lines import format_duration

SCHEDULE: Final = "RestoreTestSchedule"
RECORD: Final = "State.RestoreTest"
NEVER: Final = "never"
DEFAULT_SCHEDULE: Final = "0 4 * * *"
Outcome = Literal["passed", "failed", "skipped"]


def _text(name: str, doc: str, refers_to: ObjectKind = "") -> PropertyInfo:
    return PropertyInfo(name=name, kind="S", doc=doc, reloadable=True, level=4, refers_to=refers_to)


RESTORE_TEST_PROPERTIES: Final = (
    _text(SCHEDULE, "When restore tests are due, as in a crontab, or never. Setting up backups makes it daily."),
    _text(
        "RestoreTestQuery", "A query for the restored data. It must return a first value other than false, 0 or NULL."
    ),
    _text("RestoreTestDatabase", "The database in which that query runs."),
    _text("RestoreTestNode", "The standby node that is preferred for restore tests.", refers_to="node"),
    _text("RestoreTestFolder", "An existing directory for the scratch data. By default, they are beside the data."),
    _text(RECORD, "The results of the restore tests. Set automatically."),
)
"""Properties of a replica resource whose type is ``RestoreTestable``."""


def schedule_of(values: Mapping[str, Any]) -> str:
    """Return the schedule of a replica's restore tests, or an empty string."""
    text = str(values.get(SCHEDULE) or "").strip()
    return "" if text.lower() == NEVER else text


def default_restore_tests(values: Mapping[str, Any], level: int = 0) -> dict[str, str]:
    """Return the properties to add when backups are set up for the first time. ``level`` is ignored."""
    return {} if values.get(SCHEDULE) else {SCHEDULE: DEFAULT_SCHEDULE}


def concerns_only_tests(changed: Iterable[str]) -> bool:
    """Return whether all these properties belong to restore tests, so that the live server needs no reload."""
    return {name.casefold() for name in changed} <= {known.name.casefold() for known in RESTORE_TEST_PROPERTIES}


def time_text(unix_s: int) -> str:
    """Format a Unix time."""
    return f"{datetime.fromtimestamp(unix_s, UTC):%Y-%m-%d %H:%M:%S} UTC"


@dataclass(frozen=True, slots=True, kw_only=True)
class Result:
    """The result of one test. Times are Unix times."""

    outcome: Outcome
    started_s: int = 0
    node: str = ""
    duration_ms: int = 0
    backup: str = ""
    reached_s: int = 0
    reason: str = ""
    retries: bool = False
    """Whether it was skipped for a passing reason, and is repeated ahead of the schedule."""

    @classmethod
    def of(cls, stored: Mapping[str, Any]) -> Result:
        """Read a JSON object, without the fields of later releases. Raises TypeError or KeyError."""
        blank = cls(outcome=stored["outcome"])
        known = {item.name: stored[item.name] for item in fields(cls) if item.name in stored}
        if any(type(value) is not type(getattr(blank, name)) for name, value in known.items()):
            raise TypeError("a field has the wrong type")
        return cls(**known)

    @property
    def detail(self) -> str:
        """What it restored, or why it did not."""
        if self.outcome != "passed":
            return self.reason
        duration = format_duration(self.duration_ms)
        return f"{self.node} restored {self.backup} up to {time_text(self.reached_s)} in {duration}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Record:
    """What the cluster remembers about the tests of one service."""

    started_s: int = 0
    """When the last test began, even if it was cancelled."""
    passed: Result | None = None
    """The last test that passed."""
    failed: Result | None = None
    """The last test that failed, until one passes."""
    skipped: Result | None = None
    """The last test, if it was skipped."""
    unfinished: Mapping[str, int] = field(default_factory=dict)
    """The nodes that may have scratch data, each with the start of that test."""

    @classmethod
    def of(cls, values: Mapping[str, Any]) -> Record:
        """Read the record from a replica's properties. An unreadable one counts as empty."""
        try:
            stored = json.loads(values.get(RECORD) or "{}")
            results = {name: Result.of(stored[name]) for name in ("passed", "failed", "skipped") if stored[name]}
            return cls(started_s=int(stored["started_s"]), unfinished=dict(stored["unfinished"]), **results)
        except ValueError, TypeError, KeyError:
            return cls()

    @property
    def text(self) -> str:
        """The value of the property."""
        return json.dumps(asdict(self))

    def with_result(self, result: Result) -> Record:
        """Return the record after a test."""
        record = replace(self, started_s=result.started_s, skipped=None)
        if result.outcome == "passed":
            return replace(record, passed=result, failed=None)
        if result.outcome == "failed":
            return replace(record, failed=result)
        return replace(record, skipped=result)
