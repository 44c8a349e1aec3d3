"""Archives: packs a file or directory, with contents, owners and modes, into one value and unpacks it.

Equal files give equal values, regardless of when and on which machine they were written. Another user may be
changing the files, so they are reached by descriptors, and links below the path are never followed.
"""

from __future__ import annotations

import contextlib
import grp
import os
import pwd
import stat
import zlib
from collections.abc import Callable, Collection, Generator, Iterable, Mapping
from pathlib import Path
from typing import Any, Final

import msgspec

from clussvc.model.errors import ClusterError
from clussvc.model.messages import encodable
from clussvc.system.guarded import GuardedPath, UnsafePathError, trees
from clussvc.system.guarded.permissions import OpenFile, describe_user
from clussvc.system.guarded.trees import KEPT, NEW

ENTRIES_MAX: Final = 2_000
BYTES_MAX: Final = 16 * 1024 * 1024
"""Maximum total size of all files before compression."""


class _Entry(msgspec.Struct, array_like=True):
    name: str
    """Relative to the packed path; empty for the path itself."""
    mode: int
    user: str
    uid: int
    group: str
    gid: int
    data: bytes
    """The contents of a file, or the target of a link."""


def change_signature(path: Path) -> tuple[object, ...]:
    """Return a value that differs after every change, without reading the files. Raises OSError and ClusterError."""
    with contextlib.closing(_walk(GuardedPath(path))) as files:
        statuses = [(name, file.status) for name, file in files]
    return tuple((name, each.st_ino, each.st_ctime_ns, each.st_size, each.st_mode) for name, each in statuses)


def last_change_ns(path: Path) -> int:
    """Return the latest modification time in a path. Raises OSError and ClusterError."""
    with contextlib.closing(_walk(GuardedPath(path))) as files:
        return max(file.status.st_mtime_ns for _, file in files)


def pack(path: Path) -> bytes:
    """Pack a path. Raises OSError, and ClusterError(``cannot-follow``) if it cannot be packed."""
    entries = []
    left_bytes = BYTES_MAX
    with contextlib.closing(_walk(GuardedPath(path))) as files:
        for name, file in files:
            entry = _read(name, file, left_bytes + 1)
            left_bytes -= len(entry.data)
            if left_bytes < 0:
                raise ClusterError("cannot-follow", f"{path} has more than {BYTES_MAX} bytes")
            entries.append(entry)
    return zlib.compress(msgspec.msgpack.encode(entries, enc_hook=encodable), 9)


def _read(name: str, file: OpenFile, bytes_max: int) -> _Entry:
    status = file.status
    data = b""
    if stat.S_ISLNK(status.st_mode):
        data = file.link_target()
    elif stat.S_ISREG(status.st_mode):
        data = file.read(bytes_max)
    return _Entry(
        name=name,
        mode=status.st_mode,
        user=_name(pwd.getpwuid, status.st_uid),
        uid=status.st_uid,
        group=_name(grp.getgrgid, status.st_gid),
        gid=status.st_gid,
        data=data,
    )


def is_packed(value: bytes) -> bool:
    """Return whether this is a result of ``pack``, judged by its checksum."""
    try:
        zlib.decompress(value)
    except zlib.error:
        return False
    return True


def unpack(path: Path, value: bytes) -> bool:
    """Make the path match a packed value, removing other entries of a directory. Returns False if it already matched.

    Special files are left alone. Each file is replaced atomically. Raises OSError and
    ClusterError(``malformed-value``).
    """
    with contextlib.suppress(OSError, ClusterError):
        if pack(path) == value:
            return False
    try:
        entries = msgspec.msgpack.decode(zlib.decompress(value), type=list[_Entry])
    except (zlib.error, msgspec.MsgspecError) as error:
        raise ClusterError("malformed-value", f"the saved contents of {path} cannot be read: {error}") from error
    children: dict[str, dict[str, _Entry]] = {entry.name: {} for entry in entries}
    for entry in entries[1:]:
        directory, name = os.path.split(entry.name)
        children[directory][name] = entry
    with GuardedPath(path).in_parent(parents_mode=0o755) as (parent, name):
        _write(parent, name, entries[0], children)
    return True


def describe(paths: Iterable[str]) -> dict[str, str]:
    """Map each existing path to the reason why it cannot be packed, or to "" if it can."""
    reasons = {}
    for path in paths:
        try:
            with GuardedPath(path).in_parent() as (parent, name), trees.entry(parent, name) as file:
                reasons[path] = _unsuitable(GuardedPath(path), file)
        except UnsafePathError as error:
            reasons[path] = str(error)
        except OSError:
            continue
    return reasons


def _unsuitable(path: GuardedPath, file: OpenFile) -> str:
    if stat.S_ISLNK(file.status.st_mode):
        target = os.path.normpath(path.parent / os.fsdecode(file.link_target()))
        if file.status.st_uid in (0, os.geteuid()):
            return f"{path} is a link; name its target, {target}"
        user = describe_user(file.status.st_uid)
        return f"{path} is a symbolic link of {user}. Remove it. If you made it, name its target instead"
    return f"{path} is a FIFO, socket or device; name a file or directory" if _is_special(file) else ""


def _is_special(file: OpenFile) -> bool:
    """Return whether this is a FIFO, socket or device, which has no contents to save."""
    return stat.S_IFMT(file.status.st_mode) not in (stat.S_IFREG, stat.S_IFDIR, stat.S_IFLNK)


def _walk(path: GuardedPath) -> Generator[tuple[str, OpenFile]]:
    """Yield the path and everything below it in a deterministic order, with relative names."""
    with path.in_parent() as (parent, name), trees.entry(parent, name) as top:
        if reason := _unsuitable(path, top):
            raise ClusterError("cannot-follow", reason)
        yield "", top
        if not top.is_directory:
            return
        for count, (relative, file) in enumerate(trees.descend(top.descriptor, skip=(NEW, KEPT)), start=2):
            if count > ENTRIES_MAX:
                raise ClusterError("cannot-follow", f"{path} has more than {ENTRIES_MAX} files and directories")
            if not _is_special(file):
                yield relative, file


def _write(parent: int, name: str, entry: _Entry, children: Mapping[str, Mapping[str, _Entry]]) -> None:
    """Write an entry, and those below it. ``children`` has the entries of each directory by their names."""
    uid = _number(lambda name: pwd.getpwnam(name).pw_uid, entry.user, entry.uid)
    gid = _number(lambda name: grp.getgrnam(name).gr_gid, entry.group, entry.gid)
    if not stat.S_ISDIR(entry.mode):
        _write_file(parent, name, entry, (uid, gid))
        return
    if not _is_directory(parent, name):
        trees.remove(parent, name)
        os.mkdir(name, 0o700, dir_fd=parent)
    with trees.subdirectory(parent, name) as descriptor:
        for child, child_entry in children[entry.name].items():
            _write(descriptor, child, child_entry, children)
        _remove_others(descriptor, children[entry.name].keys())
        # Last, because the new owner must not see what the directory held before.
        os.fchown(descriptor, uid, gid)
        os.fchmod(descriptor, stat.S_IMODE(entry.mode))


def _write_file(parent: int, name: str, entry: _Entry, owner: tuple[int, int]) -> None:
    new = name + NEW
    trees.remove(parent, new)
    if stat.S_ISLNK(entry.mode):
        trees.create_link(parent, new, os.fsdecode(entry.data), owner)
    else:
        trees.create_file(parent, new, entry.data, owner, stat.S_IMODE(entry.mode))
    if _is_directory(parent, name):
        trees.remove(parent, name)
    os.replace(new, name, src_dir_fd=parent, dst_dir_fd=parent)


def _is_directory(parent: int, name: str) -> bool:
    with contextlib.suppress(FileNotFoundError), trees.entry(parent, name) as file:
        return file.is_directory
    return False


def _remove_others(descriptor: int, wanted: Collection[str]) -> None:
    for name in os.listdir(descriptor):
        if name in wanted or name.endswith(KEPT):
            continue
        with trees.entry(descriptor, name) as file:
            is_special = _is_special(file)
        if not is_special:
            trees.remove(descriptor, name)


def _name(lookup: Callable[[int], Any], number: int) -> str:
    try:
        return str(lookup(number)[0])
    except KeyError:
        return ""


def _number(lookup: Callable[[str], int], name: str, known: int) -> int:
    """Look up an id by account name, since it may differ between machines. Falls back to ``known``."""
    try:
        return lookup(name) if name else known
    except KeyError:
        return known
