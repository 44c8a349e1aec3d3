"""PgBouncer Control resource type: pauses PgBouncer during a planned move of a database, and resumes it afterwards.

The resource depends on the database, so it stops before it and starts after it. It does not run PgBouncer, which must
stay where it is to keep its clients' connections. It never fails because of a pooler: that would move the database.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Mapping, Sequence
from typing import ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.traits import Capability
from clussvc.model.states import StateChangeReason
from clussvc.plugin.types.base import Resource, ResourceType, text_property
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.postgresql.pgbouncer.console import DEFAULT_PORT, TIMEOUT_S, Pool, split_address
from clussvc.resources.types.postgresql.pgbouncer.pool_thread import PoolThread
from clussvc.resources.types.postgresql.server.connection import driver_problems
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.state.resources.value_rules import check_absolute

POOLS_MAX: Final = 128
PLANNED: Final = (StateChangeReason.MOVE, StateChangeReason.SHUTDOWN)


class PgBouncerControl(ResourceType):
    """The control of the connection poolers of one database."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="PgBouncer Control",
        description="Pauses PgBouncer while the PostgreSQL Primary on which it depends is moved, so that clients see "
        "no error.",
        private=(
            PropertyInfo(
                name="Poolers",
                kind="M",
                required=True,
                doc=f"Each PgBouncer as HOST or HOST:PORT. The default port is {DEFAULT_PORT}.",
            ),
            PropertyInfo(
                name="Databases", kind="M", required=True, doc="The databases to pause, as named in pgbouncer.ini."
            ),
            PropertyInfo(name="Account", kind="S", required=True, doc="One of PgBouncer's admin_users."),
            PropertyInfo(name="Password", kind="S", secret=True, doc="The password of that user."),
            PropertyInfo(
                name="CaFile", kind="S", doc="If set, TLS is required, and verified with the authorities in this file."
            ),
            PropertyInfo(
                name="DrainTimeout",
                kind="D",
                default=5_000,
                minimum=100,
                maximum=600_000,
                doc="Milliseconds for which a move waits for open transactions.",
                unit="ms",
            ),
            PropertyInfo(
                name="PauseTimeout",
                kind="D",
                default=60_000,
                minimum=1_000,
                maximum=3_600_000,
                doc="Milliseconds after which a pause is ended, even if there is no primary.",
                unit="ms",
            ),
        ),
        looks_alive_interval_ms=1_000,
        capabilities=(Capability.NEEDS_REPLICAS,),
        reloadable=True,
    )
    processes_only: ClassVar[bool] = True

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._threads: list[PoolThread] = []

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check the addresses and the names of the databases."""
        poolers, databases = _items(values.get("Poolers")), _items(values.get("Databases"))
        problems = [*check_absolute(values, "CaFile")]
        problems += [
            f"Poolers has the invalid address {each!r}; write HOST, HOST:PORT or [IPV6]:PORT"
            for each in poolers
            if split_address(each) is None
        ]
        problems += [
            f"Databases has {each!r}, which cannot be paused; name an entry of [databases] in pgbouncer.ini"
            for each in databases
            if each in ("", "*", "pgbouncer") or not each.isprintable()
        ]
        if len(poolers) * len(databases) > POOLS_MAX:
            problems.append(f"Poolers and Databases make more than {POOLS_MAX} combinations; use several resources")
        return problems

    def open(self) -> None:
        """Load the client library before a move needs it."""
        driver_problems()

    def online(self) -> None:
        """Resume the pools. Those that do not answer are retried in the background."""
        self._start(reconnect=self.resource.reason is StateChangeReason.FAILOVER)

    def reload(self, changed: Sequence[str]) -> bool:
        """Connect again with the new properties."""
        self._start(reconnect=False)
        return True

    def prepare_offline(self) -> None:
        """Run a checkpoint before the pause, so that the primary has little to write while clients wait."""
        if self.resource.reason in PLANNED:
            for replica in self.resource.providers("PostgreSQL Copy"):
                layout, limit_s = ReplicaLayout.of(replica.properties), self.resource.pending_timeout_ms / 2_000
                with contextlib.suppress(ClusterError), layout.connect() as session:
                    session.query("checkpoint", limit_s=limit_s)

    def offline(self) -> None:
        """For a planned move, pause the pools and wait for their transactions."""
        if self.resource.reason in PLANNED:
            limit_ms = min(int(str(self.resource.properties["DrainTimeout"])), self.resource.pending_timeout_ms // 3)
            until_s = time.monotonic() + limit_ms / 1000
            reachable = [each for each in self._threads if not each.problem]
            for each in reachable:
                each.pause(until_s)
            for each in reachable:
                each.pause_ended.wait(max(until_s - time.monotonic(), 0))
            for each in (each for each in self._threads if not each.drained):
                cause = each.problem or f"transactions or sessions were still open after {limit_ms / 1000:g} s"
                self.resource.report_event(f"{each.pool} was not drained, so some clients may get errors: {cause}")
        self.terminate()

    def terminate(self) -> None:
        """Stop watching the pools."""
        for each in self._threads:
            each.stop()

    def looks_alive(self) -> bool:
        """Warn if a move would not be hidden from clients."""
        problems = [f"{each.pool} cannot be controlled: {each.problem}" for each in self._threads if each.problem]
        if problems:
            more = f" ({len(problems)} pools in all)" if problems[1:] else ""
            remedy = "Check the pooler, and Poolers, Databases, Account and Password"
            self.resource.raise_warning("poolers", f"{problems[0]}{more}. {remedy}")
        else:
            self.resource.clear_warning("poolers")
        if any(self.resource.providers(each) for each in ("PostgreSQL Leader", "PostgreSQL")):
            self.resource.clear_warning("dependency")
        else:
            problem = "it does not depend on a database, so it would pause PgBouncer too late"
            self.resource.raise_warning("dependency", f"{problem}. Make it depend on the PostgreSQL Primary")
        return True

    def is_alive(self) -> bool:
        """Do the same as ``looks_alive``."""
        return self.looks_alive()

    def _start(self, *, reconnect: bool) -> None:
        self.terminate()
        resource, until_s = self.resource, time.monotonic() + TIMEOUT_S
        pools = [
            Pool(
                address=address,
                database=database,
                user=text_property(resource, "Account"),
                password=str(resource.properties.get("Password") or ""),
                ca_file=text_property(resource, "CaFile"),
            )
            for address in _items(resource.properties["Poolers"])
            for database in _items(resource.properties["Databases"])
        ]
        self._threads = [PoolThread(resource, pool, reconnect=reconnect) for pool in pools]
        for each in self._threads:
            each.started.wait(max(until_s - time.monotonic(), 0))


def _items(value: PropertyValue | None) -> list[str]:
    return list(dict.fromkeys(value)) if isinstance(value, tuple) else []
