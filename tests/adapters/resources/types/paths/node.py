"""A monitor, and the part of the service that starts, checks, stops and deletes its resources."""

import contextlib
import os
import sys
import time
from dataclasses import replace
from pathlib import Path

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import (
    BringOnline,
    CloseResource,
    MonitorDied,
    OpenResource,
    PropertyChanged,
    ResourceReported,
    SyncSetAnswered,
    SyncSetRequested,
    TakeOffline,
    TerminateResource,
)
from clussvc.model.resources.replicas import WalHistory
from clussvc.model.states import ResourceState, StateChangeReason
from tests.adapters.resources.conftest import SLOWNESS, Driver, marked

ONLINE, FAILED, OFFLINE = ResourceState.ONLINE, ResourceState.FAILED, ResourceState.OFFLINE
MARGIN_S = 60 * SLOWNESS
"""A step hangs if it takes this much longer than two pending timeouts."""
POLL_S = 0.01
FIFO_WAITS = ("wait_for_partner", "fifo_open")
"""The kernel functions in which a thread waits for the other end of a FIFO."""


class Hang(Exception):
    """A step that does not end."""


def waits_for_fifo(pid):
    """Return whether a thread of the process is blocked in opening a FIFO."""
    for thread in Path(f"/proc/{pid}/task").glob("*"):
        with contextlib.suppress(OSError):
            if (thread / "wchan").read_text() in FIFO_WAITS:
                return True
    return False


class Node:
    """A traced monitor. Each method returns when its step is complete, and raises Hang otherwise."""

    def __init__(self, directory: Path, inside: tuple[str, ...]):
        directory.mkdir()
        self._directory = directory
        command = (*inside, sys.executable, str(Path(__file__).with_name("tracing_monitor.py")), str(directory))
        self.driver = Driver(directory / "run/monitor", command=command, hang_ms=MARGIN_S * 1000, wait_s=MARGIN_S)
        self.driver.start()
        self._calls = (directory / "calls").open()
        self._partial_line = ""
        self._opened = {}
        self._states = {}
        self._epoch = 0
        self._sync_set = SyncSetAnswered(resource="", ticket=0, history=WalHistory())

    def paths(self) -> set[Path]:
        """Return the paths that the monitor has used or looked for."""
        return {Path(os.fsdecode(name)) for name in (self._directory / "paths").read_bytes().split(b"\0") if name}

    def set_pending_timeout(self, timeout_ms):
        for resource in list(self._opened.values()):
            self._open(replace(resource, pending_timeout_ms=timeout_ms))

    def start(self, resources) -> str:
        """Start the resources in order, up to the first that fails. Return its reason, or ""."""
        for resource in resources:
            self._open(resource)
        self._epoch += 1
        self._states.clear()
        for resource in resources:
            self._states[resource.resource] = None
            self.driver.send(BringOnline(resource=resource.resource, epoch=self._epoch))
            if not resource.copies:  # A new replica waits for its primary to create the data.
                self._wait(lambda: self.failure() or self._are_all(ONLINE), f"the start of {resource.name}")
            if self.failure():
                break
        return self.failure()

    def failure(self) -> str:
        reports = [report for report in self._states.values() if report and report.state is FAILED]
        return "; ".join(f"{report.resource}: {report.detail}" for report in reports)

    def check(self, is_settled):
        """Wait until each resource has settled and has had its health checks, or one has failed."""
        since_s = time.monotonic()
        calls = []

        def is_checked(name):
            own_calls = [call for call, resource in calls if resource == name]
            return "is_alive" in own_calls and len(own_calls) > 1 and is_settled(self._opened[name])

        def is_complete():
            calls.extend(self._new_calls(since_s))
            return self.failure() or all(map(is_checked, self._states))

        self._wait(is_complete, "a health check")

    def stop(self, *, planned: bool):
        """Stop the resources as for a move, or terminate them as after a failure."""
        for name in reversed(self._states):
            if planned and not self.failure():
                self.driver.send(TakeOffline(resource=name, epoch=self._epoch, reason=StateChangeReason.MOVE))
            else:
                self.driver.send(TerminateResource(resource=name, epoch=self._epoch))
            self._wait(lambda name=name: self._is(name, OFFLINE), f"the stop of {name}")
        self._states.clear()
        self._wait(lambda: marked(self.driver.directory) in ([], [self.driver.host.pid]), "the end of all processes")

    def delete(self):
        since_s = time.monotonic()
        calls = []

        def is_complete():
            calls.extend(self._new_calls(since_s))
            return all(("close", name) in calls for name in self._opened)

        for name in reversed(self._opened):
            self.driver.send(CloseResource(resource=name))
        self._wait(is_complete, "the deletion")
        self._opened.clear()
        self._sync_set = SyncSetAnswered(resource="", ticket=0, history=WalHistory())

    def finish(self):
        self._calls.close()
        self.driver.finish()

    def _open(self, resource):
        self._opened[resource.resource] = resource
        self.driver.send(OpenResource(spec=resource))

    def _is(self, name, state):
        report = self._states[name]
        return report is not None and report.state is state

    def _are_all(self, state):
        return all(self._is(name, state) for name in self._states)

    def _new_calls(self, since_s):
        # The monitor may be in the middle of a write.
        *complete, self._partial_line = (self._partial_line + self._calls.read()).split("\n")
        lines = [line.split() for line in complete]
        return [(call, name) for began_s, call, name in lines if float(began_s) > since_s]

    def _wait(self, is_complete, step):
        pending_s = max((resource.pending_timeout_ms for resource in self._opened.values()), default=0) / 1000
        deadline_s = time.monotonic() + 2 * pending_s + MARGIN_S
        while not is_complete():
            if time.monotonic() > deadline_s:
                raise Hang(f"{step} does not end; the last reports are {list(self._states.values())}")
            try:
                self._handle(self.driver.next(lambda _: True, POLL_S))
            except ClusterError:
                if waits_for_fifo(self.driver.host.pid):
                    raise Hang(f"the monitor is blocked on the FIFO in {step}") from None

    def _handle(self, report):
        if isinstance(report, MonitorDied):
            raise Hang(f"the monitor has died: {report.why}")
        if isinstance(report, ResourceReported) and report.resource in self._states and report.epoch == self._epoch:
            self._states[report.resource] = report
        if isinstance(report, SyncSetRequested):
            self._answer(report)
        if isinstance(report, PropertyChanged) and (resource := self._opened.get(report.resource)):
            self._store(resource, report)

    def _store(self, resource, change):
        """Confirm a changed property. A Scheduled Task waits for that before it runs."""
        if change.value is not None and change.name not in [checkpoint.id for checkpoint in resource.checkpoints]:
            self._open(replace(resource, private={**resource.private, change.name: change.value}))

    def _answer(self, request):
        """Answer for the replicated log, which accepts everything."""
        answer = replace(self._sync_set, resource=request.resource, ticket=request.ticket)
        if request.nodes is None:
            answer = replace(answer, term=answer.term + 1)
        else:
            answer = replace(answer, nodes=request.nodes)
        if request.timeline:
            answer = replace(answer, history=WalHistory(allotted=request.timeline))
        self._sync_set = answer
        self.driver.send(answer)
