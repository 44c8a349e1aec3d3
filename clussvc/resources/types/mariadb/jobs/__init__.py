"""The jobs of ``cluster mariadb adopt``. The checks run before the resources exist, and are given their properties."""

from __future__ import annotations

import errno
import pwd
import re
import shutil
import stat
from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc.plugin import masking
from clussvc.plugin.data_warnings import list_names
from clussvc.plugin.jobs import ClusterError, Job, job
from clussvc.plugin.paths import GuardedPath
from clussvc.resources.types.mariadb.integrity.tables import adoption_warnings
from clussvc.resources.types.mariadb.server import existing, programs, settings
from clussvc.resources.types.mariadb.server.layout import Layout, size_of, sync_path

ORIGIN: Final = "adopted-from"
"""The file in Folder that names the former data directory."""
MOVING: Final = "moving"
"""The directory in Folder that holds part of the data during a move in either direction."""


@job()
def check_folders(job: Job, folders: Sequence[str]) -> list[str]:
    """Return those directories that a replica has used on this node, or that have a volume of their own."""
    return [name for name in folders if _is_replica_folder(GuardedPath(name)) or GuardedPath(name).is_mount()]


def _is_replica_folder(path: GuardedPath) -> bool:
    """Distinguish the Folder of a replica from the directory of a schema, which has no subdirectories."""
    return path.is_dir() and ((path / "run").is_dir() or (path / "data/mysql").is_dir())


@job()
def check_data_directory(job: Job, config: str) -> str:
    """Return the data directory of the machine's own server, from its options or else as it was compiled."""
    layout = Layout.of({})
    problems = programs.installation_problems(layout)
    if problems:
        raise ClusterError("not-ready", "; ".join(problems))
    data = _read_options(job, layout, config).get("datadir")
    if not data:
        line = re.search(r"^datadir +(/.*)", _built_in_options(job, layout), re.MULTILINE)
        data = line[1] if line else ""
    if not data.startswith("/"):
        raise ClusterError("no-data", "the server's options name no absolute data directory. Name it with --data")
    # The user may be able to edit the options, and so to name the data of somebody else.
    GuardedPath(data).require_controlled_by(layout.user)
    return data.rstrip("/")


@job()
def check_port(job: Job, config: str) -> int | None:
    """Return the port in the options of the machine's own server. ``check_source`` reports unreadable options."""
    try:
        port = _read_options(job, Layout.of({}), config).get("port", "")
    except ClusterError, OSError:
        return None
    return int(port) if port.isdecimal() else None


def _built_in_options(job: Job, layout: Layout) -> str:
    return job.run([layout.program("mariadbd"), "--no-defaults", "--help", "--verbose"], user=layout.user).output


@job()
def check_source(job: Job, data: str, config: str, given: Mapping[str, Any]) -> dict[str, Any]:
    """Examine the existing server. Return problems, warnings, and the properties of its replica."""
    source = GuardedPath(data)
    if not (source / "mysql").is_dir():
        raise ClusterError("no-data", f"{data} holds no database. Name the server's data directory with --data")
    if config and not GuardedPath(config).is_file():
        raise ClusterError("bad-argument", f"{config} does not exist. Name the server's option file with --config")
    values = {**given, "User": source.owner()}
    layout = Layout.of(values)
    if layout.user == "root":
        raise ClusterError("not-ready", f"{source} belongs to root. Give it to the server's user")
    options = _read_options(job, layout, config)
    built_in = _built_in_options(job, layout)
    if "collation_server" not in options and (
        default := re.search(r"^character-set-server +(\w+)", built_in, re.MULTILINE)
    ):
        options.setdefault("character_set_server", default[1])
    series = re.search(r"Ver (\d+\.\d+)", built_in)
    problems = [*existing.problems(source, options, series[1] if series else ""), *_location_problems(source, layout)]
    imported, warnings = existing.import_options(options)
    warnings += adoption_warnings(source)
    if options.get("port", "3306") != str(layout.port):
        warnings.append(f"The port will change from {options.get('port', 3306)} to {layout.port}. --port sets it.")
    is_running = programs.server_on(source) is not None
    if is_running:
        warnings.append("The server is running. Before the adoption, run: systemctl disable --now mariadb")
    return {
        "problems": problems,
        "warnings": warnings,
        "tables": adoption_warnings(source, list_names),  # Short enough for the state of the operation.
        "values": {**values, "Settings": imported},
        "running": is_running,
        "size": size_of(source),
        "target": str(layout.data),
    }


def _read_options(job: Job, layout: Layout, config: str) -> dict[str, str]:
    """Read the options as the server's user, who may be able to include any file in them."""
    programs.require(layout, programs.ADOPTION)
    defaults = [f"--defaults-file={config}"] if config else []
    done = job.run([layout.program("my_print_defaults"), *defaults, "--mysqld"], user=layout.user)
    if done.status:
        problem = f"the user {layout.user} cannot read the server's options: {masking.head(done.output, 300)}"
        raise ClusterError("bad-argument", f"{problem}. Correct the files, or their permissions")
    return existing.parse_options(done.output.split("\n"))


def _location_problems(source: GuardedPath, layout: Layout) -> list[str]:
    if source.resolve().is_relative_to(layout.folder.resolve()):
        return [f"{layout.folder} contains {source}. Give --folder with a new directory"]
    for entry in _contents(source, layout):
        if not entry.is_symlink() and _is_replica_folder(entry):
            return [f"{source} contains {entry}, the Folder of another database. Move that out of it first"]
    if _mount_of(layout.folder) != _mount_of(source):
        return [f"{layout.folder} is on another file system. Give --folder with a new directory in {_mount_of(source)}"]
    return []


def _mount_of(path: GuardedPath) -> GuardedPath:
    real = path.resolve()
    return next(parent for parent in (real, *real.parents) if parent.is_mount())


@job()
def check_node(job: Job, values: Mapping[str, Any], size: int, has_port: bool) -> list[str]:
    """Check that this node can run the database. ``has_port`` means that the server to be adopted runs here."""
    layout = Layout.of(values)
    problems = programs.installation_problems(layout) + ([] if has_port else programs.port_problems(layout))
    problems += settings.host_problems(layout)
    if any(layout.data.glob("*")) or (layout.folder / MOVING).exists():
        problems.append(f"{layout.folder} holds data. Move them away, or give --folder with a new directory")
    free = _mount_of(layout.folder).free_bytes()
    if free < size:
        problems.append(f"the database needs {size >> 20} MiB, but {layout.folder} has {free >> 20} MiB. Free some")
    return problems


@job(exclusive=True)
def move_in(job: Job, data: str) -> None:
    """Move the data into the replica's directory."""
    layout, source = Layout.of(job.values), GuardedPath(data)
    if layout.has_data:
        return
    _require_stopped(source)
    layout.prepare()
    layout.write(layout.folder / ORIGIN, data)
    layout.make_directory(layout.folder / MOVING)
    _move_contents(source, layout.folder / MOVING, layout)
    (layout.folder / MOVING).rename(layout.data)
    sync_path(layout.folder)


@job()
def check_origin(job: Job) -> str:
    """Return the directory from which the data were adopted on this node, or "". Fails unless it is still empty."""
    layout = Layout.of(job.values)
    source = _origin(layout)
    if source is not None and (not source.is_dir() or _contents(source, layout)):
        raise ClusterError("data-exists", f"{source} must be an empty directory. Move its contents away")
    return str(source or "")


@job(exclusive=True)
def move_out(job: Job) -> str:
    """Move the data back to their former directory, also after half of a move. Return what remains to be done."""
    layout = Layout.of(job.values)
    source, moving = _origin(layout), layout.folder / MOVING
    if source is None:
        return ""
    if layout.has_data:
        _require_stopped(layout.data)
        layout.data.rename(moving)
    if moving.exists():
        # Without these, the server does not try to replicate.
        for name in ("master.info", "relay-log.info"):
            (moving / name).unlink(missing_ok=True)
        _move_contents(moving, source, layout)
        moving.rmdir()
    advice = _restore_labels(job, source, layout)
    (layout.folder / ORIGIN).unlink()
    return advice


def _restore_labels(job: Job, data: GuardedPath, layout: Layout) -> str:
    """Give the files the SELinux labels that the distribution's confined server needs. A rename keeps the old ones."""
    program = shutil.which("restorecon") or shutil.which("/usr/sbin/restorecon")
    if program is None:
        return ""
    done = job.run([program, "-R", data], user=layout.user)  # The owner of a file may relabel it.
    return f"Some SELinux labels were not restored, so first run: restorecon -R {data}" if done.status else ""


def _origin(layout: Layout) -> GuardedPath | None:
    record = layout.folder / ORIGIN
    if not record.exists():
        return None
    origin = GuardedPath(record.read_text(encoding="utf-8"))
    origin.require_controlled_by(layout.user)  # The user can edit the record.
    return origin


def _require_stopped(data: GuardedPath) -> None:
    if (process := programs.server_on(data)) is not None:
        raise ClusterError("already-running", f"a server (process {process}) is running on {data}. Stop it")


def _contents(directory: GuardedPath, layout: Layout) -> list[GuardedPath]:
    """Return the entries of a data directory. It may be a mount point that also holds Folder."""
    folder = layout.folder.resolve()
    entries = (path for path in directory.iterdir() if path.name != "lost+found")
    return sorted(path for path in entries if not folder.is_relative_to(path.resolve()))


def _move_contents(source: GuardedPath, target: GuardedPath, layout: Layout) -> None:
    for path in _contents(source, layout):
        if not _rename(path, target / path.name):
            _merge(path, target / path.name, layout)
    sync_path(target)
    sync_path(source)


def _merge(directory: GuardedPath, new: GuardedPath, layout: Layout) -> None:
    """Move the entries of a directory singly. It must be the user's, or the move would reveal them."""
    status = directory.lstat()
    if status.st_uid != pwd.getpwnam(layout.user).pw_uid:
        raise ClusterError("data-unusable", f"{directory} does not belong to {layout.user}. Move it away")
    new.mkdir(stat.S_IMODE(status.st_mode), exist_ok=True)
    new.give_to(layout.user, str(status.st_gid))
    _move_contents(directory, new, layout)
    directory.rmdir()


def _rename(path: GuardedPath, new: GuardedPath) -> bool:
    """Return False for a directory whose entries must be moved singly, as on overlayfs, or after half of that."""
    is_directory = path.is_dir() and not path.is_symlink()
    if new.exists(follow_symlinks=False):
        if is_directory and new.is_dir() and not new.is_symlink():
            return False
        raise ClusterError("data-exists", f"{new} exists already. Move it away")
    try:
        path.rename(new)
    except OSError as error:
        if error.errno != errno.EXDEV or not is_directory or path.is_mount():
            raise
        return False
    return True
