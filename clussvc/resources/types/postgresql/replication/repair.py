"""The proof of a repair: rewound or restored data count only once a server has reached consistency on them."""

from __future__ import annotations

import contextlib
import time
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.sdk.data_changes import report_data_change
from clussvc.resources.types.postgresql.replication.upstream import ReplicaServer
from clussvc.resources.types.postgresql.server.data_sets import REWINDING, UNPROVEN
from clussvc.resources.types.postgresql.server.origin import origin_of
from clussvc.resources.types.postgresql.server.process import ServerProcess
from clussvc.resources.types.postgresql.server.recovery import wait_while_recovering

SLOT_EVERY_S: Final = 2.0


def prove_repair(local: ReplicaServer, process: ServerProcess) -> bool:
    """Wait for the first start of repaired data. Return False if it fails: they are then stopped and unusable."""
    layout, server = local.layout, process.postmaster
    if not layout.names_data(UNPROVEN) or not origin_of(layout).is_own:
        return True
    assert server is not None
    layout.mark_stopped(server.pid)  # An exit must not fail the resource, whose restart would only repeat it.
    if _reaches_consistency(local, process):
        (layout.directory / UNPROVEN).unlink()
        layout.mark_stopped(0)  # From now on an exit is a failure.
        return True
    if server.ended is None:
        process.stop_for_restart()
    layout.write(REWINDING, "", durable=True)
    report_data_change(local.resource, f"the repaired data in {layout.data} do not start, and are replaced")
    return False


def _reaches_consistency(local: ReplicaServer, process: ServerProcess) -> bool:
    server, slot_at_s = process.postmaster, time.monotonic() + SLOT_EVERY_S
    assert server is not None

    def has_outcome() -> bool:
        nonlocal slot_at_s
        if server.ended is not None or local.stopping.is_set():
            return True
        if time.monotonic() >= slot_at_s and local.upstream.is_listening():
            with contextlib.suppress(ClusterError):  # The missing WAL may have to come from a new primary.
                local.upstream.ensure_slot()
            slot_at_s = time.monotonic() + SLOT_EVERY_S
        return local.layout.responds()

    problem = "the repaired data did not become consistent"
    try:
        wait_while_recovering(local.resource, local.layout.data, has_outcome, problem, every_ms=10)
    except ClusterError as error:
        if error.code != "not-in-time":
            raise
        return False
    if local.stopping.is_set():
        raise ClusterError("not-permitted", "the resource is being stopped")
    return server.ended is None
