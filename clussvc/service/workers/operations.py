"""Runs operations while this node is the coordinator. Without a running operation, there is no thread."""

from __future__ import annotations

import contextlib
import logging
import threading
import time
from typing import Final

from clussvc.admin.access import ClusterAccess
from clussvc.model.config import Config
from clussvc.model.operations import Operation, find_operation, running

POLL_INTERVAL_S: Final = 0.2
"""How often a node checks whether it has become the coordinator, which no log entry announces."""
RETRY_PAUSE_S: Final = 1.0
RETRY_PAUSE_MAX_S: Final = 60.0
"""Each claim costs a log entry, so the pause grows while the runs on this coordinator keep ending at once."""

log = logging.getLogger(__name__)


class OperationWorker:
    """Keeps one thread for each running operation. On other nodes than the coordinator, it only stands by."""

    def __init__(self, access: ClusterAccess) -> None:
        self._access = access
        self._threads: dict[int, threading.Thread] = {}
        self._stopped = threading.Event()

    def update_config(self, config: Config) -> None:
        """Start the missing threads. Only the core thread calls this."""
        self._threads = {number: thread for number, thread in self._threads.items() if thread.is_alive()}
        for operation in running(config.operations):
            number = operation.number
            if number not in self._threads:
                thread = threading.Thread(target=self._attend, args=(number,), name=f"operation-{number}", daemon=True)
                self._threads[number] = thread
                thread.start()

    def stop(self) -> None:
        """Claim no more operations. A step in progress ends with the process, and the next coordinator repeats it."""
        self._stopped.set()

    def _attend(self, number: int) -> None:
        pause_s = RETRY_PAUSE_S
        while not self._stopped.is_set():
            operation = find_operation(self._access.config().operations, number)
            if operation is None or operation.ended:
                return
            if self._access.view().coordinates:
                began_s = time.monotonic()
                self._run(operation)
                if time.monotonic() - began_s > RETRY_PAUSE_MAX_S:
                    pause_s = RETRY_PAUSE_S
                self._stopped.wait(pause_s)
                pause_s = min(2 * pause_s, RETRY_PAUSE_MAX_S)
            else:
                pause_s = RETRY_PAUSE_S
                self._stopped.wait(POLL_INTERVAL_S)

    def _run(self, operation: Operation) -> None:
        try:
            run_operation(self._access, operation)
        except Exception:
            # A dead thread would end the service, and then that of each next coordinator.
            log.exception("operation.defect in %s", operation.kind)


def run_operation(access: ClusterAccess, operation: Operation) -> None:
    """Claim the operation, and run it until it ends or is interrupted."""
    from clussvc.admin.operations.in_service import ServiceDriver
    from clussvc.api.engine.cluster import Interrupted
    from clussvc.service.features import HANDLERS

    driver = ServiceDriver(access, operation, HANDLERS)
    with contextlib.suppress(Interrupted):
        driver.claim()
        driver.run()
