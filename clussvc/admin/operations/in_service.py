"""Plans and runs operations in the service, with in-process handlers."""

from __future__ import annotations

import logging
import os
import time
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final, cast

from clussvc import api
from clussvc.admin.access import ClusterAccess
from clussvc.admin.checks.deploy_tokens import caller_of_steps
from clussvc.admin.checks.locks import conflict_refusal
from clussvc.admin.packages import scope
from clussvc.admin.roles import Caller, Role, find_role
from clussvc.admin.serving.admission import LARGE_WORK
from clussvc.api.engine.cluster import Cancelled, Failed, Interrupted
from clussvc.api.engine.kind import Kind, find_kind
from clussvc.api.engine.leftovers import abandoned_progress
from clussvc.api.engine.run import LINES_KEPT
from clussvc.api.engine.runner import run_to_end
from clussvc.api.engine.stall import stamped
from clussvc.api.requests import Change, Query, R, StartType, plain
from clussvc.model.errors import ClusterError
from clussvc.model.ids import RequestId
from clussvc.model.operations import CANCELLED, SUPERSEDED, Lock, Operation, Progress, find_operation
from clussvc.model.records import NOBODY, Author
from clussvc.model.reports import Report
from clussvc.model.win32 import Win32
from clussvc.state.updates import Batch, SaveOperation, Update
from clussvc.system.syscalls import wall_ms

if TYPE_CHECKING:
    from clussvc.admin.handlers.base import Handler

log = logging.getLogger(__name__)

RETRY_FOR_S: Final = 300.0
"""How long a coordinator tries to load and run an operation. A failed fork or a slow import may be temporary."""
RETRY_PAUSE_S: Final = 5.0

_UNDECIDED = (SUPERSEDED, "no-quorum", "outcome-unknown")
"""Refusals that say nothing about the change itself. The step is run again, by whoever claims the operation next."""
_LARGE_PACKED_BYTES = 16 << 10
"""The compressed size above which the arguments of an operation count as a large input."""
_JOB_REQUESTS = (api.resource.start_job.name, api.resource.job.name)


def load_kind(name: str, handlers: Mapping[str, type[Handler]]) -> Kind | None:
    """Return a kind of operation, or None if it is unknown. Raises ClusterError if its package is unusable."""
    object_, _, method = name.partition(".")
    try:
        handler = handlers[object_]
    except KeyError:
        message = f"No plug-in provides {object_}. Install its package on every node, and repeat the command."
        raise ClusterError("plugin-missing", message) from None
    declared = api.find(object_, method)
    if handler.manifest is None or handler.manifest.is_built_in or not isinstance(declared, StartType):
        return find_kind(declared, handler.operations_module)
    from clussvc.admin.packages.hosted.kinds import hosted_kind

    return hosted_kind(handler.manifest, declared)


class HandlerConnection:
    """Sends requests to handlers in this process, with the caller's name and role."""

    def __init__(
        self, access: ClusterAccess, caller: Caller, handlers: Mapping[str, type[Handler]], *, runs_jobs: bool = False
    ) -> None:
        """``runs_jobs`` is for code whose own request has passed its role check. It may run jobs with any role."""
        self._access, self._caller, self._handlers = access, caller, handlers
        self._job_caller = (
            Caller(who=caller.who, role=Role.ADMINISTRATOR, address=caller.address) if runs_jobs else caller
        )

    def call(self, query: Query[R]) -> R:
        """Run a query. Raises Failed."""
        query = scope.with_own_job(query)
        return cast("R", self._invoke(query, query.args, query.kwargs))

    def now_s(self) -> float:
        """Return the monotonic time."""
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        """Pause."""
        time.sleep(seconds)

    def new_id(self) -> str:
        """Return 24 random hexadecimal digits."""
        return os.urandom(12).hex()

    def require_free(self, lock: Lock) -> None:
        """Raise Failed if a running operation has the lock."""
        if refusal := conflict_refusal(self._access.config(), [lock]):
            raise Failed(refusal.status, refusal.message, refusal.code)

    def _invoke(self, request: Query[Any] | Change, args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> Any:
        caller = self._job_caller if f"{request.object}.{request.method}" in _JOB_REQUESTS else self._caller
        handler = self._handlers[request.object](self._access, caller, self._handlers)
        method = getattr(handler, request.method)
        answer = method(*plain(args), **plain(kwargs))
        if "report" in answer:
            report = Report.from_plain(answer["report"])
            raise Failed(report.status, report.message, report.code)
        return answer["ok"]


class ServiceDriver(HandlerConnection):
    """Runs one operation for as long as this node is the coordinator and holds the record's current version."""

    def __init__(self, access: ClusterAccess, operation: Operation, handlers: Mapping[str, type[Handler]]) -> None:
        author, role = operation.author, find_role(operation.role)
        caller = Caller(who=author.who, role=role, address=author.place, operation=operation.number)
        caller = caller_of_steps(access.config(), caller, operation)
        super().__init__(cast("ClusterAccess", _FencedAccess(access, self)), caller, handlers, runs_jobs=True)
        self._cluster, self._operation = access, operation
        self._next_progress: Progress | None = None
        """The progress to save with the change that a handler is making."""

    def claim(self) -> None:
        """Raise the version, so that no earlier runner's change can take effect any more. Raises Interrupted."""
        self.commit(self._operation.progress)

    def run(self) -> None:
        """Run the claimed operation to its end, or abandon it if this node keeps failing to. Raises Interrupted."""
        problem = self._try_to_run()
        until_s = self.now_s() + RETRY_FOR_S
        node = self._cluster.config().node_name(self._cluster.node_id())
        if problem:
            self._report(f"The coordinator {node} cannot run it. {problem}. Retrying for up to {RETRY_FOR_S:.0f} s...")
        while problem and self.now_s() < until_s:
            self.sleep(RETRY_PAUSE_S)
            self.record()
            problem = self._try_to_run()
        if problem:
            because = f"the coordinator {node} cannot run it. {problem}"
            self.commit(abandoned_progress(self._cluster.config(), self.record(), because))

    def _try_to_run(self) -> str:
        """Return the failure outside the steps that keeps the operation from running, or an empty string."""
        try:
            self._run_steps(load_kind(self._operation.kind, self._handlers))
        except ClusterError as error:
            return str(self.redact(error.message)).rstrip(".")
        except Exception as error:
            log.exception("operation.defect in %s", self._operation.kind)
            return f"See the {type(error).__name__} in its service log"
        return ""

    def _report(self, sentence: str) -> None:
        progress = self.record().progress
        lines = (*progress.lines, sentence)[-LINES_KEPT:]
        self.commit(replace(progress, lines=lines, line_count=progress.line_count + 1))

    def _run_steps(self, kind: Kind | None) -> None:
        def guarded(action: Callable[[], None]) -> None:
            try:
                action()
            except ClusterError as error:
                raise Failed(Win32.INVALID_FUNCTION, error.message, error.code) from error

        if len(self._operation.packed_arguments) > _LARGE_PACKED_BYTES:
            LARGE_WORK.add(self)
        try:
            run_to_end(self, kind, lambda: log.exception("operation.defect in %s", self._operation.kind), guarded)
        finally:
            LARGE_WORK.discard(self)

    def record(self) -> Operation:
        """Return the current record. Raises Interrupted."""
        if not self._operation.ended:
            stored = find_operation(self._cluster.config().operations, self._operation.number)
            if stored is None or stored.version != self._operation.version or not self._cluster.view().coordinates:
                raise Interrupted
            self._operation = stored
        return self._operation

    def commit(self, progress: Progress, change: Change | None = None) -> None:
        """Save the progress and make the change in one log entry. Raises Failed, Cancelled or Interrupted."""
        if change is None:
            refusal = self._execute(progress, ())
            if refusal is not None:
                raise Cancelled if refusal.code == CANCELLED else Interrupted
            return
        self._next_progress = progress
        try:
            self._invoke(change, (self.new_id(), *change.args), {**change.kwargs, "reason": self._operation.reason})
        finally:
            self._next_progress = None

    def redact(self, value: Any) -> Any:
        """Remove the cluster's secrets from a JSON value."""
        return self._cluster.redactor().redact_nested(value)

    def job_only_reads(self, name: str) -> bool:
        """Return whether a job changes nothing."""
        return scope.job_only_reads(self._cluster.packages(), name)

    def wall_ms(self) -> int:
        """Return the wall-clock time."""
        return wall_ms()

    def execute_fenced(self, update: Update, request: RequestId | None, author: Author) -> Report | None:
        """Execute a handler's update only if the record still has this driver's version. Raises Interrupted."""
        updates = update.updates if isinstance(update, Batch) else (update,)
        return self._execute(self._next_progress or self._operation.progress, updates, request, author)

    def _execute(
        self, progress: Progress, updates: tuple[Update, ...], request: RequestId | None = None, author: Author = NOBODY
    ) -> Report | None:
        progress = stamped(self._operation, progress, self.wall_ms())
        save = SaveOperation(number=self._operation.number, version=self._operation.version, progress=progress)
        update = Batch(updates=(save, *updates), whole=True) if updates else save
        refusal = self._cluster.execute(update, request=request, author=author)
        if refusal is None:
            self._operation = self._operation.with_progress(progress, 0)
        elif refusal.code in _UNDECIDED:
            raise Interrupted
        return refusal


class _FencedAccess:
    """Cluster access for the handlers that an operation calls."""

    def __init__(self, access: ClusterAccess, driver: ServiceDriver) -> None:
        self._access, self._driver = access, driver

    def execute(
        self,
        update: Update,
        *,
        request: RequestId | None = None,
        author: Author = NOBODY,
        timeout_ms: int | None = None,
    ) -> Report | None:
        """Execute the update together with a check of the operation's version."""
        del timeout_ms
        return self._driver.execute_fenced(update, request, author)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._access, name)
