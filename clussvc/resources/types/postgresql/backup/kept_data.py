"""The data sets that a restore prepares, and that repairs, restores and upgrades keep. ``LABEL.json`` describes one."""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Mapping
from functools import partial
from typing import Any, Final

from clussvc.plugin.replication import kept_data as shared
from clussvc.plugin.replication.kept_data import KeptData, disk_usage_bytes
from clussvc.resources.types.postgresql.config.node_files import save_node_files
from clussvc.resources.types.postgresql.server import data_sets
from clussvc.resources.types.postgresql.server.conf_files import AUTO_CONF, name_in, quoted
from clussvc.resources.types.postgresql.server.data_directory import refuse_second_server, version_of
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.system.files import sync_directory
from clussvc.system.guarded import GuardedPath

STAGED: Final = "restore"
DIVERGED: Final = shared.DIVERGED
"""Begins the label of whole data that may have acknowledged commits which the primary lacks."""
REPLACED: Final = "replaced"
"""Begins the label of whole data that the cluster did not create, and could not repair."""
REWOUND: Final = "rewound"
"""Begins the label of the WAL that a rewind has discarded."""
_REASONS: Final = ("before", DIVERGED, REPLACED, REWOUND)
_OF_RECOVERY: Final = re.compile(r"recovery_target.*|restore_command|primary_conninfo")


def kept_labels(layout: ReplicaLayout) -> list[str]:
    """Return the labels of the kept sets."""
    prefixes = tuple(f"{reason}-" for reason in _REASONS)
    return [label for label in data_sets.labels(layout) if label == STAGED or label.startswith(prefixes)]


def _record_path(layout: ReplicaLayout, name: str) -> GuardedPath:
    data_sets.require_label(name)
    return layout.directory / f"{name}.json"


def read_record(layout: ReplicaLayout, name: str) -> dict[str, Any]:
    """Return a record; empty if there is none."""
    try:
        return dict(json.loads(_record_path(layout, name).read_text()))
    except FileNotFoundError:
        return {}


def write_record(layout: ReplicaLayout, name: str, record: Mapping[str, Any]) -> None:
    """Write a record durably."""
    layout.write(_record_path(layout, name).name, json.dumps(record), durable=True)


def remove_record(layout: ReplicaLayout, name: str) -> None:
    """Remove a record durably, if there is one."""
    with contextlib.suppress(FileNotFoundError):
        _record_path(layout, name).unlink()
        sync_directory(layout.directory)


def discard(layout: ReplicaLayout, label: str) -> None:
    """Delete a set. Its record goes first, so that a partly deleted set is never used."""
    remove_record(layout, label)
    data_sets.remove(layout, label)


def size_bytes(data: GuardedPath) -> int:
    """Return the disk space of a set, with its tablespaces and WAL."""
    return disk_usage_bytes(data, *data_sets.links_in(data).values())


def describe(layout: ReplicaLayout) -> list[KeptData]:
    """Return the kept sets."""
    directories = {label: data_sets.directory_of(layout, label) for label in kept_labels(layout)}
    return [
        KeptData(label=label, path=str(data), size_bytes=size_bytes(data), version=version_of(data))
        for label, data in directories.items()
    ]


def make_room(layout: ReplicaLayout, needed_bytes: int = 0) -> None:
    """Delete the oldest expendable sets. Raises ClusterError(``disk-full``) if ``needed_bytes`` still would not fit."""
    shared.make_room(layout.data, needed_bytes, kept=describe(layout), delete=partial(discard, layout))


def set_aside(layout: ReplicaLayout, label: str) -> None:
    """Keep the present data under this label, unless there are none or that has been done."""
    if not layout.directory.exists():
        return
    data_sets.finish_exchange(layout)
    if layout.data.exists() and not data_sets.directory_of(layout, label).exists():
        refuse_second_server(layout.data)
        save_node_files(layout)
        data_sets.exchange(layout, use="", keep_as=label)


def discard_unused(layout: ReplicaLayout, label: str) -> None:
    """Delete a kept set, unless a server runs on it."""
    data_sets.finish_exchange(layout)
    if label in kept_labels(layout):
        refuse_second_server(data_sets.directory_of(layout, label))
        discard(layout, label)


def set_recovery(layout: ReplicaLayout, data: GuardedPath, settings: Mapping[str, str]) -> None:
    """Replace the recovery settings of a set. The replica resource then recognises it as a restore."""
    lines = (data / AUTO_CONF).read_text().splitlines() if (data / AUTO_CONF).exists() else []
    lines = [each for each in lines if not _OF_RECOVERY.fullmatch(name_in(each))]
    lines += [f"{name} = {quoted(value)}" for name, value in settings.items()]
    layout.write(f"{data.name}/{AUTO_CONF}", "\n".join([*lines, ""]), durable=True)
    layout.write(f"{data.name}/recovery.signal", "", durable=True)
