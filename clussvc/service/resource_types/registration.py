"""Type registration: reconciles the cluster's resource types with those installed on this node.

When the node becomes a member, a background thread lists the installed types. It registers newer declarations of
built-in types, and reports the cluster's types that are missing here, so that no group is placed on a node that cannot
run it. It runs again whenever the cluster's types or the installed packages change.
"""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Final

import structlog

from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.reports import Report
from clussvc.model.resources.resource_type import TypeDeclaration, TypeFault, adds_traits, for_level
from clussvc.model.states import ResourceState
from clussvc.model.suggestions import command
from clussvc.service.resource_types.packages import Stamp, installation_stamp
from clussvc.state.resources.type_versions import version_conflict
from clussvc.state.updates import RegisterType, ReportMissingTypes, Update

RETRY_INTERVAL_S: Final = 2.0
"""Delay after a proposal has failed, as during an election."""
WATCH_INTERVAL_S: Final = 2.0
"""How often the directories of packages are looked at, if the cluster has the type of a package."""
RECHECK_S: Final = 60.0
"""How often a broken type is imported again. It may have timed out under load, or have been edited in place."""

log = structlog.get_logger()


class TypeRegistrar:
    """The type registration of one node. ``start`` and ``stop`` may be called once each."""

    def __init__(
        self,
        node: NodeId,
        *,
        installed: Callable[[], tuple[tuple[TypeDeclaration, ...], Mapping[str, TypeFault]]],
        config: Callable[[], Config],
        execute: Callable[[Update], Report | None],
    ) -> None:
        """``installed`` returns this node's types, and the faults of those that are broken."""
        self._node = node
        self._installed = installed
        self._config = config
        self._execute = execute
        self._seen: tuple[Mapping[str, object] | None, int, int] = (None, 0, 0)
        self._wake = threading.Event()
        self._stamp: Stamp = ()
        self._recheck_s = math.inf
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
        own = config.nodes.get(self._node)
        incarnation = own.incarnation if own is not None and own.up else 0
        # The mappings of a configuration are never changed in place.
        has_changed = self._seen[0] is not config.types or self._seen[1:] != (incarnation, config.level)
        if incarnation and has_changed:
            self._seen = config.types, incarnation, config.level
            self._wake.set()

    def _run(self) -> None:
        while True:
            self._wait()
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

    def _wait(self) -> None:
        """Wait for a change in the cluster, for a finished run of pip, or until a broken type is due."""
        previous = self._stamp
        while not self._wake.wait(WATCH_INTERVAL_S if self._stamp else None):
            stamp = installation_stamp()
            if stamp == previous and (stamp != self._stamp or time.monotonic() >= self._recheck_s):
                return
            previous = stamp

    def _reconcile(self) -> bool:
        """Propose the necessary updates. Returns False if that must be retried."""
        stamp = installation_stamp()
        installed, broken = self._installed()
        has_packages = any(known.declaration.package for known in self._config().types.values())
        self._stamp = stamp if has_packages or broken else ()
        self._recheck_s = time.monotonic() + RECHECK_S if broken else math.inf
        for name, fault in broken.items():
            log.warning("type.broken", type=name, because=fault.reason)
        level = self._config().level
        installed = tuple(for_level(info, level) for info in installed)
        config = self._config()
        for info in installed:
            known = config.types.get(info.name.casefold())
            is_new = _is_update(known.declaration, info) if known else not info.package
            is_new = is_new and version_conflict(config, info) is None and _is_usable(info, level)
            refusal = self._execute(RegisterType(declaration=info)) if is_new else None
            if refusal is not None and refusal.code != "type-refused":
                return False
        config = self._config()
        if self._node not in config.nodes:
            return True  # It was evicted meanwhile.
        report = _report(config, self._node, installed, broken)
        if report.faults:  # They also depend on the resources, whose changes do not wake this thread.
            self._recheck_s = time.monotonic() + RECHECK_S
        own = config.nodes[self._node]
        return (report.types, report.faults) == (own.lacking, own.type_faults) or self._execute(report) is None


def _is_usable(info: TypeDeclaration, level: int) -> bool:
    """Return False for a type that needs a higher level. Nodes of the previous release would report it as missing."""
    return not any(known.required and known.level > level for known in info.private)


def _is_update(registered: TypeDeclaration, info: TypeDeclaration) -> bool:
    is_newer = registered.version < info.version or adds_traits(registered, info)
    return is_newer and registered.package == info.package


def _report(
    config: Config, node: NodeId, installed: Sequence[TypeDeclaration], broken: Mapping[str, TypeFault]
) -> ReportMissingTypes:
    """Return the types of the cluster that the node cannot run, and the faults of those that are not simply absent."""
    own = {info.name.casefold(): info for info in installed}
    faults = {name: fault for name, fault in broken.items() if name in config.types}
    lacking = []
    for name, known in sorted(config.types.items()):
        info = own.get(name)
        fault = _difference(known.declaration, info) if info else None
        cannot_run = False
        if info is not None and fault is not None:
            conflict = version_conflict(config, info, with_secrets=info.version > known.declaration.version)
            fault = conflict or fault
            cannot_run = version_conflict(config, info, with_secrets=False) is not None
            log.warning("type.differs", type=info.name, because=fault.reason)
            # The nodes of a rolling upgrade differ in their built-in types, and status reports that by itself.
            faults |= {name: fault} if info.package or known.declaration.package else {}
        if info is not None and info.package == known.declaration.package and not cannot_run:
            continue
        if name in config.nodes[node].lacking or not _is_in_use(config, node, name):
            lacking.append(name)
        else:
            # The monitor has loaded the type. Reporting it as lacking would stop the instances of parallel groups.
            faults.setdefault(name, TypeFault(reason="is no longer installed", remedy="install its package again"))
    return ReportMissingTypes(node=node, types=tuple(lacking), faults=faults)


def _difference(registered: TypeDeclaration, info: TypeDeclaration) -> TypeFault | None:
    if info.package != registered.package:
        reason = (
            f"comes from {info.package or 'clussvc'}, but the cluster has that of {registered.package or 'clussvc'}"
        )
        return TypeFault(reason=reason, remedy="install the same package as on the other nodes")
    if info.version < registered.version:
        reason = f"has version {info.version}, but the cluster has version {registered.version}"
        return TypeFault(reason=reason, remedy=f"upgrade the package {info.package or 'clussvc'}")
    if info.version > registered.version:
        reason = f"has version {info.version}, which cannot replace version {registered.version} of the cluster"
        return TypeFault(reason=reason, remedy=f"find out why with {command('type', 'register', info.name)}")
    if info != registered:
        return TypeFault(
            reason=f"differs from the registered declaration, but both have version {info.version}",
            remedy="install the registered one again, or raise the version in the declaration",
        )
    return None


def _is_in_use(config: Config, node: NodeId, name: str) -> bool:
    """Return whether the node runs a resource of the type with this case-folded name."""
    resources = (resource for group in config.groups_owned_by(node) for resource in config.resources_of(group.id))
    return any(resource.type.casefold() == name and resource.state is ResourceState.ONLINE for resource in resources)
