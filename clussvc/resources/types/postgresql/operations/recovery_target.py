"""The recovery target of a restore."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any, Final
from zoneinfo import ZoneInfo

from clussvc.resources.types.postgresql.operations.database import usage_error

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


def utc_time(text: str) -> str:
    """Convert a time with an offset or a zone to UTC. No zone is assumed, since client and server often differ."""
    found = re.fullmatch(r"(\d{4}-\d\d-\d\d[ T]\d\d:[\d:.]+) *(?:([+-][\d:]+|Z)|(UTC|\w+/[\w/+-]+))", text.strip())
    try:
        if found is None:
            raise ValueError(text)
        moment = datetime.fromisoformat(found[1] + (found[2] or ""))
        if found[3]:
            moment = moment.replace(tzinfo=UTC if found[3] == "UTC" else ZoneInfo(found[3]))
        if moment.utcoffset() != moment.replace(fold=1).utcoffset():
            raise usage_error(f"--time {text!r} is ambiguous, because the clocks changed. Give its UTC offset.")
        return moment.astimezone(UTC).isoformat(" ")
    except (ValueError, KeyError, OSError, OverflowError):
        examples = "'2026-03-01 12:00:00+01' or '2026-03-01 12:00 Europe/Berlin'"
        raise usage_error(f"--time is {text!r}. Give a date, a time and a zone, as in {examples}.") from None


def lost_commits(target: Mapping[str, Any]) -> str:
    """Describe the commits that a recovery to this target leaves out."""
    if target["kind"] == "latest":
        return "all commits that are not in the archived WAL of that timeline"
    point = {"time": "{}", "lsn": "the WAL position {}", "name": "the restore point {!r}", "xid": "transaction {}"}
    text = point[target["kind"]].format(target["value"])
    return f"all commits from {text} on" if target["exclusive"] else f"all commits after {text}"
