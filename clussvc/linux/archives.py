"""Archives: packs a file or directory, with contents, owners and modes, into one value and unpacks it.

Equal files give equal values, regardless of when and on which machine they were written.
"""

from __future__ import annotations

import contextlib
import grp
import os
import pwd
import stat
import zlib
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any, Final

import msgspec

from clussvc.linux.files import remove_path
from clussvc.model.errors import ClusterError
from clussvc.model.messages import encodable

ENTRIES_MAX: Final = 2_000
BYTES_MAX: Final = 16 * 1024 * 1024
"""Maximum total size of all files before compression."""

_NEW: Final = ".clussvc-new"
"""Suffix of a file that is being written."""
KEPT: Final = ".clussvc-kept"
"""Suffix of a directory with backups of displaced files. It is neither packed nor removed."""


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
    return tuple(
        (str(each), found.st_ino, found.st_ctime_ns, found.st_size, found.st_mode) for each, found in _walk(path)
    )


def pack(path: Path) -> bytes:
    """Pack a path. Raises OSError, and ClusterError(``cannot-follow``) if it cannot be packed."""
    entries, size = [], 0
    for each, found in _walk(path):
        data = b""
        if stat.S_ISLNK(found.st_mode):
            data = os.fsencode(os.readlink(each))
        elif stat.S_ISREG(found.st_mode):
            # Do not follow a link that has just replaced the file.
            with open(os.open(each, os.O_RDONLY | os.O_NOFOLLOW | os.O_CLOEXEC), "rb") as file:
                data = file.read(BYTES_MAX - size + 1)
        size += len(data)
        if size > BYTES_MAX:
            raise ClusterError("cannot-follow", f"{path} has more than {BYTES_MAX} bytes")
        entries.append(
            _Entry(
                name="" if each == path else str(each.relative_to(path)),
                mode=found.st_mode,
                user=_name(pwd.getpwuid, found.st_uid),
                uid=found.st_uid,
                group=_name(grp.getgrgid, found.st_gid),
                gid=found.st_gid,
                data=data,
            )
        )
    return zlib.compress(msgspec.msgpack.encode(entries, enc_hook=encodable), 9)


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
    path.parent.mkdir(parents=True, exist_ok=True)
    wanted = {path / entry.name for entry in entries}
    for entry in entries:
        _write(path / entry.name, entry)
    for directory in [path / entry.name for entry in entries if stat.S_ISDIR(entry.mode)]:
        for extra in {*directory.iterdir()} - wanted:
            if not extra.name.endswith(KEPT) and not _is_special(extra.lstat()):
                remove_path(extra)
    return True


def describe(paths: Iterable[str]) -> dict[str, str]:
    """Map each existing path to the reason why its file type cannot be packed, or to "" if it can."""
    found = {}
    for path in paths:
        with contextlib.suppress(OSError):
            found[path] = _unsuitable(Path(path))
    return found


def _unsuitable(path: Path) -> str:
    found = path.lstat()
    if stat.S_ISLNK(found.st_mode):
        return f"{path} is a link; name its target, {os.path.realpath(path)}"
    return f"{path} is a FIFO, socket or device; name a file or directory" if _is_special(found) else ""


def _is_special(found: os.stat_result) -> bool:
    """Return whether this is a FIFO, socket or device, which has no contents to save."""
    return stat.S_IFMT(found.st_mode) not in (stat.S_IFREG, stat.S_IFDIR, stat.S_IFLNK)


def _walk(path: Path) -> Iterator[tuple[Path, os.stat_result]]:
    """Yield the path and everything below it in a deterministic order."""
    if reason := _unsuitable(path):
        raise ClusterError("cannot-follow", reason)
    left, waiting = ENTRIES_MAX, [path]
    while waiting:
        each = waiting.pop()
        left -= 1
        if left < 0:
            raise ClusterError("cannot-follow", f"{path} has more than {ENTRIES_MAX} files and directories")
        found = each.lstat()
        if each != path and _is_special(found):
            continue
        yield each, found
        if stat.S_ISDIR(found.st_mode):
            inside = (inner for inner in each.iterdir() if not inner.name.endswith((_NEW, KEPT)))
            waiting += sorted(inside, reverse=True)


def _write(path: Path, entry: _Entry) -> None:
    uid = _number(lambda name: pwd.getpwnam(name).pw_uid, entry.user, entry.uid)
    gid = _number(lambda name: grp.getgrnam(name).gr_gid, entry.group, entry.gid)
    if stat.S_ISDIR(entry.mode):
        if path.is_symlink() or not path.is_dir():
            remove_path(path)
            path.mkdir(mode=0o700)
        os.chown(path, uid, gid)
        path.chmod(stat.S_IMODE(entry.mode))
        return
    new = path.with_name(path.name + _NEW)
    remove_path(new)
    if stat.S_ISLNK(entry.mode):
        new.symlink_to(os.fsdecode(entry.data))
        os.lchown(new, uid, gid)
    else:
        with open(os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600), "wb") as file:
            file.write(entry.data)
            os.fchown(file.fileno(), uid, gid)
            os.fchmod(file.fileno(), stat.S_IMODE(entry.mode))
            file.flush()
            os.fsync(file.fileno())
    if path.is_dir() and not path.is_symlink():
        remove_path(path)
    new.replace(path)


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
