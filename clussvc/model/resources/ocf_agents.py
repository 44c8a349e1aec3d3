"""OCF agents that need special handling, by name. Used by the OCF Agent type and by ``cluster import``."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

OCF_TYPE: Final = "OCF Agent"
INSTANCE: Final = "ResourceInstance"
"""The private property that holds OCF_RESOURCE_INSTANCE. It is not called "Instance" because property names ignore
case, and the db2 agent has a parameter of that name."""

_PEER_ATTRIBUTES: Final = "it reads the node attributes of its peers, which this cluster does not share between nodes"

_PACEMAKER_ONLY: Final[Mapping[str, str]] = {
    "ClusterMon": "it shows the state of Pacemaker; use 'cluster group' for the state of this cluster",
    "NodeUtilization": "it reports node capacity to Pacemaker, which this cluster does not use",
    "clvm": "it needs the lock manager of Corosync",
    "controld": "it is the lock manager of Corosync",
    "o2cb": "it needs the lock manager of Corosync",
    "galera": "its nodes choose the bootstrap node from Pacemaker's node attributes",
    "rabbitmq-cluster": "its nodes find each other through Pacemaker's node attributes",
    "rabbitmq-server-ha": _PEER_ATTRIBUTES,
    "pgsqlms": f"{_PEER_ATTRIBUTES}; use the template postgresql-ha",
    **dict.fromkeys(("SAPHana", "SAPHanaController", "SAPHanaFilesystem", "SAPHanaTopology"), _PEER_ATTRIBUTES),
    "remote": "it is built into Pacemaker and has no program of its own",
}
"""Agents that do not work without Pacemaker, with the reason."""

RUN_UNPROMOTED: Final = frozenset({"SAPInstance", "db2", "mysql", "pgsql"})
"""Promotable agents that this cluster starts but never promotes, because their replicas would query the node attributes
of their peers.
"""


def unsupported_reason(agent: str, parameters: Mapping[str, str]) -> str:
    """Return why the agent does not work without Pacemaker, or an empty string if it does."""
    if agent == "pgsql" and parameters.get("rep_mode", "none") not in ("", "none"):
        return "with rep_mode it needs Pacemaker's node attributes; use the type PostgreSQL Replica"
    return _PACEMAKER_ONLY.get(agent, "")


def instance_name(text: str) -> str:
    """A resource name reduced to the characters that agents can put into file names and unquoted shell words."""
    return re.sub(r"^[.-]|[^A-Za-z0-9_.-]", "_", text)


def describe_score(score: int) -> str:
    """Describe a negative promotion score. Nodes report a missing score as -1."""
    if score == -1:
        return "no promotion score (or -1)"
    return f"the promotion score {'-INFINITY' if score <= -1_000_000 else score}"
