"""Comparison of what this checkout has read with what the release had stored.

Every field that the release knew must be equal, unless it is listed here as one that a running cluster changes.
"""

from __future__ import annotations

import copy
import json
from collections.abc import Iterator, Sequence
from typing import Any

import msgspec

from clussvc.model.config import Config
from clussvc.model.messages import encodable
from clussvc.model.records import HistoryEntry
from clussvc.model.resources.starts import MEASURED_DELAY
from tests.stored_data.cases import Case, Event

RUNTIME_FIELDS = {
    "cluster": "changes level outage_reported_ms recent settling_version tenures timing_version voters_version",
    "quorum": "base_index former_hold_ms former_silence_ms generation",
    "witness": "opened",
    "nodes": "attempt boot down_because down_ms fence_failure fence_pending incarnation interfaces interruptions "
    "lacking losses quorum_trouble stopped stopping transient_attributes type_faults unready unsettled up",
    "groups": "awaits_owner epoch homecoming may_resume measured_wait_ms move owner placed_because released "
    "released_because released_cause start_ms tenure wait wait_since_ms",
    "resources": "detail failures restarting since_ms standings start state warnings",
    "operations": "ended_ms progress version",
}


def plain(value: object) -> Any:
    """Return a value in the form of the stored dumps."""
    return json.loads(msgspec.json.encode(value, enc_hook=encodable))


def config_differences(case: Case, config: Config) -> list[str]:
    """Return one line for each stored value that the configuration lacks or has changed, and for each added object."""
    if case.config is None:
        found = (config.name, [node.name for node in config.nodes.values()])
        return [] if found == ("STORED", ["NODE1"]) else [f"the cluster and its nodes are {found}"]
    expected, actual = _lasting(case.config), _lasting(plain(config))
    if case.level < config.level:
        _convert(expected)
        if case.version == "0.2.0":
            _renumber_fallbacks(expected)
    if case.moment == "operation":
        _forget_deployed_values(expected)
    added = [
        f"{section}/{key} was added"
        for section in ("nodes", "groups", "resources", "fence_devices", "tokens", "checkpoints")
        for key in actual[section].keys() - expected.get(section, {}).keys()
    ]
    return [*differences("", expected, actual), *added]


def missing_events(expected: Sequence[Event], history: Sequence[HistoryEntry]) -> list[Event]:
    """Return the stored events that a history lacks, or has with other values."""
    found = {entry.cursor: (entry.at_ms, plain(entry.record)) for entry in history}
    return [
        (cursor, at_ms, record)
        for cursor, at_ms, record in expected
        if cursor not in found or found[cursor][0] != at_ms or any(differences("", record, found[cursor][1]))
    ]


def missing_changes(
    case: Case, history: Sequence[HistoryEntry], *, since_last_start: bool = False
) -> set[tuple[int, str, str]]:
    """Return the changes by administrators that a history lacks. Events replayed from a log may have other wording.

    ``since_last_start`` selects those that a quorum disk has, because each new owner replaces the log by a snapshot.
    """
    endings = (".created", ".deleted", ".renamed", ".properties")
    starts = [cursor for cursor, _, record in case.history if since_last_start and record["name"] == "node.up"]
    first = max(starts, default=0)
    expected = {(at_ms, record["name"], record["object"]) for cursor, at_ms, record in case.history if cursor > first}
    found = {(entry.at_ms, entry.record.name, entry.record.object) for entry in history}
    return {event for event in expected - found if event[1].endswith(endings)}


def _lasting(config: dict[str, Any]) -> dict[str, Any]:
    """Return a configuration without its runtime state, and without the instances of parallel groups."""
    config = copy.deepcopy(config)
    for section in ("groups", "resources"):
        config[section] = {key: value for key, value in config[section].items() if value["instance_of"] is None}
    objects = {
        "cluster": [config],
        "quorum": [config["quorum"]],
        "witness": [config["witness"]],
        "operations": config.get("operations", ()),
        **{section: config[section].values() for section in ("nodes", "groups", "resources")},
    }
    for section, names in RUNTIME_FIELDS.items():
        for values in objects[section]:
            for name in names.split():
                values.pop(name, None)
    return config


def _convert(config: dict[str, Any]) -> None:
    """Make the changes that belong to a conversion."""
    for group in config["groups"].values():
        group["failover_delay_s"] = group.get("failover_delay_s") or MEASURED_DELAY
        if group["name"] == "FARM":
            group["quorum_required"] = "1"


def _renumber_fallbacks(config: dict[str, Any]) -> None:
    """Give the second fence device its own Order, because 0.2.0 tried it only after the first had failed."""
    for device in config["fence_devices"].values():
        if device["name"] == "PDU":
            device["order"] += 1


def _forget_deployed_values(config: dict[str, Any]) -> None:
    """Remove what the running deployment changes when it continues or ends."""
    del config["operations"][-1]["packed_arguments"], config["operations"][-1]["steps"]
    for section, name in (("groups", "WORKERS"), ("resources", "Worker")):
        (values,) = (values for values in config[section].values() if values["name"] == name)
        for field in ("revisions", "rollout", "private", "pinned", "replaced"):
            values.pop(field, None)


def differences(path: str, expected: Any, actual: Any) -> Iterator[str]:
    """Compare plain values. A mapping may have further keys, as later releases add fields, except for properties."""
    if isinstance(expected, dict) and isinstance(actual, dict) and not path.endswith("/private"):
        for key, value in expected.items():
            label = value.get("name", key) if isinstance(value, dict) else key
            yield from differences(f"{path}/{label}", value, actual.get(key, "(missing)"))
    elif isinstance(expected, list) and isinstance(actual, list) and len(expected) == len(actual):
        for position, pair in enumerate(zip(expected, actual, strict=True)):
            yield from differences(f"{path}/{position}", *pair)
    elif expected != actual:
        yield f"{path}: {expected!r} became {actual!r}"
