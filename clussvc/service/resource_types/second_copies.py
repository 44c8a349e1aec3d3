"""Second copies: keeps this node's start guards up to date, and probes it for services that the cluster runs elsewhere.

A copy is reported and never stopped (docs/decisions/groups.md).
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Final

import structlog

from clussvc.groups import probing
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError, error_text
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.resources.probes import Activity, Evidence, ResourceProbe
from clussvc.state.updates import ReportSecondCopies, Update

ROUND_S: Final = 20.0
"""Shorter than the idle time of the inspector process, whose start costs more than the probes."""
PAUSE_S: Final = 1.0
"""Delay between a configuration change and the update of the guards, so that a burst is handled at once."""
PROBES_MAX: Final = 50
"""Maximum number of resources in a round, besides the reported ones, and in a report."""

log = structlog.get_logger()


class CopyDetector:
    """Finds and reports the second copies on one node."""

    def __init__(
        self,
        node: NodeId,
        *,
        config: Callable[[], Config],
        probe: Callable[[Sequence[ResourceProbe]], Mapping[ResourceId, Activity]],
        confirm: Callable[[Resource], bool],
        execute: Callable[[Update], Report | None],
    ) -> None:
        """``confirm`` compares weak evidence with that of the other nodes."""
        self._node = node
        self._config = config
        self._probe = probe
        self._confirm = confirm
        self._execute = execute
        self._next = 0
        self._copies: Mapping[ResourceId, str] = {}
        self._confirmed: dict[ResourceId, bool] = {}

    def run_round(self) -> None:
        """Probe the next resources and the reported ones. Raises ClusterError."""
        before = self._config()
        own = before.nodes.get(self._node)
        if own is None or not own.up:
            return
        known = {**self._copies, **own.second_copies}
        candidates = [resource for resource in before.resources.values() if self._runs_elsewhere(before, resource)]
        first = self._next if self._next < len(candidates) else 0
        self._next = first + PROBES_MAX
        due = [resource for at, resource in enumerate(candidates) if first <= at < self._next or resource.id in known]
        probes = [probe for resource in due if (probe := probing.probe_for(before, resource, self._node))]
        activities = self._probe(probes) if probes else {}
        after = self._config()
        copies: dict[ResourceId, str] = {}
        for resource in due:
            activity = activities.get(resource.id)
            if activity is None:
                self._confirmed.pop(resource.id, None)
            elif resource.id in known and activity.evidence is not Evidence.SKIPPED:
                copies[resource.id] = known[resource.id]  # A probe that fails does not show that it has ended.
            elif len(copies) < PROBES_MAX and _has_stayed(resource, before, after) and self._proves(resource, activity):
                copies[resource.id] = activity.text
                log.error("resource.second-copy", resource=resource.name, because=activity.text)
        self._copies = copies
        report = ReportSecondCopies(node=self._node, resources=copies)
        if copies != own.second_copies:
            self._execute(report)

    def _runs_elsewhere(self, config: Config, resource: Resource) -> bool:
        if not probing.is_restricted_on(config, resource, self._node) or not probing.managed_on(config, resource):
            return False
        groups = (config.groups[resource.group], *config.instances_of(resource.group))
        return not any(self._node in (group.owned, group.move and group.move.to) for group in groups)

    def _proves(self, resource: Resource, activity: Activity) -> bool:
        if activity.evidence not in (Evidence.REPORTED, Evidence.CLAIMED):
            return activity.evidence is Evidence.CERTAIN
        if resource.id not in self._confirmed:
            self._confirmed[resource.id] = self._confirm(resource)
        return self._confirmed[resource.id]


def _has_stayed(resource: Resource, before: Config, after: Config) -> bool:
    """Return whether its group kept its owners during the probe, which may otherwise have found the cluster's copy."""

    def assignments(config: Config) -> list[object]:
        groups = (config.groups[resource.group], *config.instances_of(resource.group))
        return [(group.epoch, group.move) for group in groups]

    return resource.group in after.groups and assignments(before) == assignments(after)


class SecondCopyWatch:
    """The thread that updates the guards and runs the detector. ``start`` and ``stop`` may be called once each."""

    def __init__(self, node: NodeId, guard: Callable[[Sequence[Resource]], None], detect: Callable[[], None]) -> None:
        self._node = node
        self._guard = guard
        self._detect = detect
        self._config: Config | None = None
        self._guarded: object = None
        self._errors: dict[str, str] = {}
        self._changed = threading.Event()
        self._stopping = threading.Event()
        self._guarding = threading.Lock()

    def start(self, config: Config | None) -> None:
        """Start the thread, given the stored configuration."""
        self._config = config
        threading.Thread(target=self._run, name="second-copies", daemon=True).start()

    def stop(self) -> None:
        """Stop soon. Waits for guards that are being written, because the cleanup after an eviction removes them."""
        self._stopping.set()
        self._changed.set()
        self._guarding.acquire(timeout=ROUND_S)

    def update_config(self, config: Config) -> None:
        """Schedule an update of the guards. Does not block."""
        self._config = config
        self._changed.set()

    def _run(self) -> None:
        due_s = time.monotonic() + ROUND_S
        while not self._stopping.wait(PAUSE_S):
            self._changed.clear()
            is_due = time.monotonic() >= due_s
            if is_due:
                self._guarded = None  # Unit files change without the cluster being notified.
            with self._guarding:
                self._attempt("guards.failed", self._update_guards)
            if is_due:
                self._attempt("probes.failed", self._detect)
                due_s = time.monotonic() + ROUND_S
            self._changed.wait(due_s - time.monotonic() - PAUSE_S)

    def _update_guards(self) -> None:
        if (config := self._config) is None:
            return
        resources = [each for each in config.resources.values() if probing.is_restricted_on(config, each, self._node)]
        guarded = [(resource.id, resource.persistent_state, resource.private) for resource in resources]
        if guarded != self._guarded:
            self._guard(resources)
            self._guarded = guarded

    def _attempt(self, event: str, step: Callable[[], None]) -> None:
        try:
            step()
            self._errors.pop(event, None)
        except (ClusterError, OSError) as error:
            if self._errors.get(event) != error_text(error):
                log.warning(event, because=error_text(error))
            self._errors[event] = error_text(error)
