"""The recovery target of a restore."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

from clussvc.plugin.replica_admin.operations.database import usage_error
from clussvc.plugin.replica_admin.operations.repository import utc_time

KINDS: Final = ("time", "lsn", "name", "xid", "latest")
NAME_BYTES_MAX: Final = 63


def target_of(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the target as the jobs take it. Raises Failed."""
    kinds = [each for each in KINDS if given[each]]
    if len(kinds) != 1:
        raise usage_error("Give exactly one of --time, --lsn, --name, --xid, --latest and --undo.")
    (kind,) = kinds
    value = "" if kind == "latest" else utc_time(given[kind]) if kind == "time" else str(given[kind])
    if kind == "lsn" and not re.fullmatch(r"[0-9A-Fa-f]{1,8}/[0-9A-Fa-f]{1,8}", value):
        raise usage_error(f"--lsn is {value!r}. Write a WAL position such as 0/3000060.")
    if kind == "name" and (not value.isprintable() or len(value.encode()) > NAME_BYTES_MAX):
        raise usage_error(f"--name must be one line of at most {NAME_BYTES_MAX} bytes.")
    if kind == "xid" and not 3 <= given[kind] <= 2**63:
        raise usage_error("--xid must be a transaction id of 3 or more.")
    if (given["timeline"] or 0) < 0:
        raise usage_error("--timeline must be 1 or more.")
    if given["exclusive"] and kind not in ("time", "xid"):
        raise usage_error("--exclusive applies only to --time and --xid.")
    details = {"exclusive": given["exclusive"], "timeline": given["timeline"] or 0, "backup": given["backup"] or ""}
    return {"kind": kind, "value": value, **details}


def lost_commits(target: Mapping[str, Any]) -> str:
    """Describe the commits that a recovery to this target leaves out."""
    if target["kind"] == "latest":
        return "all commits that are not in the archived WAL of that timeline"
    point = {"time": "{}", "lsn": "the WAL position {}", "name": "the restore point {!r}", "xid": "transaction {}"}
    text = point[target["kind"]].format(target["value"])
    return f"all commits from {text} on" if target["exclusive"] else f"all commits after {text}"
