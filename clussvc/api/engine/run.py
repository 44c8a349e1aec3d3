"""The port through which a step reaches the cluster and its own record."""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from typing import Any, Final, Protocol, cast

from clussvc import api
from clussvc.api.engine.arguments import require_size
from clussvc.api.engine.cluster import Cancelled, Cluster, Connection, Outcome, WaitState
from clussvc.api.engine.outline import outline_of
from clussvc.api.requests import Change, Plain, Query, R
from clussvc.model.facts.fact import masked_fact
from clussvc.model.facts.resources.reports import with_result
from clussvc.model.facts.resources.sizes import fitted
from clussvc.model.operations import Operation, Progress
from clussvc.model.security.redaction import Redactor
from clussvc.model.suggestions import command

STATE_BYTES_MAX: Final = 64 * 1024
RESULT_BYTES_MAX: Final = 16 * 1024
CHANGES_AT_ONCE: Final = 500
BATCH_SIZE: Final = 100
"""For changes that need several log entries anyway. Batches are small, because each blocks the Raft log."""
LINES_KEPT: Final = 20
SENTENCE_LENGTH_MAX: Final = 2_000
QUIET_S: Final = 60.0
"""After this long without a sentence, a wait reports what it is waiting for."""


class Driver(Connection, Protocol):
    """Keeps the record of one operation: the service in the replicated log, a client in its memory."""

    def record(self) -> Operation:
        """Return the current record. Raises Interrupted."""

    def commit(self, progress: Progress, change: Change | None = None) -> None:
        """Save the progress and make the change: both or neither. Raises Failed, Cancelled or Interrupted."""

    def redact(self, value: Any) -> Any:
        """Remove the cluster's secrets from a JSON value."""

    def job_only_reads(self, name: str) -> bool:
        """Return whether a job of the operation's package changes nothing."""


class Run(Cluster):
    """A running operation, which sends requests with the role of its author.

    ``arguments`` has the arguments of its request by name. Every method may raise Cancelled or Interrupted.
    """

    def __init__(self, driver: Driver, arguments: Plain, redactor: Redactor) -> None:
        super().__init__(driver)
        self._driver, self._redactor = driver, redactor
        self.arguments = arguments
        """All arguments of the start request by name, as JSON values."""
        self.attempts_left = 1
        """How often the current action may still be tried, including this time."""
        self._reported_s = driver.now_s()

    @property
    def state(self) -> Plain:
        """A copy of what the plan and the steps have saved."""
        state: Plain = json.loads(self._driver.record().progress.state)
        return state

    def current(self) -> Operation:
        """Return the record, unless the operation has to stop."""
        operation = self._driver.record()
        if operation.cancelled_by and operation.can_cancel:
            raise Cancelled
        return operation

    def call(self, query: Query[R]) -> R:
        """Run a query. One with side effects is not fenced, so it must be safe to repeat."""
        self.current()
        result = super().call(query)
        if query[:2] == (api.cluster.progress.object, api.cluster.progress.method):
            answer = cast("Plain", result)
            if not answer["final"] and answer.get("waits_for"):
                self._report_wait(f"{answer['why']} Waiting for {answer['waits_for']}...")
        return result

    def wait(self, poll: Callable[[], Outcome], limit_s: float | None = None) -> Outcome:
        """Poll until the outcome is done, has stayed failed, or the limit has passed. Users see the reason."""

        def reporting() -> Outcome:
            outcome = poll()
            if outcome.state is WaitState.PENDING and outcome.reason:
                self._report_wait(f"Still waiting: {outcome.reason}")
            return outcome

        return super().wait(reporting, limit_s)

    def _report_wait(self, sentence: str) -> None:
        if self.now_s() - self._reported_s >= QUIET_S:
            self.progress(sentence)

    def _job_only_reads(self, name: str) -> bool:
        return self._driver.job_only_reads(name)

    def sleep(self, seconds: float) -> None:
        """Wait briefly."""
        self.current()
        super().sleep(seconds)

    def save(self, **values: Any) -> None:
        """Add JSON values to the state."""
        self._driver.commit(self._with_state(values))

    def change(self, change: Change, /, **values: Any) -> None:
        """Make a change, and add values to the state only if it is made. Raises Failed if it is refused."""
        self._driver.commit(self._with_state(values), change)

    def change_many(self, changes: Sequence[Change], /, **values: Any) -> None:
        """Like :meth:`change`, for up to 500 changes that are made atomically."""
        self.change(api.cluster.change_many([*changes]), **values)

    def change_once(self, mark: str, changes: Sequence[Change]) -> None:
        """Make any number of changes, atomically if they fit into one request. The state counts them under ``mark``."""
        size = CHANGES_AT_ONCE if len(changes) <= CHANGES_AT_ONCE else BATCH_SIZE
        for start in range(self.state.get(mark, 0), len(changes), size):
            self.change_many(changes[start : start + size], **{mark: start + size})

    def progress(self, sentence: str) -> None:
        """Tell the users what is happening. Each new sentence costs a log entry."""
        self._reported_s = self.now_s()
        progress = self.current().progress
        sentence = self.clean(sentence)
        if progress.lines[-1:] != (sentence,):
            lines = (*progress.lines, sentence)[-LINES_KEPT:]
            self._driver.commit(replace(progress, lines=lines, line_count=progress.line_count + 1))

    def skip(self, reason: str) -> None:
        """Record that the current step has nothing to do, so that users do not see it as done.

        ``reason`` is a short sentence that quotes no program. Do not call this for work that an interrupted attempt
        of the same step has done.
        """
        progress = self.current().progress
        before = outline_of(progress)
        after = before.with_skipped(progress.position, reason)
        if progress.error is None and after != before:
            self.save(**after.as_state())

    def waits_for(self, nodes: Collection[str], limit_s: float) -> bool:
        """Report a wait for any of these unreachable nodes. Return False if a cancellation has ended that wait."""
        operation = self.current()
        if set(nodes) <= set(operation.given_up):
            return False
        self._set_awaited(tuple(nodes))
        limit = f"up to {limit_s * self.attempts_left:.0f} s"
        remedy = f" To stop waiting: {command('operation', 'cancel', str(operation.number))}"
        self.progress(f"Waiting for {' or '.join(nodes)}, for {limit}.{remedy if operation.number else ''}")
        return True

    def end_wait(self) -> None:
        """Record that no node is awaited any more."""
        self._set_awaited(())

    def _set_awaited(self, nodes: tuple[str, ...]) -> None:
        progress = self.current().progress
        if progress.awaited != nodes:
            self._driver.commit(replace(progress, awaited=nodes))

    def explain_rollback(self, sentence: str) -> None:
        """Add the state that a rollback has reached to the operation's error, once."""
        error = self.current().progress.error
        if error is not None and "rollback_explained" not in self.state:
            error = replace(error, message=with_result(error.message, self.clean(sentence)))
            self._driver.commit(replace(self._with_state({"rollback_explained": True}), error=error))

    def leave_behind(self, sentence: str) -> None:
        """Record what the clean-up cannot revert, with the remedy. Status reports it until it is dismissed."""
        self._driver.commit(replace(self.current().progress, left_behind=self.clean(sentence)))

    def set_result(self, **values: Any) -> None:
        """Add JSON values to the result, which every user can read."""
        progress = self.current().progress
        values = self._driver.redact(self._redactor.redact_nested(values))
        result = json.dumps(json.loads(progress.result) | values)
        require_size("result", len(result), RESULT_BYTES_MAX)
        self._driver.commit(replace(progress, result=result))

    def clean(self, text: str) -> str:
        """Return a text as the record may hold it: without secrets, encodable and bounded."""
        redacted: str = self._driver.redact(self._redactor.redact(text))
        bounded = fitted(redacted, SENTENCE_LENGTH_MAX, lambda plain, limit: plain[:limit])
        return masked_fact(bounded, lambda plain: plain.encode(errors="replace").decode(), "...")

    def _with_state(self, values: Plain) -> Progress:
        progress = self.current().progress
        state = json.dumps(json.loads(progress.state) | values)
        require_size("state", len(state), STATE_BYTES_MAX)
        return replace(progress, state=state)
