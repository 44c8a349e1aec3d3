"""Type registration: reconciles the cluster's resource types with those installed on this node.

When the node becomes a member, a background thread lists the installed types. It registers newer declarations of
built-in types, and reports the cluster's types that are missing here, so that no group is placed on a node that cannot
run it. It runs again whenever the cluster's types change.

Registration erases the evidence that the cluster comes directly from release 0.2.0, so the fence devices of that
release are migrated first.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping
from typing import Final

import structlog

from clussvc.global_update.fence_fallbacks import keep_fallbacks
from clussvc.global_update.updates import Batch, RegisterType, ReportMissingTypes, Update
from clussvc.model.config import Config, FenceDevice
from clussvc.model.errors import ClusterError
from clussvc.model.ids import FenceDeviceId, NodeId
from clussvc.model.reports import Report
from clussvc.model.resources.resource_type import TypeDeclaration, adds_traits, for_level
from clussvc.model.resources.traits import TRAITS_LEVEL

RETRY_INTERVAL_S: Final = 2.0
"""Delay after a proposal has failed, as during an election."""

log = structlog.get_logger()


class TypeRegistrar:
    """The type registration of one node. ``start`` and ``stop`` may be called once each."""

    def __init__(
        self,
        node: NodeId,
        *,
        installed: Callable[[], tuple[tuple[TypeDeclaration, ...], Mapping[str, str]]],
        config: Callable[[], Config],
        execute: Callable[[Update], Report | None],
    ) -> None:
        """``installed`` returns this node's types, and the errors of those that are broken."""
        self._node = node
        self._installed = installed
        self._config = config
        self._execute = execute
        self._seen: tuple[Mapping[str, object] | None, int, int] = (None, 0, 0)
        self._first_devices: Mapping[FenceDeviceId, FenceDevice] | None = None
        self._wake = threading.Event()
        self._stopping = False
        self._thread = threading.Thread(target=self._run, name="types", daemon=True)

    def start(self) -> None:
        """Start the background thread."""
        self._thread.start()

    def stop(self) -> None:
        """Stop soon, without waiting for a package that is being inspected."""
        self._stopping = True
        self._wake.set()

    def update_config(self, config: Config) -> None:
        """Schedule a run if the types, the level or this node's incarnation have changed. Does not block."""
        if self._first_devices is None:
            self._first_devices = config.fence_devices
        own = config.nodes.get(self._node)
        incarnation = own.incarnation if own is not None and own.up else 0
        # The mappings of a configuration are never changed in place.
        has_changed = self._seen[0] is not config.types or self._seen[1:] != (incarnation, config.level)
        if config.types and incarnation and has_changed:
            self._seen = config.types, incarnation, config.level
            self._wake.set()

    def _run(self) -> None:
        while True:
            self._wake.wait()
            self._wake.clear()
            if self._stopping:
                return
            try:
                done = self._reconcile()
            except ClusterError as error:
                log.warning("types.unknown", because=error.message)
                done = True
            if not done and not self._wake.wait(RETRY_INTERVAL_S):
                self._wake.set()

    def _reconcile(self) -> bool:
        """Propose the necessary updates. Returns False if that must be retried."""
        installed, broken = self._installed()
        for name, reason in broken.items():
            log.warning("type.broken", type=name, because=reason)
        level = self._config().level
        installed = tuple(for_level(info, level) for info in installed)
        if not broken and not self._migrate_fence_devices(installed):
            return False
        config = self._config()
        updates: list[Update] = []
        for each in installed:
            known = config.types.get(each.name.casefold())
            newer = known is not None and known.declaration.version < each.version
            newer = newer or (known is not None and adds_traits(known.declaration, each))
            if newer and level < TRAITS_LEVEL and each.api_version:
                log.warning("type.differs", type=each.name, because=f"it needs functional level {TRAITS_LEVEL}")
            elif newer or (known is None and not each.package):
                updates.append(RegisterType(declaration=each))
            elif known is not None and known.declaration != each and known.declaration.version == each.version:
                log.warning(
                    "type.differs",
                    type=each.name,
                    because="the cluster has a different declaration with the same version",
                )
        has = {each.name.casefold() for each in installed}
        missing = tuple(sorted(config.types.keys() - has))
        if missing != config.nodes[self._node].lacking:
            updates.append(ReportMissingTypes(node=self._node, types=missing))
        refusals = [self._execute(update) for update in updates]
        return all(refusal is None or refusal.code == "type-refused" for refusal in refusals)

    def _migrate_fence_devices(self, installed: tuple[TypeDeclaration, ...]) -> bool:
        """Keep the fallback devices of release 0.2.0 as fallbacks. Returns False if that must be retried."""
        if keep_fallbacks(self._config(), installed) is None:
            return True
        # An empty entry brings this node's configuration up to date.
        if self._execute(Batch(updates=())) is not None:
            return False
        config = self._config()
        update = keep_fallbacks(config, installed)
        # Devices that changed since this service started may have been configured through it, with the new meaning.
        if update is None or config.fence_devices != self._first_devices:
            return True
        refusal = self._execute(update)
        if refusal is None:
            log.warning("fence.renumbered", because="devices with the same Order were fallbacks in release 0.2.0")
        return refusal is None or refusal.code not in ("no-quorum", "outcome-unknown")
