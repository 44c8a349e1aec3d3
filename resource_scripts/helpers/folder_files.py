"""The work of synced_folder.py on files. It runs as a program, as the directory's user, with the standard library only.

    folder_files.py ACTION FOLDER [ARGUMENT...]

It keeps these in FOLDER/.synced.d, which is not copied:

    scan         the files that the last scan found
    databases/   a consistent snapshot of each SQLite database, which is sent in place of the live file
    doubtful     the changed files whose size and time may hide the change, until all nodes have them
    outgoing/    the list of contents for the node that is being copied to
    contents-*   the list of contents of this node's last whole copy, with which later changes are found and undone
    undo/        what the later passes of an unfinished round have replaced; the first pass uses .replaced
"""

import contextlib
import json
import os
import shutil
import sqlite3
import stat
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any, BinaryIO, NamedTuple

MARK, STATE, REPLACED = ".synced", Path(".synced.d"), Path(".replaced")
SQLITE_HEADER = b"SQLite format 3\0"
JOURNALS = ("-wal", "-journal")
SIDE_FILES = (*JOURNALS, "-shm")
LOCK_WAIT_S = 10
TICK_NS = 50_000_000
"""Two writes that are this close may get the same time stamp."""


class Entry(NamedTuple):
    """A file, link or directory. The size and the times of a directory are 0."""

    mode: int
    uid: int
    gid: int
    size: int
    modified_ns: int
    changed_ns: int


Listing = dict[str, Entry]


class Scan(NamedTuple):
    """The directory at one time."""

    began_ns: int
    entries: Listing
    databases: list[str]


def entry_of(status: os.stat_result) -> Entry:
    """Return the entry for the status of a file."""
    if stat.S_ISDIR(status.st_mode):
        return Entry(status.st_mode, status.st_uid, status.st_gid, 0, 0, 0)
    return Entry(status.st_mode, status.st_uid, status.st_gid, status.st_size, status.st_mtime_ns, status.st_ctime_ns)


def find_entry(path: str | Path) -> Entry | None:
    """Return the entry for a path, or None if it does not exist."""
    try:
        entry = entry_of(os.lstat(path))
    except FileNotFoundError, NotADirectoryError:
        return None
    # As root, SQLite sets the owner of a WAL whenever it opens one, so every snapshot would count as a change.
    return entry._replace(changed_ns=entry.modified_ns) if str(path).endswith("-wal") else entry


def list_files() -> Listing:
    """List the contents. A directory comes before what is in it."""
    entries: Listing = {}
    directories = ["."]
    while directories:
        with contextlib.suppress(FileNotFoundError), os.scandir(directories.pop()) as children:
            for child in children:
                name = child.path[2:]
                entry = None if name in (MARK, STATE.name, REPLACED.name) else find_entry(name)
                if entry is None or stat.S_IFMT(entry.mode) not in (stat.S_IFREG, stat.S_IFDIR, stat.S_IFLNK):
                    continue
                entries[name] = entry
                if stat.S_ISDIR(entry.mode):
                    directories.append(child.path)
    return entries


def open_file(name: str) -> BinaryIO:
    """Open a file without following a link or waiting for a FIFO that has taken its place."""
    return os.fdopen(os.open(name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb")


def read_json(path: Path) -> Any:
    """Read a file of the state."""
    with open_file(str(path)) as file:
        return json.load(file)


def header_of(name: str) -> bytes:
    """Return the first bytes of a file, or none if it is gone."""
    try:
        with open_file(name) as file:
            return file.read(20)
    except FileNotFoundError:
        return b""


def scan(previous: Scan) -> Scan:
    """Scan the directory. Only files that have changed and whose size fits a database are opened."""
    began_ns, entries = time.time_ns(), list_files()
    known, databases = set(previous.databases), []
    for name, entry in entries.items():
        if not stat.S_ISREG(entry.mode) or not entry.size or entry.size % 512:
            continue
        if name in known if is_unchanged(name, entries, previous) else header_of(name).startswith(SQLITE_HEADER):
            databases.append(name)
    return Scan(began_ns, entries, databases)


def is_unchanged(name: str, entries: Listing, previous: Scan) -> bool:
    """Return whether a file is certainly as it was in the previous scan, or is still absent."""
    entry = entries.get(name)
    is_recent = entry is not None and entry.changed_ns > previous.began_ns - TICK_NS
    return entry == previous.entries.get(name) and not is_recent


def last_scan() -> Scan:
    """Return the stored scan, or an empty one."""
    try:
        began_ns, entries, databases = read_json(STATE / "scan")
    except OSError, ValueError:
        return Scan(0, {}, [])
    return Scan(began_ns, {name: Entry(*fields) for name, fields in entries.items()}, databases)


def write_file(path: Path, text: str, *, durably: bool = False) -> None:
    """Replace a file atomically."""
    new = STATE / "new"
    new.unlink(missing_ok=True)
    with new.open("x") as file:
        file.write(text)
        file.flush()
        if durably:
            os.fsync(file.fileno())
    new.replace(path)
    if durably:
        directory = os.open(path.parent, os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)


def remove(path: Path) -> None:
    """Remove a directory of the state, if it exists."""
    if path.exists():
        shutil.rmtree(path)


# --- SQLite -----------------------------------------------------------------------------------------------------------


def snapshot_database(name: str, target: Path) -> None:
    """Copy one committed state of a database into a single file. One without a WAL keeps its exact bytes."""
    uses_wal = header_of(name)[18:19] == b"\2"
    if uses_wal and not os.path.exists(f"{name}-wal") and copy_if_idle(name, target):
        return
    try:
        copy_under_lock(name, target)
    except sqlite3.Error as error:
        # Its program may hold an exclusive lock for good, or the file may only look like a database.
        if not any(copy_if_idle(name, target) for _ in range(20)):
            raise OSError(f"the database {name} keeps changing, and cannot be read: {error}") from error


def copy_under_lock(name: str, target: Path) -> None:
    """Copy a database within a read transaction. Without a WAL, its writers wait meanwhile."""
    address = f"{Path(name).absolute().as_uri()}?mode=rw"
    # Closing any descriptor of the file would release the lock, so this one outlasts the connection.
    with open_file(name) as file, contextlib.closing(sqlite3.connect(address, timeout=LOCK_WAIT_S, uri=True)) as source:
        source.execute("BEGIN")
        source.execute("PRAGMA schema_version").fetchall()
        target.unlink(missing_ok=True)
        if os.pread(file.fileno(), 1, 18) != b"\2":
            with target.open("wb") as copy:
                shutil.copyfileobj(file, copy, 1 << 20)
            return
        with contextlib.closing(sqlite3.connect(target)) as backup:
            backup.execute("PRAGMA synchronous=OFF")
            source.backup(backup)


def copy_if_idle(name: str, target: Path) -> bool:
    """Copy a database as a crash would leave it, and recover the copy. Returns False if it was written meanwhile."""
    suffixes = ("", *JOURNALS)
    before = [find_entry(name + suffix) for suffix in suffixes]
    time.sleep(TICK_NS / 1e9)
    for suffix in suffixes:
        path = Path(f"{target}{suffix}")
        path.unlink(missing_ok=True)
        with contextlib.suppress(FileNotFoundError), open_file(name + suffix) as file, path.open("wb") as copy:
            shutil.copyfileobj(file, copy, 1 << 20)
    is_idle = before == [find_entry(name + suffix) for suffix in suffixes]
    if is_idle and any(before[1:]):
        with contextlib.closing(sqlite3.connect(target)) as database:
            database.execute("PRAGMA schema_version").fetchall()
    for suffix in SIDE_FILES:
        Path(f"{target}{suffix}").unlink(missing_ok=True)
    return is_idle


def update_snapshots(current: Scan, previous: Scan) -> None:
    """Take a snapshot of each database that has changed, and drop those of databases that are gone."""
    old, new = STATE / "databases", STATE / "databases.new"
    remove(new)
    new.mkdir()
    for name in list(current.databases):
        (new / name).parent.mkdir(parents=True, exist_ok=True)
        files = (name + suffix for suffix in ("", *JOURNALS))
        if (old / name).is_file() and all(is_unchanged(file, current.entries, previous) for file in files):
            (old / name).rename(new / name)
            continue
        snapshot_database(name, new / name)
        if not (new / name).exists():
            current.databases.remove(name)  # It was deleted after the scan.
            continue
        entry = current.entries[name]
        with contextlib.suppress(PermissionError):
            os.chown(new / name, entry.uid, entry.gid)
        (new / name).chmod(stat.S_IMODE(entry.mode))
    remove(old)
    new.rename(old)


def ordinary_files(found: Scan) -> Listing:
    """Return the entries that rsync copies as they are."""
    special = {name + suffix for name in found.databases for suffix in ("", *SIDE_FILES)}
    return {name: entry for name, entry in found.entries.items() if name not in special}


def note_doubtful(current: Scan, previous: Scan, *, keeps_earlier: bool) -> None:
    """List the files that have changed by more than a write, as by tar: their time may be an old version's."""
    known = set(read_json(STATE / "doubtful")) if keeps_earlier and previous.began_ns else set()
    names = [
        name
        for name, entry in ordinary_files(current).items()
        if stat.S_ISREG(entry.mode) and (name in known or may_hide_change(name, current, previous))
    ]
    write_file(STATE / "doubtful", json.dumps(names))


def may_hide_change(name: str, current: Scan, previous: Scan) -> bool:
    """Return whether a file has changed, although another node may have a version with its size and time."""
    entry = current.entries[name]
    is_written = entry.changed_ns == entry.modified_ns and not is_same_version(entry, previous.entries.get(name))
    return bool(previous.began_ns) and not is_written and not is_unchanged(name, current.entries, previous)


# --- Actions ----------------------------------------------------------------------------------------------------------


def set_up() -> None:
    """Create the state directory. The time of the directory stays, because copies without a history compare it."""
    status = os.stat(".")
    if not STATE.exists():
        STATE.mkdir(0o700)
        with contextlib.suppress(PermissionError):
            os.utime(".", ns=(status.st_atime_ns, status.st_mtime_ns))
    if STATE.is_symlink() or not os.access(STATE, os.W_OK):
        raise OSError(f"{STATE.absolute()} is not a directory that its user can write to; remove it")
    (STATE / "empty").mkdir(exist_ok=True)


def count_kept() -> int:
    """Return the number of directories .replaced/kept-TIME."""
    return len([*REPLACED.glob("kept-*")])


def write_mark(destination: str, text: str) -> None:
    """Write this node's mark, or the one that is sent to another node."""
    write_file(Path(destination), text, durably=destination == MARK)


def prepare(nodes: str = "behind") -> bool:
    """Scan the directory, and take snapshots of its databases. Returns whether anything has changed.

    ``nodes`` is ``current`` if all of them have the previous scan.
    """
    set_up()
    previous = last_scan()
    current = scan(previous)
    shared_memory = {f"{name}-shm" for name in (*current.databases, *previous.databases)}  # Readers change it too.
    names = (current.entries.keys() | previous.entries.keys()) - shared_memory
    if previous.began_ns and all(is_unchanged(name, current.entries, previous) for name in names):
        return False
    note_doubtful(current, previous, keeps_earlier=nodes != "current")
    (STATE / "scan").unlink(missing_ok=True)  # It describes the snapshots, which an error would leave incomplete.
    update_snapshots(current, previous)
    write_file(STATE / "database-names", json.dumps(current.databases))
    write_file(STATE / "scan", json.dumps(current))
    return True


def verify(contents_name: str) -> str:
    """List what was sent since ``prepare``. Returns ``exact`` if that was the state of the directory at one time,
    ``unsafe`` if it may include a new database that was being written, and otherwise ``changed``.
    """
    previous = last_scan()
    current = scan(previous)
    before = ordinary_files(previous)
    after = ordinary_files(current._replace(databases=previous.databases))
    contents: dict[str, Entry | None] = dict.fromkeys(before | after)  # None: it is unknown which version was sent.
    contents.update((name, entry) for name, entry in before.items() if after.get(name) == entry)
    contents.update((name, find_entry(STATE / "databases" / name)) for name in previous.databases)
    remove(STATE / "outgoing")
    (STATE / "outgoing").mkdir(0o700)
    write_file(STATE / "outgoing" / contents_name, json.dumps(contents))
    if not set(current.databases) <= set(previous.databases):
        return "unsafe"
    return "exact" if before == after else "changed"


def finish(contents_name: str) -> None:
    """Record the contents of this node's own copy, whose programs have stopped, and drop the snapshots."""
    write_file(STATE / contents_name, json.dumps(list_files()), durably=True)
    (STATE / "scan").unlink(missing_ok=True)
    remove(STATE / "databases")


def differences(contents_name: str) -> tuple[Listing, list[str]]:
    """Compare the files with a list. Returns the missing versions, and the files that are not listed."""
    listed = read_json(STATE / contents_name)
    wanted = {name: Entry(*fields) for name, fields in listed.items() if fields}
    present = list_files()
    missing = {name: entry for name, entry in wanted.items() if not is_same_version(entry, present.get(name))}
    return missing, [name for name in present if name not in listed or name in missing]


def is_intact(contents_name: str) -> bool:
    """Return whether the files are still the listed ones."""
    return not any(differences(contents_name))


def is_touched(contents_name: str) -> bool:
    """Return whether a file has changed in any way since the list arrived, if only in its mode or owner."""
    listed_ns = os.lstat(STATE / contents_name).st_ctime_ns
    return any(entry.changed_ns > listed_ns for entry in list_files().values())


def roll_back(contents_name: str, aside: str) -> bool:
    """Return to the listed files, and move others to ``aside``. If one is lost, change nothing and return False."""
    missing, unlisted = differences(contents_name)
    places = [REPLACED, *REPLACED.glob("kept-*"), *STATE.glob("undo/*")]
    sources = {}
    for name, entry in missing.items():
        versions = (place / name for place in places if is_same_version(entry, find_entry(place / name)))
        sources[name] = next(versions, None)
        if sources[name] is None and not stat.S_ISDIR(entry.mode):
            return False
    for name in unlisted:
        if os.path.lexists(name):
            Path(aside, name).parent.mkdir(parents=True, exist_ok=True)
            os.rename(name, Path(aside, name))
    for name in sorted(missing):
        restore(name, missing[name], sources[name])
    os.sync()
    return True


def is_same_version(wanted: Entry, found: Entry | None) -> bool:
    """Compare two entries as rsync does."""
    if found is None or stat.S_IFMT(wanted.mode) != stat.S_IFMT(found.mode):
        return False
    return (wanted.size, wanted.modified_ns) == (found.size, found.modified_ns)


def restore(name: str, entry: Entry, source: Path | None) -> None:
    """Put a replaced file back, or create a deleted directory again."""
    if source is not None and not stat.S_ISDIR(entry.mode):
        os.makedirs(os.path.dirname(name) or ".", exist_ok=True)
        source.rename(name)
        return
    os.makedirs(name, exist_ok=True)
    if os.geteuid() == 0:
        os.chown(name, entry.uid, entry.gid)
    os.chmod(name, stat.S_IMODE(entry.mode))


def newest_change(*command: str) -> str:
    """Return the latest time in the output of ``rsync --list-only``, or "" if the directory is empty."""
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, errors="replace") as rsync:
        newest, count = "", 0
        for modified in times_in(rsync.stdout or ()):
            newest, count = max(newest, modified), count + 1
    if rsync.returncode:
        raise OSError(f"rsync has exited with status {rsync.returncode}")
    return newest if count > 1 else ""


def times_in(lines: Iterable[str]) -> Iterator[str]:
    """Yield the time of each listed file. Other lines, such as the greeting of a daemon, have none."""
    for line in lines:
        words = line.split(maxsplit=4)
        if len(words) == 5 and words[2].count("/") == 2 and words[3].count(":") == 2:
            yield f"{words[2]} {words[3]}"


ACTIONS: tuple[Callable[..., object], ...] = (
    set_up,
    count_kept,
    write_mark,
    prepare,
    verify,
    finish,
    is_intact,
    is_touched,
    roll_back,
    newest_change,
)


def main(action: str, folder: str, *arguments: str) -> None:
    """Run an action, and print its result as JSON."""
    function = next(function for function in ACTIONS if function.__name__ == action)
    try:
        os.chdir(folder)
        print(json.dumps(function(*arguments)))
    except (OSError, ValueError, sqlite3.Error) as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main(*sys.argv[1:])
