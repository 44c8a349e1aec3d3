"""The files in a data directory that belong to the node: configuration, certificates and logs.

pg_rewind and a new base backup would replace them with the primary's. They are saved before, and put back before the
next start. The saved files apply only to a database with the same system identifier.
"""

from __future__ import annotations

import os
import shutil
from pathlib import Path
from typing import Final

from clussvc.linux.files import remove_path, replace_file, sync_directory
from clussvc.resources.types.postgresql.server.conf_files import AUTO_CONF
from clussvc.resources.types.postgresql.server.data_directory import system_identifier
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout

PATTERNS: Final = ("*.conf", "*.d", "*.crt", "*.key", "*.pem", "*.crl")
LOG_DIRECTORIES: Final = ("log", "pg_log")


def save_node_files(layout: ReplicaLayout) -> None:
    """Save the files of a stopped server, unless an interrupted rewind has saved them already."""
    saved, partial = _saved(layout), layout.directory / "node-files.partial"
    if saved.exists() or not layout.has_data or not system_identifier(layout.data):
        return
    shutil.rmtree(partial, ignore_errors=True)
    partial.mkdir(mode=0o700)
    for path in (each for pattern in PATTERNS for each in layout.data.glob(pattern) if each.name != AUTO_CONF):
        _copy(path, partial / path.name)
    partial.rename(saved)
    sync_directory(layout.directory)
    for path in (layout.data / name for name in LOG_DIRECTORIES):
        if path.exists() and path.lstat().st_dev == saved.stat().st_dev:
            path.rename(saved / path.name)


def restore_node_files(layout: ReplicaLayout) -> None:
    """Put saved files back into the data directory."""
    saved = _saved(layout)
    if not saved.exists():
        return
    for path in list(saved.iterdir()):
        target = layout.data / path.name
        remove_path(target)
        if path.name in LOG_DIRECTORIES:
            path.rename(target)
        else:
            _copy(path, target)
    done = layout.directory / "node-files.partial"
    shutil.rmtree(done, ignore_errors=True)
    shutil.rmtree(saved.rename(done))


def _saved(layout: ReplicaLayout) -> Path:
    return layout.directory / f"node-files.{system_identifier(layout.data)}"


def _copy(source: Path, target: Path) -> None:
    found = source.lstat()
    if source.is_symlink():
        target.symlink_to(source.readlink())
    elif source.is_dir():
        target.mkdir(mode=found.st_mode & 0o777)
        for each in source.iterdir():
            _copy(each, target / each.name)
    else:
        replace_file(target, source.read_bytes(), mode=found.st_mode & 0o777, durable=True)
    os.lchown(target, found.st_uid, found.st_gid)
