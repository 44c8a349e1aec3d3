"""Starts the restore tests that are due while this node is the coordinator, and removes its leftover scratch data."""

from __future__ import annotations

import logging
import os
import threading
import time
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Final

from clussvc.admin.access import ClusterAccess
from clussvc.diagnostics.rules.databases.replication import PRIMARY, Replication, replications
from clussvc.model.config import Config
from clussvc.model.ids import ResourceId
from clussvc.model.index import index_of
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.operations import Lock, find_holder, running
from clussvc.model.resources.data.restore_tests import RECORD, Record, schedule_of

POLL_INTERVAL_S: Final = 5.0
RETRY_S: Final = 3_600
"""The time after which a test is repeated that was skipped for a passing reason."""
REMOVAL_RETRY_S: Final = 60.0
AUTHOR: Final = "the restore test schedule"

log = logging.getLogger(__name__)


def is_due(values: Mapping[str, PropertyValue], now_s: float, *, seen_s: float, tried_s: float = 0) -> bool:
    """Return whether a test is due. A missed one is made up once.

    The first test counts from ``seen_s``, when this node first saw the schedule. ``tried_s`` is its last start.
    """
    from clussvc.plugin.replication.restore_test import cron_schedule

    schedule = cron_schedule(values)
    if schedule is None:
        return False
    record = Record.of(values)
    recorded_s = record.started_s if 0 < record.started_s <= now_s + RETRY_S else seen_s  # A clock may have been wrong.
    last_s = max(recorded_s, tried_s)
    if record.skipped and record.skipped.retries and now_s >= last_s + RETRY_S:
        return True
    return schedule.after(datetime.fromtimestamp(last_s, UTC)).timestamp() <= now_s


class RestoreTestScheduler:
    """Polls the replicated services, and applications with backups. Until there is one, it has no thread."""

    def __init__(self, access: ClusterAccess) -> None:
        self._access = access
        self._stopped = threading.Event()
        self._thread: threading.Thread | None = None
        self._types: frozenset[str] = frozenset()
        self._declarations: object = None
        self._seen_s: dict[ResourceId, float] = {}
        self._tried_s: dict[ResourceId, float] = {}
        self._removed: dict[ResourceId, int] = {}
        """The start of the unfinished test whose data this node has removed."""
        self._removal_retry_s = 0.0

    def update_config(self, config: Config) -> None:
        """Start the thread when it is needed. Only the core thread calls this."""
        if self._thread is not None:
            return
        if config.types is not self._declarations:
            self._declarations = config.types
            known = config.types.values()
            self._types = frozenset(kind.name for kind in known if kind.declaration.property_named(RECORD))
        if any(name in index_of(config.resources).types for name in self._types):
            self._thread = threading.Thread(target=self._watch, name="restore-tests", daemon=True)
            self._thread.start()

    def stop(self) -> None:
        """Start no more tests."""
        self._stopped.set()

    def _watch(self) -> None:
        while not self._stopped.wait(POLL_INTERVAL_S):
            self.poll(time.time())

    def poll(self, now_s: float) -> None:
        """Do what is due."""
        services = replications(self._access.config())
        scheduled = [service.replica.id for service in services if schedule_of(service.properties)]
        self._seen_s = {key: min(self._seen_s.get(key, now_s), now_s) for key in scheduled}
        self._tried_s = {key: min(self._tried_s.get(key, 0), now_s) for key in scheduled}
        for service in sorted(services, key=lambda service: Record.of(service.properties).started_s):
            try:
                self._remove_leftovers(service, now_s)
                if service.replica.id in scheduled and self._access.view().coordinates:
                    self._start_if_due(service, now_s)
            except Exception:
                log.exception("operation.defect in the restore test schedule")  # A dead thread would end the service.
        self._poll_applications(now_s)

    def _poll_applications(self, now_s: float) -> None:
        from clussvc.plugin.app_backup.scheduler import start_due_work

        try:
            if self._access.view().coordinates:
                start_due_work(self._access, now_s)
        except Exception:
            log.exception("operation.defect in the schedule of application backups")

    def _running_tests(self) -> list[str]:
        operations = running(self._access.config().operations)
        return [operation.description for operation in operations if operation.kind == "Replica.test_restore"]

    def _start_if_due(self, service: Replication, now_s: float) -> None:
        from clussvc.admin.roles import Caller, Role
        from clussvc.plugin.replica_admin import requests

        config = self._access.config()
        key = service.replica.id
        group = config.groups[service.primary.group].name
        # The databases take turns, because their tests would compete for the same disks.
        if self._running_tests() or find_holder(config.operations, [Lock("group", group)]):
            return
        if not any(replica.role == PRIMARY for replica in service.replicas):
            return
        if not is_due(service.properties, now_s, seen_s=self._seen_s[key], tried_s=self._tried_s[key]):
            return
        start = requests.test_restore(group)
        handlers = self._access.handlers()
        handler = handlers[start.object](self._access, Caller(who=AUTHOR, role=Role.ADMINISTRATOR), handlers)
        answer = getattr(handler, start.method)(os.urandom(12).hex(), *start.args)
        if "report" not in answer:
            self._tried_s[key] = now_s

    def _remove_leftovers(self, service: Replication, now_s: float) -> None:
        config = self._access.config()
        node = config.node_name(self._access.node_id())
        started_s = Record.of(service.properties).unfinished.get(node)
        if started_s is None or started_s == self._removed.get(service.replica.id) or now_s < self._removal_retry_s:
            return
        from clussvc.admin.operations.in_service import HandlerConnection
        from clussvc.admin.roles import Caller, Role
        from clussvc.api.engine.cluster import Cluster, Failed
        from clussvc.api.engine.jobs import run_job
        from clussvc.plugin.replica_admin.restore_tests.operations import description_of

        if description_of(config.groups[service.primary.group].name) in self._running_tests():
            return
        caller = Caller(who=AUTHOR, role=Role.ADMINISTRATOR)
        cluster = Cluster(HandlerConnection(self._access, caller, self._access.handlers()))
        try:
            run_job(cluster, service.replica.name, "replica:remove_scratch", node=node)
        except Failed:
            self._removal_retry_s = now_s + REMOVAL_RETRY_S
        else:
            self._removed[service.replica.id] = started_s
