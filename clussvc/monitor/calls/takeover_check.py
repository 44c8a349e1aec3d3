"""Tests whether a local replica could take over, for the rules in :mod:`clussvc.groups.takeover`."""

from __future__ import annotations

import contextlib
from dataclasses import replace
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.switchover import ReplicaReport, ReplicaView
from clussvc.plugin import masking
from clussvc.plugin.sdk.errors import describe_error
from clussvc.plugin.sdk.signatures import has_parameters
from clussvc.plugin.takeover import UNREACHABLE, Backlog, describe_backlog
from clussvc.plugin.types.base import ResourceType
from clussvc.state.replication.takeover import REPLICA_UNREACHABLE

INTERVAL_MS: Final = 4_000
RETRY_MS: Final = 250
DELAYED_INTERVAL_MS: Final = 1_000
"""The interval while a promotion is delayed, or the replica is known to be unreachable."""
LASTING_MS: Final = 3_000
"""How long a failure must last, or how old a backlog must be, to be reported."""
TEXT_LENGTH_MAX: Final = 120


class TakeoverCheck:
    """The tests of one run of a replica."""

    def __init__(self, replica: ResourceType) -> None:
        self._replica = replica
        self._test = ""
        self._failing_since_ms: int | None = None
        self._lost_since_ms: int | None = None
        self.due_ms = 0

    def update(self, report: ReplicaReport, view: ReplicaView, now_ms: int) -> ReplicaReport:
        """Return the report with the result of a test, if one is due or requested."""
        if now_ms < self.due_ms and view.test in ("", self._test):
            return report
        self._test = view.test
        problem = self._connect(now_ms)
        report = replace(report, is_testable=problem is not None)
        if problem:
            return self._with_failure(report, problem, now_ms)
        report = self.reset(report, now_ms)
        if view.is_promotion_delayed:
            self.due_ms = now_ms + DELAYED_INTERVAL_MS
            return self._as_successor(report, view.test)
        with contextlib.suppress(Exception):  # The health check decides whether the replica has failed.
            backlog = self._replica.replay_backlog()
            if backlog is not None and backlog.age_ms >= LASTING_MS:
                report = _with_backlog(report, backlog)
        return replace(report, passed_test=view.test or report.passed_test)

    def _as_successor(self, report: ReplicaReport, test: str) -> ReplicaReport:
        """Pass the test only if a promotion could begin at once."""
        report = replace(report, passed_test="")
        with contextlib.suppress(Exception):
            backlog = self._replica.replay_backlog()
            if backlog is not None:
                return _with_backlog(report, backlog)
            if not self._replica.promotion_obstacle():
                return replace(report, passed_test=test)
        return report

    def reset(self, report: ReplicaReport, now_ms: int) -> ReplicaReport:
        """Return the report without the findings of earlier tests."""
        self.due_ms = now_ms + INTERVAL_MS
        self._failing_since_ms = None
        self._lost_since_ms = None
        self._replica.resource.clear_warning(REPLICA_UNREACHABLE)
        return replace(report, unreachable="", backlog="", backlog_bytes=0, backlog_ms=0)

    def _connect(self, now_ms: int) -> str | None:
        lost_since_ms = now_ms if self._lost_since_ms is None else self._lost_since_ms
        self._lost_since_ms = None
        connect = self._replica.connection_problem
        try:
            # A type of an earlier release may use the name otherwise.
            return connect() if callable(connect) and has_parameters(connect) else None
        except Exception as error:  # noqa: BLE001 -- any error means that the connection has failed
            if isinstance(error, ClusterError) and error.code == UNREACHABLE:
                self._lost_since_ms = lost_since_ms
            return describe_error(error)

    def _with_failure(self, report: ReplicaReport, problem: str, now_ms: int) -> ReplicaReport:
        if self._failing_since_ms is None:
            self._failing_since_ms = now_ms
        if now_ms - self._failing_since_ms < LASTING_MS:
            self.due_ms = now_ms + RETRY_MS
            return report
        self.due_ms = now_ms + DELAYED_INTERVAL_MS
        resource = self._replica.resource
        text = f"the replica cannot take over, because a new connection to it fails: {problem}"
        resource.raise_warning(REPLICA_UNREACHABLE, text)
        if report.unreachable and self._lost_since_ms is not None and now_ms - self._lost_since_ms >= LASTING_MS:
            resource.failed(text)
        return replace(report, unreachable=_one_line(str(problem)))


def _with_backlog(report: ReplicaReport, backlog: Backlog) -> ReplicaReport:
    text = _one_line(describe_backlog(backlog))
    return replace(report, backlog=text, backlog_bytes=int(backlog.size_bytes), backlog_ms=int(backlog.age_ms))


def _one_line(text: str) -> str:
    return masking.head("".join(filter(str.isprintable, " ".join(text.split()))), TEXT_LENGTH_MAX)
