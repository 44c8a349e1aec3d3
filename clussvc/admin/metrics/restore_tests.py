"""Metrics of restore tests."""

from __future__ import annotations

from collections.abc import Iterator

from prometheus_client.core import Metric

from clussvc.admin.metrics.builder import FamilyBuilder
from clussvc.diagnostics.assessment import Assessment
from clussvc.model.resources.data.restore_tests import Record, schedule_of


def restore_test_families(assessment: Assessment) -> Iterator[Metric]:
    """Yield the families. A service with neither a schedule nor a result has no series."""
    config = assessment.config
    texts = {
        "scheduled": "Whether restore tests are scheduled.",
        "failed": "Whether a restore test has failed, and none has passed since.",
        "skipped": "Whether the last restore test was skipped.",
        "last_success_timestamp_seconds": "When the last successful restore test began.",
        "duration_seconds": "How long the last successful restore test took.",
        "reached_timestamp_seconds": "The time up to which the last successful restore test recovered.",
    }
    rows: dict[str, list[tuple[str, str, float]]] = {name: [] for name in texts}
    for service in assessment.replications:
        record = Record.of(service.properties)
        is_scheduled = bool(schedule_of(service.properties))
        figures: dict[str, float] = {}
        if is_scheduled or record.started_s:
            figures.update(scheduled=is_scheduled, failed=bool(record.failed), skipped=bool(record.skipped))
        if record.passed:
            figures["last_success_timestamp_seconds"] = record.passed.started_s
            figures["duration_seconds"] = record.passed.duration_ms / 1_000
            figures["reached_timestamp_seconds"] = record.passed.reached_s
        for name, value in figures.items():
            rows[name].append((config.groups[service.primary.group].name, service.primary.name, value))
    build = FamilyBuilder(config.name)
    for name, text in texts.items():
        yield build.gauge(f"restore_test_{name}", text, "group resource", rows[name])
