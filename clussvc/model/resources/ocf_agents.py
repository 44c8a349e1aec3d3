"""OCF agents that need special handling, by name. Used by the OCF Agent type and by ``cluster import``."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

OCF_TYPE: Final = "OCF Agent"
INSTANCE: Final = "ResourceInstance"
"""The private property that holds OCF_RESOURCE_INSTANCE. It is not called "Instance" because property names ignore
case, and the db2 agent has a parameter of that name."""

META_ATTRIBUTES: Final = "MetaAttributes"
START_DELAY: Final = "MonitorStartDelay"
TIMEOUTS: Final = {
    each: f"{each.title()}Timeout" for each in ("monitor", "start", "stop", "promote", "demote", "notify")
}
"""The private property with the timeout of each action."""

INFINITY: Final = 1_000_000
"""The value of INFINITY in Pacemaker's scores."""
NO_SCORE: Final = -1
"""The score of an agent that has set none. It is negative, so the replica is not promoted."""
RANKED_BY_POSITION: Final = "mariadb"
"""The agent whose replicas are ranked by their GTID positions instead of their scores."""

_UNTESTED: Final = "its replication has not been tested without Pacemaker"

_PACEMAKER_ONLY: Final[Mapping[str, str]] = {
    "ClusterMon": "it shows the state of Pacemaker; use 'cluster group' for the state of this cluster",
    "NodeUtilization": "it reports node capacity to Pacemaker; set the node property Limits instead",
    "clvm": "it needs the lock manager of Corosync",
    "controld": "it is the lock manager of Corosync",
    "o2cb": "it needs the lock manager of Corosync",
    "rabbitmq-cluster": "it finds its peers in Pacemaker's configuration database (CIB)",
    "rabbitmq-server-ha": _UNTESTED,
    **dict.fromkeys(("SAPHana", "SAPHanaController", "SAPHanaFilesystem", "SAPHanaTopology"), _UNTESTED),
    "remote": "it is built into Pacemaker and has no program of its own",
}
"""Agents that do not work without Pacemaker, with the reason."""

RUN_UNPROMOTED: Final = frozenset({"SAPInstance", "db2", "mysql", "pgsql"})
"""Promotable agents that this cluster starts but never promotes. Their replication is untested without Pacemaker."""


def unsupported_reason(agent: str, parameters: Mapping[str, str]) -> str:
    """Return why the agent does not work without Pacemaker, or an empty string if it does."""
    if agent == "pgsql" and parameters.get("rep_mode", "none") not in ("", "none"):
        return f"with rep_mode {_UNTESTED}; use the type PostgreSQL Replica, or pgsqlms"
    return _PACEMAKER_ONLY.get(agent, "")


def instance_name(text: str) -> str:
    """A resource name reduced to the characters that agents can put into file names and unquoted shell words."""
    return re.sub(r"^[.-]|[^A-Za-z0-9_.-]", "_", text)


def parse_score(text: str | None) -> int:
    """Convert the value of a score attribute. A missing or invalid one is NO_SCORE."""
    try:
        return int((text or "").upper().replace("INFINITY", str(INFINITY)))
    except ValueError:
        return NO_SCORE


def describe_score(score: int) -> str:
    """Describe a negative promotion score. Nodes report a missing score as -1."""
    if score == NO_SCORE:
        return "no promotion score (or -1)"
    return f"the promotion score {'-INFINITY' if score <= -INFINITY else score}"
