"""The content of a witness's files and objects: JSON followed by a checksum."""

from __future__ import annotations

import json
import zlib
from typing import Any

from clussvc.model.ids import NodeId
from clussvc.quorum.virtual_voter import WitnessDecision

CONTENT_BYTES_MAX = 4_096
VOTERS_MAX = 64


def decision_name(version: int) -> str:
    """Return the name of the file or object that holds the decision for a voters version."""
    return f"decision-{version}"


def encode_record(values: dict[str, Any]) -> bytes:
    """Return the values with their checksum."""
    text = json.dumps(values, sort_keys=True).encode()
    return text + b"\n%08x" % zlib.crc32(text)


def decode_record(data: bytes) -> dict[str, Any]:
    """Return the values of a record, or an empty dict if it is damaged."""
    text, _, seal = data.rpartition(b"\n")
    if seal != b"%08x" % zlib.crc32(text):
        return {}
    try:
        record = json.loads(text)
    except ValueError, RecursionError:
        return {}
    return record if isinstance(record, dict) else {}


def encode_decision(decision: WitnessDecision) -> bytes:
    """Return the record of a decision."""
    return encode_record({"version": decision.version, "voters": sorted(decision.voters), "dropped": decision.dropped})


def decision_of(record: dict[str, Any]) -> WitnessDecision | None:
    """Return the decision in a record, or None if it is not a valid one."""
    version, voters, dropped = record.get("version"), record.get("voters"), record.get("dropped")
    if type(version) is not int or type(dropped) is not int or not isinstance(voters, list):
        return None
    if any(type(voter) is not int for voter in voters) or dropped not in voters or len(voters) % 2:
        return None
    if not 2 <= len(set(voters)) == len(voters) <= VOTERS_MAX:
        return None
    return WitnessDecision(version=version, voters=frozenset(map(NodeId, voters)), dropped=NodeId(dropped))
