"""OCF agents that need special handling, by name. Used by the OCF Agent type and by ``cluster import``."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

INSTANCE: Final = "ResourceInstance"
"""The private property that holds OCF_RESOURCE_INSTANCE. It is not called "Instance" because property names ignore
case, and the db2 agent has a parameter of that name."""

NO_VALIDATION: Final = "validate=false"
"""The meta attribute for an agent that rejects values with which it works."""
META_ATTRIBUTES: Final = "MetaAttributes"
POSITION_COMMAND: Final = "PositionCommand"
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
    "ClusterMon": "it shows the state of Pacemaker; use 'cluster group list' for the state of this cluster",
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

NEED_NOTIFICATIONS: Final = frozenset({"conntrackd", "drbd", "mariadb", "mysql", "pgsqlms", "redis"})
"""Promotable agents that set up or protect their replication in the notify action."""
ADDRESS_PARAMETERS: Final = {"IPaddr": "ip", "IPaddr2": "ip", "IPv6addr": "ipv6addr"}
"""Agents that add an IP address to their node, with the parameter that holds it."""
TRUE_WORDS: Final = ("true", "yes", "on", "y", "1")
FALSE_WORDS: Final = ("false", "no", "off", "n", "0")


def agent_type(private: Mapping[str, object]) -> str:
    """Return the name of a resource's agent without its class and provider."""
    return re.split("[:/]", str(private.get("Agent", "")).strip())[-1]


def is_validated(private: Mapping[str, object]) -> bool:
    """Return whether the agent's metadata and its ``validate-all`` may reject the values of a resource."""
    return _meta_values(private).get("validate") not in FALSE_WORDS


def meta_items(given: object) -> list[str]:
    """Return the items in a value of MetaAttributes."""
    return [*filter(None, given if isinstance(given, (tuple, list)) else str(given or "").split(","))]


def _meta_values(private: Mapping[str, object]) -> dict[str, str]:
    items = (each.partition("=") for each in meta_items(private.get(META_ATTRIBUTES)))
    return {name.replace("-", "_"): value.casefold() for name, _, value in items}


def notification_problem(private: Mapping[str, object]) -> str:
    """Return the problem and its remedy if notifications are disabled for an agent that needs them."""
    agent, meta = agent_type(private), _meta_values(private)
    if agent in NEED_NOTIFICATIONS and meta.get("notify") in FALSE_WORDS and meta.get("promotable") not in FALSE_WORDS:
        return (
            f"{META_ATTRIBUTES} has notify={meta['notify']}, but the agent {agent} needs notifications to replicate, "
            "so a change of the primary could lose data; set notify=true (for an import, on the Pacemaker clone)"
        )
    return ""


def needs_leadership(private: Mapping[str, object]) -> bool:
    """Return whether the properties show, without the agent's metadata, that a Leadership must promote it."""
    agent, meta = agent_type(private), _meta_values(private)
    if agent in RUN_UNPROMOTED or meta.get("promotable") in FALSE_WORDS:
        return False
    maximum = meta.get("promoted_max", meta.get("master_max"))
    has_one_primary = maximum == "1" or (maximum is None and agent != "galera")
    return has_one_primary and (agent in NEED_NOTIFICATIONS or meta.get("promotable") in TRUE_WORDS)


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
