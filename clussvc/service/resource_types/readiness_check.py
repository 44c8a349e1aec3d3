"""Readiness check: periodically tests whether this node could run the other nodes' resources, and reports problems.

Nothing is moved or started. The ``ready`` entry point of each type is called in a separate process that exits between
rounds. Administrators thus learn that a program is missing on a standby node before a failover needs it.
Each round also reports what the node lacks for optional duties, such as backups.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Mapping, Sequence
from itertools import accumulate
from typing import Final

import structlog

from clussvc.groups.providers import host_mounts, readiness_values
from clussvc.migrations.sentences.translation import as_of_level_4
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.readiness import all_of
from clussvc.model.facts.resources.sizes import fitted, stored_bytes
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.levels import FACTS_LEVEL
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.resources.duties import Duty, cluster_duties
from clussvc.model.states import ResourceState
from clussvc.service.resource_types.duties import find_unmet
from clussvc.state.format_versions import allowed_at_level
from clussvc.state.resources.alternatives import idle_if_owned
from clussvc.state.updates import ReportUnmetDuties, ReportUnready, Update
from clussvc.system.storage.mounts import mount_problems

ROUND_S: Final = 300.0
"""Interval between full checks. Programs and disks appear and disappear without the cluster being notified."""
UNREADY_ROUND_S: Final = 30.0
"""The interval while something is missing, so that status soon shows that it was fixed."""
DUTIES_ROUND_S: Final = 60.0
"""The interval for optional duties, whose check starts no process."""
PAUSE_S: Final = 5.0
"""Delay between a configuration change and its check. Changes come in bursts, which are then checked together."""
PAUSES_MAX: Final = 12
"""How many such delays a move or recovery can cause. A check of thousands of resources would take its processor."""
REPORTED_MAX: Final = 200
"""Maximum number of unready resources in a report. A larger number is likely to have a single cause."""
REPORTED_BYTES_MAX: Final = 384 << 10
REASON_LENGTH_MAX: Final = 300

ReadinessQuery = tuple[str, Mapping[str, PropertyValue]]

log = structlog.get_logger()


def _is_in_motion(config: Config) -> bool:
    if any(group.move is not None for group in config.groups.values()):
        return True
    return any(resource.state is ResourceState.ONLINE_PENDING for resource in config.resources.values())


def _link_faults(node: Node) -> tuple[str, ...]:
    return tuple(each.trouble for each in node.interfaces)


def _shortened(reason: str, limit: int) -> str:
    """Cut a long reason after its last complete sentence, or else between two words."""
    if len(reason) <= limit:
        return reason
    kept = reason[: limit - len(" [...]")]
    return kept.rpartition(". ")[0] or f"{kept.rpartition(' ')[0] or kept} [...]"


def _bounded(unready: Mapping[ResourceId, str]) -> dict[ResourceId, str]:
    """Return the first reasons, as many as fit into one log entry."""
    items = list(unready.items())[:REPORTED_MAX]
    totals = accumulate(stored_bytes(reason) for _, reason in items)
    return {key: reason for (key, reason), total in zip(items, totals, strict=True) if total <= REPORTED_BYTES_MAX}


class ReadinessChecker:
    """The readiness check of one node. ``start`` and ``stop`` may be called once each."""

    def __init__(
        self,
        node: NodeId,
        *,
        ready: Callable[[Sequence[ReadinessQuery]], Sequence[Sequence[str]]],
        config: Callable[[], Config],
        execute: Callable[[Update], Report | None],
        pause_s: float = PAUSE_S,
    ) -> None:
        """``ready`` returns, for each type and its private properties, why this node cannot run the resource."""
        self._node = node
        self._ready = ready
        self._config = config
        self._execute = execute
        self._pause_s = pause_s
        self._resources: Mapping[ResourceId, Resource] | None = None
        self._cluster_duties: list[Duty] = []
        self._checked: object = None
        self._checked_s = 0.0
        self._round_s = ROUND_S
        self._link_faults: tuple[str, ...] = ()
        self._changed = threading.Event()
        self._outdated = threading.Event()
        self._wake = threading.Event()
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="rehearsal", daemon=True)

    def start(self) -> None:
        """Start the background thread."""
        self._thread.start()

    def stop(self) -> None:
        """Stop soon, without waiting for a check in progress."""
        self._stopping.set()
        self._wake.set()
        self._changed.set()

    def update_config(self, config: Config) -> None:
        """Schedule a check if the resources have changed, or a link of a node that is not ready. Does not block."""
        own = config.nodes.get(self._node)
        if own is not None and own.unready and _link_faults(own) != self._link_faults:
            self.check_now()
        duties = cluster_duties(config)
        if config.types and (config.resources is not self._resources or duties != self._cluster_duties):
            self._resources, self._cluster_duties = config.resources, duties
            self._changed.set()

    def check_now(self) -> None:
        """Check without the usual delay, because the stored report seems to be out of date. Does not block."""
        self._outdated.set()
        self._changed.set()
        self._wake.set()

    def _run(self) -> None:
        while True:
            self._changed.wait(min(self._round_s, DUTIES_ROUND_S))
            try:
                if not self._pause():
                    return
                self._round(self._config())
            except ClusterError as error:
                message = "This node could not check whether it can run its resources, and tries again."
                log.warning("rehearsal.failed", message=message, because=error.message)

    def _pause(self) -> bool:
        """Wait before a check, and longer while groups keep moving or starting. Return False if the service stops."""
        for _ in range(PAUSES_MAX):
            self._changed.clear()
            if not self._stopping.is_set() and not self._outdated.is_set():
                self._wake.wait(self._pause_s)
            self._wake.clear()
            if self._stopping.is_set():
                return False
            if self._outdated.is_set():
                break
            if not self._changed.is_set() or not _is_in_motion(self._config()):
                break
        self._changed.clear()
        if self._outdated.is_set():
            self._outdated.clear()
            self._checked = None
        return not self._stopping.is_set()

    def _round(self, config: Config) -> None:
        own = config.nodes.get(self._node)
        self._link_faults = () if own is None else _link_faults(own)
        if own is None or not own.up or not config.types:
            return
        self._report_duties(config, own)
        unresolved = self._unresolved(config)
        # A resource that is starting or stopping here cannot be checked, because it may hold its own port.
        idle = (ResourceState.OFFLINE, ResourceState.FAILED)
        kept = {each.id: own.unready[each.id] for each in unresolved if each.state not in idle}
        concerned = [*(each for each in unresolved if each.state in idle), *self._candidates(config)]
        questions = [(each.type, readiness_values(config, each, self._node)) for each in concerned]
        unmounted = [mount_problems(host_mounts(config, resource)) for resource in concerned]
        checked = (
            own.incarnation,
            [(each.id, each.depends_on, each.alternatives) for each in concerned],
            questions,
            unmounted,
            kept,
        )
        if checked == self._checked and time.monotonic() < self._checked_s + self._round_s:
            return
        answers = [[*mounts, *others] for mounts, others in zip(unmounted, self._ready(questions), strict=True)]
        if self._has_moved(config, [each for each, problems in zip(concerned, answers, strict=True) if problems]):
            self._changed.set()
            return
        unused = idle_if_owned(config, self._node, dict(zip((each.id for each in concerned), answers, strict=True)))
        unready = kept | {
            each.id: fitted(all_of(problems), REASON_LENGTH_MAX, _shortened)
            for each, problems in zip(concerned, answers, strict=True)
            if problems and each.id not in unused
        }
        reported = _bounded(unready)
        update = ReportUnready(node=self._node, resources=reported)
        stored = as_of_level_4(update) if config.level < FACTS_LEVEL else update
        refusal = self._execute(update) if stored.resources != own.unready else None
        if refusal is None:
            self._checked, self._checked_s = checked, time.monotonic()
            self._round_s = UNREADY_ROUND_S if 0 < len(reported) < REPORTED_MAX else ROUND_S
        else:
            # Retry later; an election may be in progress.
            self._changed.set()

    def _report_duties(self, config: Config, own: Node) -> None:
        update = ReportUnmetDuties(node=self._node, unmet=find_unmet(config, self._node))
        if update.unmet == own.unmet_duties or not allowed_at_level(config, update):
            return
        if self._execute(update) is not None:
            self._changed.set()

    def _has_moved(self, before: Config, resources: Sequence[Resource]) -> bool:
        """Return whether the group of one of the resources has been assigned since ``before``.

        It may have started on this node during the check, which then found the resource's own port in use.
        """
        groups = self._config().groups
        return any(
            each.group in groups and groups[each.group].epoch != before.groups[each.group].epoch for each in resources
        )

    def _unresolved(self, config: Config) -> list[Resource]:
        """Return the resources that have come to this node although it was not ready, and are not online here.

        Leaving them out of the report would announce that the node has become ready.
        """
        found = []
        for key in config.nodes[self._node].unready:
            if (resource := config.resources.get(key)) is None:
                continue
            group = config.groups[resource.group]
            arriving = group.move is not None and group.move.to == self._node
            if arriving or (group.owned == self._node and resource.state is not ResourceState.ONLINE):
                found.append(resource)
        return found

    def _candidates(self, config: Config) -> list[Resource]:
        """Return the resources that could move to this node. Offline ones count too, since they may be in the middle of
        being set up.
        """
        found = []
        # Skip parallel groups of which this node already has an instance. It gets no second one, and the check would
        # find the port in use.
        has = {group.instance_of for group in config.groups_owned_by(self._node)} - {None}
        for resource in config.resources.values():
            group = config.groups[resource.group]
            here = group.owned == self._node or (group.move is not None and group.move.to == self._node)
            possible = resource.possible_owners is None or self._node in resource.possible_owners
            if possible and not here and not group.parallel and group.instance_of not in has:
                found.append(resource)
        return found
