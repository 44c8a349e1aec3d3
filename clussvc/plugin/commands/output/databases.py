"""Formats the ``database`` of a health report, for ``cluster status`` and ``cluster postgresql status``."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from clussvc.model.service_log.lines import format_age, format_duration
from clussvc.model.user_input import units

Data = Mapping[str, Any]


def lag(node: Data, kind: str) -> str:
    """Format the receive or replay lag. It is empty if it is unknown."""
    return amount(node[f"{kind}_lag_bytes"], node[f"{kind}_lag_ms"])


def amount(size: int | None, time_ms: int | None) -> str:
    """Format a lag in bytes and in time."""
    if not size:
        return "" if size is None else "0"
    return units.rounded(size, "B") + (f"/{format_duration(time_ms)}" if time_ms else "")


def state(node: Data) -> str:
    """Format the state of a server, with the progress of a clone."""
    return str(node["state"]) + ("" if node["clone_percent"] is None else f" {node['clone_percent']}%")


def age(database: Data, key: str) -> str:
    """Format how long ago a backup was taken. It is empty if that is unknown."""
    return f"{format_age(database['at_ms'] - 1_000 * database[key])} ago" if database[key] else ""


def last_backup(database: Data) -> str:
    """Describe the last backup. It is empty if backups are not set up."""
    if not database["has_backups"]:
        return ""
    text = age(database, "last_backup_s") or ("none" if database["backup_failed"] is False else "unknown")
    return text + (" (the last attempt failed)" if database["backup_failed"] else "")


def backup_facts(backups: Data) -> list[tuple[str, str]]:
    """Describe the key ``backups`` of a group's health."""
    facts = [
        ("Last backup", last_backup({**backups, "has_backups": True})),
        ("Last full backup", age(backups, "last_full_backup_s")),
        ("Last archived", age(backups, "archived_s")),
    ]
    return [(name, text) for name, text in facts if text]


def backlog(database: Data) -> str:
    """Describe the WAL that waits for the archive. It is empty if no node reports it."""
    if not (files := database["archive_backlog"]):
        return "" if files is None else "none"
    oldest = format_age(1_000 * (database["archive_backlog_age_s"] or 0))
    return f"1 file, {oldest} old" if files == 1 else f"{files} files, up to {oldest} old"


def summary(database: Data) -> str:
    """Describe the database in one line. It is empty if no server is running or being cloned."""
    nodes = sorted(database["nodes"], key=lambda one: (one["role"] != "primary", bool(one["role"] and one["in_sync"])))
    if not any(each["role"] or each["state"] == "cloning" for each in nodes):
        return ""
    parts = [", ".join(f"{each['node']} {_describe(each)}" for each in nodes), database["durability"]]
    labelled = ("last backup", last_backup(database)), ("archive backlog", backlog(database))
    return "; ".join([*parts, *(f"{label}: {text}" for label, text in labelled if text)])


def _describe(node: Data) -> str:
    if node["role"] == "primary":
        return "primary"
    if node["state"] == "cloning":
        return state(node)
    if not node["role"]:
        return "not running"
    details = [node["state"]] if node["state"] in ("replay paused", "not streaming") else []
    details += [f"{kind} lag {lag(node, kind)}" for kind in ("receive", "replay") if node[f"{kind}_lag_bytes"]]
    ordinary = "standby" if node["in_sync"] is None else "out of sync"
    text = "in sync" if node["in_sync"] else " and ".join(node["notes"]) or ordinary
    return text + (f" ({', '.join(details)})" if details else "")


def tls(states: Mapping[str, str | None]) -> str:
    """Describe the TLS of the replication from its state on each node. The text is empty if none is known."""
    nodes_in: dict[str, list[str]] = {}
    for node, state_of_node in states.items():
        nodes_in.setdefault(state_of_node or "unknown", []).append(node)
    if len(nodes_in) > 1:
        return "; ".join(f"{name} on {', '.join(nodes)}" for name, nodes in nodes_in.items())
    return "".join(nodes_in.keys() - {"unknown"})
