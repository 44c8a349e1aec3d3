"""What is known of OCF agents by their names alone: for the type that runs them, and for ``cluster import``."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

OCF_TYPE: Final = "OCF Agent"
INSTANCE: Final = "ResourceInstance"
"""The private property that holds OCF_RESOURCE_INSTANCE. It is not called "Instance" because property names ignore
case, and the db2 agent has a parameter of that name."""

_PEER_ATTRIBUTES: Final = "it reads the node attributes of its peers, which this cluster does not share between nodes"

_PACEMAKERS: Final[Mapping[str, str]] = {
    "ClusterMon": "it shows the state of Pacemaker; 'cluster group' shows that of this cluster",
    "NodeUtilization": "it tells Pacemaker what each node can bear, which nobody asks here",
    "clvm": "it needs the lock manager of Corosync",
    "controld": "it is the lock manager of Corosync",
    "o2cb": "it needs the lock manager of Corosync",
    "galera": "its nodes find their first one by asking Pacemaker for the attributes of all",
    "rabbitmq-cluster": "its nodes find each other by asking Pacemaker for the attributes of all",
    "rabbitmq-server-ha": _PEER_ATTRIBUTES,
    "pgsqlms": f"{_PEER_ATTRIBUTES}; use the template postgresql-copies",
    **dict.fromkeys(("SAPHana", "SAPHanaController", "SAPHanaFilesystem", "SAPHanaTopology"), _PEER_ATTRIBUTES),
    "remote": "it is a part of Pacemaker without a program of its own",
}
"""Agents that are of no use without Pacemaker, and why."""

ALSO_ALONE: Final = frozenset({"SAPInstance", "db2", "mysql", "pgsql"})
"""Agents that can be promoted, and are only started here: their copies would ask for attributes of the others."""


def why_useless(agent: str, parameters: Mapping[str, str]) -> str:
    """Why that agent is of no use without Pacemaker; empty: it is."""
    if agent == "pgsql" and parameters.get("rep_mode", "none") not in ("", "none"):
        return "with rep_mode its nodes ask Pacemaker for the attributes of all; take the type PostgreSQL Copy"
    return _PACEMAKERS.get(agent, "")


def instance_name(text: str) -> str:
    """A resource name reduced to the characters that agents can put into file names and unquoted shell words."""
    return re.sub(r"^[.-]|[^A-Za-z0-9_.-]", "_", text)


def describe_score(score: int) -> str:
    """A negative promotion score in words. Nodes report a missing score as -1."""
    if score == -1:
        return "no promotion score (or -1)"
    return f"the promotion score {'-INFINITY' if score <= -1_000_000 else score}"
