"""The limits, choices and names that the declarations share with the objects and their rules."""

from __future__ import annotations

LEASE_MS_RANGE = (100, 60_000)
INSTANCES_MAX = 64
"""The maximum number of instances of a parallel group: one for each node of the largest cluster."""
QUARANTINE_THRESHOLD_MAX = 100


FAILOVER_TYPE = "failover"
"""GroupType of a group that runs on one node."""
PARALLEL_TYPE = "parallel"
"""GroupType of a group that runs as instances on several nodes at once."""

DEFAULT_PRIORITY = 2_000
"""The priority that Windows Server Failover Clustering calls Medium."""


PING_TARGETS = "PingTargets"
"""The private network property that lists the addresses a node must be able to ping on that network."""


REBOOT_POLICIES = ("if-needed", "always", "never")
