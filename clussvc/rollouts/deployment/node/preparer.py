"""Runs the preparations that this node has missed: when a start requests one, and ahead of time on a standby."""

from __future__ import annotations

import secrets
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

import structlog

from clussvc.groups.preparations import Preparation, all_preparations, with_upcoming
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError, error_text
from clussvc.model.ids import NodeId
from clussvc.model.operations import running
from clussvc.state.constraints.dependencies import instances_or_self
from clussvc.state.instances import possible_nodes

if TYPE_CHECKING:
    from clussvc.resources.types.application.preparation import PreparationRecords
    from clussvc.rollouts.deployment.node.records import CommandRecord

POLL_S: Final = 0.5
RETRY_S: Final = 30.0
RETRY_S_MAX: Final = 900.0
AHEAD_MAX: Final = 2
"""How many preparations may run at once before those that no start waits for are postponed."""
RUNNING_MAX: Final = 16

log = structlog.get_logger()


class _Retry(NamedTuple):
    at_s: float = 0.0
    pause_s: float = RETRY_S


class Preparer:
    """The background thread. It sleeps while no resource has a preparation."""

    def __init__(self, node: NodeId, run: Path, config: Callable[[], Config], prepared: Callable[[], None]) -> None:
        self._node = node
        self._run = run
        self._config = config
        self._prepared = prepared
        self._known: dict[str, Preparation] = {}
        self._running: dict[str, CommandRecord] = {}
        self._retries: dict[str, _Retry] = {}
        self._changed = threading.Event()
        self._stopping = threading.Event()

    def start(self) -> None:
        """Start the thread."""
        self._changed.set()
        threading.Thread(target=self._work, name="preparer", daemon=True).start()

    def stop(self) -> None:
        """Stop soon. Running preparations continue."""
        self._stopping.set()
        self._changed.set()

    def config_changed(self) -> None:
        """Have the configuration read again. Does not block."""
        self._changed.set()

    def _work(self) -> None:
        while not self._stopping.wait(POLL_S):
            if not self._known and not self._running:
                self._changed.wait()
            try:
                self.poll()
            except (OSError, ClusterError) as error:
                message = "The prepare step of a deployment could not be run on this node, and is tried again."
                log.warning("rehearsal.failed", message=message, because=error_text(error))
                self._stopping.wait(RETRY_S)

    def poll(self) -> None:
        """Collect the preparations that have ended, and start those that are due."""
        has_changed = self._changed.is_set()
        self._changed.clear()
        try:
            config = self._config()
        except ClusterError:
            return  # A node that is joining has no configuration yet. Its first one arrives as a change.
        if has_changed:
            self._known = {preparation.key: preparation for preparation in with_upcoming([*all_preparations(config)])}
            self._retries = {key: retry for key, retry in self._retries.items() if key in self._known}
        if not self._known and not self._running:
            return
        from clussvc.resources.types.application.preparation import PreparationRecords

        records = PreparationRecords(self._run)
        for key in [*self._running]:
            self._collect(records, key)
        requested = records.requested()
        for key in {*requested} - {*self._known, *self._running}:
            if not self._changed.is_set():
                records.record_failure(key, "was replaced by a change of the configuration")
        for key, preparation in self._known.items():
            if key in self._running or preparation.resource.id not in config.resources:
                continue
            is_due = key in requested or self._is_due_ahead(config, records, preparation)
            if is_due and len(self._running) < RUNNING_MAX:
                self._start(config, preparation)

    def _is_due_ahead(self, config: Config, records: PreparationRecords, preparation: Preparation) -> bool:
        retry = self._retries.get(preparation.key, _Retry())
        if time.monotonic() < retry.at_s or len(self._running) >= AHEAD_MAX:
            return False
        if not self._is_standby(config, preparation):
            return False
        self._retries[preparation.key] = retry._replace(at_s=time.monotonic() + retry.pause_s)
        return not records.is_done(preparation.key)

    def _is_standby(self, config: Config, preparation: Preparation) -> bool:
        """Return whether the resource could come to this node, and no deployment is preparing it."""
        resource = config.resources[preparation.resource.id]
        group = config.groups[config.groups[resource.group].instance_of or resource.group]
        if not resource.persistent_state or self._node not in possible_nodes(config, group.id):
            return False
        operations = {operation.number for operation in running(config.operations)}
        if not config.nodes[self._node].up or (group.revisions and group.revisions[-1].operation in operations):
            return False
        return all(instance.owned != self._node for instance in instances_or_self(config, group))

    def _start(self, config: Config, preparation: Preparation) -> None:
        from clussvc.rollouts.deployment.handler.command_queries import CommandOrder
        from clussvc.rollouts.deployment.node import launcher

        order = CommandOrder(purpose="prepare", resource=preparation.resource.id, reuse=True)
        job = launcher.job_of(config, preparation.resource, order, self._node)
        if job.missing_disk():
            return  # A request stays until the disk is reported online.
        record = launcher.record_of(self._run, secrets.token_hex(16))
        launcher.start(record, job, 2 * job.timeout_s)
        self._running[preparation.key] = record

    def _collect(self, records: PreparationRecords, key: str) -> None:
        state = self._running[key].state()
        if state.phase == "running":
            if key not in self._known:
                self._running[key].request_stop()
            return
        del self._running[key]
        if state.phase == "succeeded":
            records.withdraw(key)
            self._retries.pop(key, None)
            self._prepared()
            return
        pause_s = self._retries.get(key, _Retry()).pause_s
        self._retries[key] = _Retry(time.monotonic() + pause_s, min(2 * pause_s, RETRY_S_MAX))
        records.record_failure(key, state.reason)
