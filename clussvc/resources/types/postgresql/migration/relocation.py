"""Moves an adopted data directory into a replica's directory, and back. Every step can be repeated after a crash.

The file ``adoption.json`` holds the new configuration files, and the former contents of all files that are changed.
"""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.resources.types.postgresql.migration.config_import import ImportedConfig, read_file
from clussvc.resources.types.postgresql.server import data_directory, data_sets
from clussvc.resources.types.postgresql.server.conf_files import AUTO_CONF
from clussvc.resources.types.postgresql.server.layout import SLOT_PREFIX, ReplicaLayout
from clussvc.system.files import replace_file, sync_directory
from clussvc.system.guarded import GuardedPath

JOURNAL: Final = "adoption.json"
IN_TRANSIT: Final = "adopting"
START_CONF: Final = "# The cluster service clussvc has adopted this database.\ndisabled\n"


def has_begun(layout: ReplicaLayout) -> bool:
    """Return whether the data have begun to move."""
    moved = not data_directory.is_empty(layout.data) or (layout.directory / IN_TRANSIT).exists()
    return moved and (layout.directory / JOURNAL).exists()


def begin(layout: ReplicaLayout, source: GuardedPath, config: GuardedPath, imported: ImportedConfig) -> None:
    """Write the journal."""
    if not data_directory.is_empty(layout.data):
        raise ClusterError("data-exists", f"{layout.data} is not empty. Move it away")
    start = config.with_name("start.conf")
    names = (*imported.files, AUTO_CONF)
    journal = {
        "files": imported.files,
        "directories": imported.directories,
        "originals": {
            name: read_file(source / name, layout.user) if (source / name).exists() else None for name in names
        },
        "links": {str(link.relative_to(source)): str(to) for link, to in data_sets.links_in(source).items()},
        "start": read_file(start, layout.user) if start.exists() and config.parent != source else None,
    }
    layout.write(JOURNAL, json.dumps(journal), durable=True)


def move_in(layout: ReplicaLayout, source: GuardedPath, config: GuardedPath) -> None:
    """Move the data into place with their configuration, and keep Debian's tools from starting the former server."""
    if data_directory.version_of(layout.data):
        return
    journal, transit = json.loads((layout.directory / JOURNAL).read_text()), layout.directory / IN_TRANSIT
    if layout.directory.parent == source:  # A mount point cannot be renamed.
        data_sets.make_directory(layout, transit)
        for entry in sorted(source.iterdir(), key=lambda each: each.name != "PG_VERSION"):
            if entry != layout.directory and entry.name != "lost+found":
                entry.rename(transit / entry.name)
        sync_directory(source)
    elif not transit.exists():
        source.rename(transit)
        sync_directory(source.parent)
    if journal["start"] is not None:
        _write_start_conf(layout, config, START_CONF)
    for name, target in journal["links"].items():  # A relative link would no longer lead there.
        link = layout.directory / f"{IN_TRANSIT}.link"
        link.unlink(missing_ok=True)
        link.symlink_to(target, user=layout.user)
        link.replace(_inside(transit, name))
        sync_directory((transit / name).parent)
    for name in journal["directories"]:
        data_sets.make_directories(layout, _inside(transit, name))
    _write_files(layout, transit, journal["files"])
    transit.rename(layout.data)
    sync_directory(layout.directory)


def move_out(layout: ReplicaLayout, source: GuardedPath, config: GuardedPath) -> None:
    """Move the data back, as a stand-alone primary with its former configuration files."""
    path, transit = layout.directory / JOURNAL, layout.directory / IN_TRANSIT
    if not path.exists():
        return
    journal = json.loads(path.read_text())
    if data_directory.version_of(layout.data):
        data_directory.refuse_second_server(layout.data)
        layout.clear_standby_mark()
        layout.data.rename(transit)
    if transit.exists():
        (transit / "standby.signal").unlink(missing_ok=True)
        for slot in transit.glob(f"pg_replslot/{SLOT_PREFIX}*"):
            slot.remove_tree()
        if not journal.get("restored"):
            _write_files(layout, transit, journal["originals"])
            layout.write(JOURNAL, json.dumps(journal | {"restored": True}), durable=True)
        if layout.directory.parent == source:
            for entry in sorted(transit.iterdir(), key=lambda each: each.name == "PG_VERSION"):
                entry.replace(source / entry.name)
            transit.rmdir()
        else:
            transit.rename(source)
        sync_directory(source)
        sync_directory(source.parent)
    if journal["start"] is not None:
        _write_start_conf(layout, config, journal["start"])
    path.unlink()
    sync_directory(layout.directory)


def _write_start_conf(layout: ReplicaLayout, config: GuardedPath, text: str) -> None:
    """Replace Debian's start.conf. The journal alone must not make root create one."""
    path = config.with_name("start.conf")
    if path.exists():
        replace_file(path, os.fsencode(text), mode=0o644, durable=True, owner=layout.user)


def _write_files(layout: ReplicaLayout, data: GuardedPath, files: Mapping[str, str | None]) -> None:
    for name, text in files.items():
        path = _inside(data, name)
        if text is None:
            path.unlink(missing_ok=True)
        else:
            data_sets.make_directories(layout, path.parent)
            replace_file(path, os.fsencode(text), mode=0o600, durable=True, owner=layout.user)


def _inside(data: GuardedPath, name: str) -> GuardedPath:
    """Return a path of the journal, which the server's user can edit, after checking that it stays in the data."""
    is_plain = not name.startswith("/") and ".." not in name.split("/")
    if not is_plain or not (data / name).parent.resolve().is_relative_to(data.parent.resolve() / data.name):
        raise ClusterError(
            "data-unusable", f"{data / name} leads out of the data directory. Replace the link by a copy"
        )
    return data / name
