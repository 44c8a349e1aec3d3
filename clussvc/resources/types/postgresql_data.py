"""The data folder of a PostgreSQL server: which programs fit it, whether and how a server may start, and a new one."""

from __future__ import annotations

import contextlib
import os
import pwd
import re
import shutil
import signal
import stat
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue
from clussvc.resources.types.base import Resource
from clussvc.resources.value_rules import check_absolute

HOME: Final = "/usr/lib/postgresql"
"""Below it Debian and its relatives have a folder for each major version."""
STOP_SIGNALS: Final[Mapping[str, int]] = {
    "fast": signal.SIGINT,
    "smart": signal.SIGTERM,
    "immediate": signal.SIGQUIT,
}
SOCKET_PATH_MAX: Final = 90
"""The kernel allows 107 characters for the path of a socket, and its name takes some."""
QUICK_SYNC_VERSION: Final = 14
WAYS_OUT: Final = {
    "No space left on device": "free some space on the disk of the data, or enlarge it",
    "could not create any TCP/IP sockets": "another program has its port, or the node does not have the address",
    "could not bind": "another program has its port, or the node does not have the address",
}
_OTHERS_MAY: Final = 0o027
"""PostgreSQL refuses a folder into which others can look, or the group can write."""
_SEVERE: Final = re.compile(r"(?:FATAL|PANIC|: error): +(.*(?<!contains errors))$|LOG: +(.* in file .* line .*)")
"""Of a file with errors the lines before the last one say which."""


def wrong_values(values: Mapping[str, PropertyValue]) -> list[str]:
    """Words that mean nothing, a folder that cannot hold a socket, and root as the user, in sentences."""
    problems = list(check_absolute(values, "ProgramFolder"))
    folder, mode, user = (str(values.get(name) or "").strip() for name in ("DataFolder", "StopMode", "User"))
    if mode not in STOP_SIGNALS:
        problems.append(f"StopMode is {mode!r}; it must be one of: {', '.join(STOP_SIGNALS)}")
    if user in ("", "root", "0"):
        problems.append(f"User is {user!r}; PostgreSQL runs as an ordinary user, such as postgres")
    if ".." in Path(folder).parts or Path(folder) in (Path("/"), Path(".")):
        problems.append(f"DataFolder is {folder!r}; give a folder of its own, such as data or /srv/sql/data")
    if not _may_hold_socket(folder):
        problems.append(f"DataFolder has a comma or more than {SOCKET_PATH_MAX} characters: no socket can be in it")
    return problems


def settings_for(folder: Path, addresses: Sequence[str], port: int) -> dict[str, object]:
    """What counts whatever the configuration of the server says."""
    settings: dict[str, object] = {
        "data_directory": folder,
        "listen_addresses": ",".join(addresses),
        "port": port,
        "unix_socket_directories": folder,
    }
    if int(version_of(folder).partition(".")[0]) >= QUICK_SYNC_VERSION:
        # Before it recovers it has all data synced, and would else open every single file for that.
        settings["recovery_init_sync_method"] = "syncfs"
    return settings


def find_programs(given: str, wanted: str = "") -> Path:
    """The folder of the programs for data of that version, else of the newest ones; ``given`` is taken as it is.

    Raises ClusterError(``program-not-found``).
    """
    if given:
        return Path(given)
    known = {each.parent.name: each for each in Path(HOME).glob("*/bin") if (each / "postgres").exists()}
    versions = sorted(known, key=lambda name: [int(part) for part in re.findall(r"\d+", name)])
    if not versions:
        raise ClusterError(
            "program-not-found",
            f"PostgreSQL is not installed on this node (nothing is in {HOME}): install the package postgresql,"
            " or set ProgramFolder",
        )
    if wanted and wanted not in known:
        raise ClusterError(
            "program-not-found",
            f"the data are of PostgreSQL {wanted}, and this node has {', '.join(versions)}: install postgresql-{wanted}"
            " here, or bring the data to the other version with pg_upgrade",
        )
    return known[wanted or versions[-1]]


def check(folder: Path, user: str) -> None:
    """Whether the server would take the folder. Raises ClusterError(``data-unusable``) with the way out."""
    if not _may_hold_socket(str(folder)):
        raise _unusable(
            f"{folder} has a comma or more than {SOCKET_PATH_MAX} characters, so no socket can be in it: mount the disk"
            " elsewhere"
        )
    if not folder.is_dir():
        raise _unusable(f"there is no folder {folder} on this node: is its disk mounted? Initialize=1 makes a new one")
    if not version_of(folder):
        way_out = "set Initialize=1 to make a database" if is_empty(folder) else "name the folder that has PG_VERSION"
        raise _unusable(f"{folder} holds no database: {way_out}")
    if not (folder / "postgresql.conf").exists():
        raise _unusable(
            f"there is no postgresql.conf in {folder}: copy it there with pg_hba.conf, pg_ident.conf and conf.d, which"
            " Debian keeps in /etc/postgresql, so that they follow the group"
        )
    found, account = folder.stat(), _account(user)
    if found.st_uid != account.pw_uid:
        raise _unusable(
            f"{folder} belongs to {_name_of(found.st_uid)}, and {user} has the number {account.pw_uid} on this node:"
            f" give {user} the same number on all nodes, or the data to it (chown -R {user} {folder})"
        )
    if stat.S_IMODE(found.st_mode) & _OTHERS_MAY:
        raise _unusable(f"others can get into {folder}, which PostgreSQL refuses: chmod 0700 {folder}")


def processes_in(folder: Path) -> list[int]:
    """All processes of servers that run on that data folder."""
    found, here = [], folder.stat()
    for pid in sorted(int(name) for name in os.listdir("/proc") if name.isdecimal()):
        with contextlib.suppress(OSError):
            process = Path(f"/proc/{pid}")
            name = (process / "comm").read_text().strip()
            if name in ("postgres", "postmaster") and os.path.samestat((process / "cwd").stat(), here):
                found.append(pid)
    return found


def refuse_second_server(folder: Path) -> None:
    """Nobody on another node runs it, but this machine itself may. Raises ClusterError(``already-running``)."""
    for pid in processes_in(folder):
        with contextlib.suppress(OSError):
            unit = re.search(r"([^/\n]+\.service)$", Path(f"/proc/{pid}/cgroup").read_text(), re.MULTILINE)
            way_out = f"systemctl disable --now {unit[1]}" if unit else f"stop it (kill -INT {pid})"
            raise ClusterError(
                "already-running",
                f"a server that the cluster did not start runs on {folder}"
                f" (process {pid}{f' of {unit[1]}' if unit else ''}): {way_out}",
            )


def remove_stale_locks(folder: Path) -> None:
    """What a killed server left says that it runs as soon as another process of its user has its number."""
    for path in (folder / "postmaster.pid", *folder.glob(".s.PGSQL.*")):
        path.unlink(missing_ok=True)


def is_empty(folder: Path) -> bool:
    """Whether nothing is there, or no folder."""
    return not folder.exists() or (folder.is_dir() and not any(folder.iterdir()))


def make_data(
    resource: Resource,
    folder: Path,
    programs: Path,
    user: str,
    *options: str,
    mark: Callable[[Path], None] | None = None,
) -> None:
    """Make a new database beside the folder, and put it there whole. What is there already is kept.

    ``mark`` is called with the new directory before it is moved. Raises ClusterError(``not-initialised``).
    """
    new = folder.with_name(f".{folder.name}.new")
    shutil.rmtree(new, ignore_errors=True)  # A crash may have left it.
    new.mkdir(mode=0o700, parents=True)
    shutil.chown(new, user)
    words = [str(programs / "initdb"), "-D", str(new), "--data-checksums", "--encoding=UTF8", *options]
    # The order of texts must not depend on the node, or indexes would be wrong on the next one.
    words += ["--locale=C.UTF-8", "--auth-local=peer", "--auth-host=scram-sha-256"]
    try:
        done = resource.run(words, user=user, limit_ms=resource.pending_timeout_ms * 3 // 4)
        if done.status:
            raise ClusterError("not-initialised", f"no database could be made in {folder}: {last_words(done.output)}")
        with open(new / "pg_hba.conf", "a") as rules:
            rules.write("\n# Who has a password, from the networks of the nodes.\nhost all all samenet scram-sha-256\n")
            rules.flush()
            os.fsync(rules.fileno())
        if mark is not None and is_empty(folder):
            mark(new)
        os.replace(new, folder)  # Refused by the system when the folder is not empty.
    finally:
        shutil.rmtree(new, ignore_errors=True)
    above = os.open(folder.parent, os.O_RDONLY)
    try:
        os.fsync(above)
    finally:
        os.close(above)


def last_words(output: str) -> str:
    """Why a program of PostgreSQL ended, from what it printed; with the way out where there is one."""
    lines = output.strip().splitlines()
    severe = (found[1] or found[2] for line in reversed(lines) if (found := _SEVERE.search(line)))
    said = next(severe, lines[-1].strip() if lines else "")
    way_out = next((text for sign, text in WAYS_OUT.items() if sign in output[-2_000:]), "")
    return f"{said}: {way_out}" if way_out else said


def _may_hold_socket(folder: str) -> bool:
    return "," not in folder and len(os.fsencode(folder)) <= SOCKET_PATH_MAX


def version_of(folder: Path) -> str:
    """The major version of the data, empty when there are none."""
    with contextlib.suppress(FileNotFoundError, NotADirectoryError):
        return (folder / "PG_VERSION").read_text().strip()
    return ""


def _account(user: str) -> pwd.struct_passwd:
    try:
        return pwd.getpwnam(user)
    except KeyError:
        raise ClusterError("user-not-found", f"there is no user {user} on this node: install postgresql") from None


def _name_of(uid: int) -> str:
    with contextlib.suppress(KeyError):
        return f"{pwd.getpwuid(uid).pw_name} ({uid})"
    return f"the number {uid}, which no user has here"


def _unusable(message: str) -> ClusterError:
    return ClusterError("data-unusable", message)
