"""The thread that takes an address through a cloud API and keeps it on this node, by the rules in
:mod:`clussvc.resources.types.network.cloud.rules`.
"""

from __future__ import annotations

import contextlib
import threading
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.types.base import Resource, update_warning
from clussvc.resources.types.network.cloud import rules
from clussvc.resources.types.network.cloud.api_process import ApiProcess
from clussvc.resources.types.network.cloud.settings import CloudSettings
from clussvc.system.syscalls import monotonic_ms

WARNING_KEY: Final = "cloud-provider"
START_POLL_MS: Final = 10


class AddressKeeper:
    """Keeps one address during one run of its resource. Only ``take`` blocks."""

    def __init__(self, resource: Resource, settings: CloudSettings) -> None:
        self._resource, self._settings = resource, settings
        self._changed = threading.Condition()
        self._watch = rules.Watch(due_ms=0)
        self._starting, self._stopped = True, False
        self._failure = ""

    def take(self) -> None:
        """Direct the address to this node. Raises ClusterError if that is refused, but not if the API is down."""
        deadline_ms = monotonic_ms() + rules.START_WAIT_MS

        def decided() -> bool:
            return bool(self._failure) or self._watch.since_ms is not None or monotonic_ms() >= deadline_ms

        threading.Thread(target=self._run, name="cloud-address", daemon=True).start()
        try:
            self._resource.wait_until(decided, limit_ms=2 * rules.START_WAIT_MS, every_ms=START_POLL_MS)
        except BaseException:
            self.stop()
            raise
        with self._changed:
            self._starting = False
            if self._failure:
                raise ClusterError("address-not-moved", f"{self._settings.address} cannot be moved: {self._failure}")
            if self._watch.since_ms is None:
                text = "the address may not reach this node: the cloud API has not answered yet; check the route to it"
                self._resource.raise_warning(WARNING_KEY, text)

    def check_soon(self) -> None:
        """Restart the series of checks."""
        with self._changed:
            self._watch = rules.check_soon(self._watch, monotonic_ms())
            self._changed.notify()

    def stop(self) -> None:
        """Make no further call. The address keeps pointing to this node until the next owner takes it."""
        with self._changed:
            self._stopped = True
            self._changed.notify()

    def _may_call(self) -> bool:
        return not self._stopped and not self._resource.suspended and self._resource.may_serve

    def _run(self) -> None:
        with contextlib.closing(ApiProcess(self._resource, self._settings)) as provider:
            while self._wait_until_due():
                result = rules.attempt(provider, self._may_call)
                with self._changed:
                    if not self._stopped:
                        self._report(result)

    def _wait_until_due(self) -> bool:
        with self._changed:
            while not self._stopped and (left_ms := self._watch.due_ms - monotonic_ms()) > 0:
                self._changed.wait(left_ms / 1000)
            return not self._stopped

    def _report(self, result: rules.Attempt) -> None:
        self._watch, verdict = rules.judge(self._watch, result, monotonic_ms(), starting=self._starting)
        if result.found and result.fault is None:
            self._resource.log_information(f"{self._settings.address} was directed to this node: {result.found}")
        if verdict.event:
            self._resource.report_event(verdict.event)
        if verdict.warning is not None:
            update_warning(self._resource, WARNING_KEY, verdict.warning)
        if verdict.failure:
            self._failure, self._stopped = verdict.failure, True
            if not self._starting:
                self._resource.failed(verdict.failure)
