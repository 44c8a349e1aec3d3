"""A file or a folder as one value, and back: what it holds, whose it is, and who may read it.

Equal files have equal values, whenever and on whichever machine they were written.
"""

from __future__ import annotations

import contextlib
import grp
import os
import pwd
import shutil
import stat
import zlib
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any, Final

import msgspec

from clussvc.model.errors import ClusterError

ENTRIES_MAX: Final = 2_000
BYTES_MAX: Final = 16 * 1024 * 1024
"""Of all files together, before they are compressed."""

_NEW: Final = ".clussvc-new"
"""The end of the name of a file that is being written."""
KEPT: Final = ".clussvc-kept"
"""The end of the name of a directory with copies of displaced files. It is neither packed nor removed."""


class _Entry(msgspec.Struct, array_like=True):
    name: str
    """Below the path; empty: the path itself."""
    mode: int
    user: str
    uid: int
    group: str
    gid: int
    data: bytes
    """Of a file; where a link leads."""


def marks_of(path: Path) -> tuple[object, ...]:
    """Something that differs after every change, and is found without reading files. Raises OSError, ClusterError."""
    return tuple(
        (str(each), found.st_ino, found.st_ctime_ns, found.st_size, found.st_mode) for each, found in _walk(path)
    )


def pack(path: Path) -> bytes:
    """The value of what is there. Raises OSError, and ClusterError(``cannot-follow``) for what has none."""
    entries, size = [], 0
    for each, found in _walk(path):
        data = b""
        if stat.S_ISLNK(found.st_mode):
            data = os.fsencode(os.readlink(each))
        elif stat.S_ISREG(found.st_mode):
            # A link that has just taken the place of the file is not followed.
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
    return zlib.compress(msgspec.msgpack.encode(entries), 9)


def is_packed(value: bytes) -> bool:
    """Whether this is a result of ``pack``, judged by its checksum."""
    try:
        zlib.decompress(value)
    except zlib.error:
        return False
    return True


def unpack(path: Path, value: bytes) -> bool:
    """Have the path be what the value says; False: it was that already. What else is in a folder is removed.

    Special files are left alone. Each file is exchanged as a whole.
    Raises OSError, and ClusterError(``malformed-value``).
    """
    with contextlib.suppress(OSError, ClusterError):
        if pack(path) == value:
            return False
    try:
        entries = msgspec.msgpack.decode(zlib.decompress(value), type=list[_Entry])
    except (zlib.error, msgspec.MsgspecError) as error:
        raise ClusterError("malformed-value", f"what was saved of {path} cannot be read: {error}") from error
    path.parent.mkdir(parents=True, exist_ok=True)
    wanted = {path / entry.name for entry in entries}
    for entry in entries:
        _write(path / entry.name, entry)
    for folder in [path / entry.name for entry in entries if stat.S_ISDIR(entry.mode)]:
        for stranger in {*folder.iterdir()} - wanted:
            if not stranger.name.endswith(KEPT) and not _is_special(stranger.lstat()):
                _remove(stranger)
    return True


def describe(paths: Iterable[str]) -> dict[str, str]:
    """For each of the paths that exists, why a file of its kind cannot be packed; empty if it can."""
    found = {}
    for path in paths:
        with contextlib.suppress(OSError):
            found[path] = _unsuitable(Path(path))
    return found


def _unsuitable(path: Path) -> str:
    found = path.lstat()
    if stat.S_ISLNK(found.st_mode):
        return f"{path} is a link; name what it leads to, {os.path.realpath(path)}"
    return f"{path} is a FIFO, socket or device; name a file or directory" if _is_special(found) else ""


def _is_special(found: os.stat_result) -> bool:
    """FIFOs, sockets and devices have no contents to save."""
    return stat.S_IFMT(found.st_mode) not in (stat.S_IFREG, stat.S_IFDIR, stat.S_IFLNK)


def _walk(path: Path) -> Iterator[tuple[Path, os.stat_result]]:
    """The path and all below it, in an order that is always the same."""
    if why := _unsuitable(path):
        raise ClusterError("cannot-follow", why)
    left, waiting = ENTRIES_MAX, [path]
    while waiting:
        each = waiting.pop()
        left -= 1
        if left < 0:
            raise ClusterError("cannot-follow", f"{path} has more than {ENTRIES_MAX} files and folders")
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
            _remove(path)
            path.mkdir(mode=0o700)
        os.chown(path, uid, gid)
        path.chmod(stat.S_IMODE(entry.mode))
        return
    new = path.with_name(path.name + _NEW)
    _remove(new)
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
        _remove(path)
    new.replace(path)


def _remove(path: Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)


def _name(look: Callable[[int], Any], number: int) -> str:
    try:
        return str(look(number)[0])
    except KeyError:
        return ""


def _number(look: Callable[[str], int], name: str, known: int) -> int:
    """Accounts may have other numbers on other machines."""
    try:
        return look(name) if name else known
    except KeyError:
        return known
