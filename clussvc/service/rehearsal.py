"""Asks, now and then, whether this node could run what others have, and tells the cluster what speaks against it.

Nothing is moved or started: types are asked by their entry point ``ready``, in a process of its own that is gone
between two rounds. So an administrator hears that a program is missing on the reserve node before the day on which it
is needed.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Final

import structlog

from clussvc.global_update.update import ReportUnready, Update
from clussvc.groups.networks import on_this_node
from clussvc.model.config import Config, Resource
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.monitoring import PropertyValue
from clussvc.model.reports import Report

ROUND_S: Final = 300.0
"""So often everything is asked again, since programs and disks come and go without a word to the cluster."""
PAUSE_S: Final = 5.0
"""Changes of the configuration come in bursts; this long after the first one they are looked at together."""
TOLD_MAX: Final = 200
"""Who is not ready for more resources than these has one cause for it, and need not tell it of all."""
WHY_MAX: Final = 300

Question = tuple[str, Mapping[str, PropertyValue]]

log = structlog.get_logger()


class Rehearsal:
    """Of one node; ``start`` and ``stop`` may be called once each."""

    def __init__(
        self,
        node: NodeId,
        *,
        ready: Callable[[Sequence[Question]], Sequence[Sequence[str]]],
        config: Callable[[], Config],
        execute: Callable[[Update], Report | None],
        pause_s: float = PAUSE_S,
    ) -> None:
        """``ready`` answers, for each type and its private properties, what keeps this node from running it."""
        self._node = node
        self._ready = ready
        self._config = config
        self._execute = execute
        self._pause_s = pause_s
        self._resources: Mapping[ResourceId, Resource] | None = None
        self._asked: object = None
        self._asked_s = 0.0
        self._changed = threading.Event()
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="rehearsal", daemon=True)

    def start(self) -> None:
        """Begin to wait for something to ask."""
        self._thread.start()

    def stop(self) -> None:
        """End soon; nobody waits for a type that is being asked."""
        self._stopping.set()
        self._changed.set()

    def follow(self, config: Config) -> None:
        """There is a configuration. Returns at once."""
        if config.types and config.resources is not self._resources:
            self._resources = config.resources
            self._changed.set()

    def _run(self) -> None:
        while True:
            self._changed.wait(ROUND_S)
            if self._stopping.wait(self._pause_s):
                return
            self._changed.clear()
            try:
                self._round(self._config())
            except ClusterError as error:
                log.warning("rehearsal.failed", because=error.message)

    def _round(self, config: Config) -> None:
        own = config.nodes.get(self._node)
        if own is None or not own.up or not config.types:
            return
        concerned = self._concerned(config)
        questions = [(each.type, on_this_node(config, each, self._node)) for each in concerned]
        asked = own.incarnation, [each.id for each in concerned], questions
        if asked == self._asked and time.monotonic() < self._asked_s + ROUND_S:
            return
        answers = self._ready(questions)
        against = {each.id: "; ".join(said)[:WHY_MAX] for each, said in zip(concerned, answers, strict=True) if said}
        told = dict(list(against.items())[:TOLD_MAX])
        refusal = self._execute(ReportUnready(node=self._node, resources=told)) if told != own.unready else None
        if refusal is None:
            self._asked, self._asked_s = asked, time.monotonic()
        else:
            # During an election, say.
            self._changed.set()

    def _concerned(self, config: Config) -> list[Resource]:
        """What may come here, and is not here, wanted online or not: somebody may be setting it up."""
        found = []
        # A node that has one instance of a parallel group gets no other, whose port it would find taken.
        has = {group.instance_of for group in config.groups_owned_by(self._node)} - {None}
        for resource in config.resources.values():
            group = config.groups[resource.group]
            here = group.owned == self._node or (group.move is not None and group.move.to == self._node)
            possible = resource.possible_owners is None or self._node in resource.possible_owners
            if possible and not here and not group.parallel and group.instance_of not in has:
                found.append(resource)
        return found
