"""The lease of a cluster with the profile ``auto``, and a shortcut to the one that it has on a quiet network."""

from __future__ import annotations

import time
from typing import Final

from clussvc.model.settings import AUTO_START_MS, auto_timing
from clussvc.state.nodes.lease_policy import STEPS_MS
from tests.lab.cluster import Cluster

QUIET_PERIOD_S: Final = 2
STEADY_S: Final = 4 * QUIET_PERIOD_S
"""A lease that stays this long is the shortest that the configuration or the machine allows."""
TIMEOUT_S: Final = 30.0


def lease_ms(cluster: Cluster) -> int:
    """Return the current lease."""
    status = cluster.query("/status", on=cluster.lab[1])
    assert status is not None, "NODE1 does not answer"
    return status["lease_ms"]


def shorten_quiet_period(cluster: Cluster) -> None:
    """Let the cluster forget delays within seconds instead of five minutes."""
    cluster.command("/prop", f"TimingQuietPeriod={QUIET_PERIOD_S}")


def await_quiet_lease(cluster: Cluster, earlier_ms: int = AUTO_START_MS, shortest_ms: int = STEPS_MS[0]) -> None:
    """Wait for the state that five quiet minutes would produce. A busy machine may never reach it, which is no error.

    ``earlier_ms`` is a lease that the cluster may have had just before the call. ``shortest_ms`` is the shortest
    that its configuration allows.
    """
    shorten_quiet_period(cluster)
    started_s = changed_s = time.monotonic()
    leases_ms = [lease_ms(cluster)]
    while leases_ms[-1] > shortest_ms and time.monotonic() < started_s + TIMEOUT_S:
        time.sleep(0.25)
        current_ms = lease_ms(cluster)
        if current_ms != leases_ms[-1]:
            leases_ms.append(current_ms)
            changed_s = time.monotonic()
        elif current_ms <= AUTO_START_MS and time.monotonic() > changed_s + STEADY_S:
            break
    # The longer detection time applies until the last long lease has run out.
    time.sleep(auto_timing(max(earlier_ms, *leases_ms)).down_after_ms() / 1000)
