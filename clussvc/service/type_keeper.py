"""Keeps the cluster's resource types and those of this node together, in a thread of its own.

A node that becomes a member looks at what is installed on it. It brings newer declarations of types that come with the
product, and tells which types of the cluster it lacks, so that no group goes there that it could not run. It looks
again whenever the cluster has learned of other types.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping
from typing import Final

import structlog

from clussvc.global_update.update import RegisterType, ReportLacking, Update
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.reports import Report
from clussvc.model.resource_type import TypeDeclaration

AGAIN_S: Final = 2.0
"""Pause after something that could not be said, such as during an election."""

log = structlog.get_logger()


class TypeKeeper:
    """Of one node; ``start`` and ``stop`` may be called once each."""

    def __init__(
        self,
        node: NodeId,
        *,
        installed: Callable[[], tuple[tuple[TypeDeclaration, ...], Mapping[str, str]]],
        config: Callable[[], Config],
        execute: Callable[[Update], Report | None],
    ) -> None:
        """``installed`` says what types this node has, and which of them are broken."""
        self._node = node
        self._installed = installed
        self._config = config
        self._execute = execute
        self._seen: tuple[Mapping[str, object] | None, int] = (None, 0)
        self._wake = threading.Event()
        self._stopping = False
        self._thread = threading.Thread(target=self._run, name="types", daemon=True)

    def start(self) -> None:
        """Begin to wait for something to do."""
        self._thread.start()

    def stop(self) -> None:
        """End soon; nobody waits for a package that is being looked at."""
        self._stopping = True
        self._wake.set()

    def follow(self, config: Config) -> None:
        """There is a configuration. Returns at once."""
        own = config.nodes.get(self._node)
        incarnation = own.incarnation if own is not None and own.up else 0
        # Mappings of a configuration never change in place.
        if config.types and incarnation and (self._seen[0] is not config.types or self._seen[1] != incarnation):
            self._seen = config.types, incarnation
            self._wake.set()

    def _run(self) -> None:
        while True:
            self._wake.wait()
            self._wake.clear()
            if self._stopping:
                return
            try:
                done = self._look()
            except ClusterError as error:
                log.warning("types.unknown", because=error.message)
                done = True
            if not done and not self._wake.wait(AGAIN_S):
                self._wake.set()

    def _look(self) -> bool:
        """Say what is to be said; False: it could not be."""
        installed, troubles = self._installed()
        for name, why in troubles.items():
            log.warning("type.broken", type=name, because=why)
        config = self._config()
        updates: list[Update] = []
        for each in installed:
            known = config.types.get(each.name.casefold())
            newer = known is not None and known.declaration.version < each.version
            if newer or (known is None and not each.package):
                updates.append(RegisterType(declaration=each))
            elif known is not None and known.declaration != each and known.declaration.version == each.version:
                log.warning("type.differs", type=each.name, because="the cluster knows another declaration of it")
        has = {each.name.casefold() for each in installed}
        lacking = tuple(sorted(config.types.keys() - has))
        if lacking != config.nodes[self._node].lacking:
            updates.append(ReportLacking(node=self._node, types=lacking))
        refusals = [self._execute(update) for update in updates]
        return all(refusal is None or refusal.code == "type-refused" for refusal in refusals)
