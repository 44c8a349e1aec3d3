"""A disk that only this machine may write to, by the disk's own word, where it knows persistent reservations.

Every resource and node have a *key*. Its upper half tells the resource: whoever holds the disk with the same half is
another node that had the resource before, and is shut out, since the cluster has found that it let go or is down. A
machine that was paused meanwhile finds that its writes are refused. Any other holder is a stranger, and is left alone.

The reservation is one of the whole disk. So it is taken only where the file system has the disk for itself: on the disk
or its only partition.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from clussvc.linux.reservations import Reservations
from clussvc.model.errors import ClusterError

_HALF: Final = 1 << 32
_SYSTEM: Final = Path("/sys")


def key_of(resource: str, node: str) -> int:
    """The key of a resource on a node."""
    return _number(resource) * _HALF + _number(node)


def _number(text: str) -> int:
    return int.from_bytes(hashlib.sha256(text.encode()).digest()[:4], "big") | 1


def whole_disk(device: str, system: Path = _SYSTEM) -> str:
    """The disk that a file system there has for itself; empty: it shares the disk, or the device is built on others.

    On several paths to a disk each registers for itself: one that comes later is not registered, and a dead one keeps
    all from it.
    """
    number = os.stat(device).st_rdev
    folder = (system / "dev" / "block" / f"{os.major(number)}:{os.minor(number)}").resolve()
    if (folder / "partition").exists():
        folder = folder.parent
        if len(list(folder.glob("*/partition"))) > 1:
            return ""
    if (folder / "dm").exists():
        return ""
    return f"/dev/{folder.name.replace('!', '/')}"


def tells_reservations(device: str) -> bool | None:
    """Whether the disk beneath says who has reserved it; nothing is written. None: there is no such device here."""
    try:
        if not stat.S_ISBLK(os.stat(device).st_mode):
            return None
        if not (disk := whole_disk(device)):
            return False
        with _opened(disk) as kernel:
            return kernel.registrants() is not None
    except (OSError, ClusterError):
        return None


def reserve(disk: str, key: int) -> bool:
    """Have the disk alone; False: it knows no reservations.

    Raises ClusterError: ``owned-elsewhere`` when a stranger has it, ``no-disk``.
    """
    with _opened(disk) as kernel:
        return take_over(kernel, disk, key)


def take_over(kernel: Reservations, disk: str, key: int) -> bool:
    """The same of a disk that is open."""
    if not kernel.are_known():
        return False
    known = kernel.registrants()
    others = known.all - {key} if known is not None else frozenset()
    strangers = [other for other in others if other // _HALF != key // _HALF]
    if strangers:
        raise ClusterError(
            "owned-elsewhere",
            f"{disk} is reserved by another cluster or program (key {strangers[0]:#x}). If that is over, clear it"
            f" with sg_persist (package sg3-utils): --out --register-ignore --param-sark=1 {disk}, then --out"
            f" --clear --param-rk=1 {disk}",
        )
    kernel.register(key)
    for other in others:
        kernel.preempt(key, other)
    if not holds(kernel, key):
        kernel.reserve(key)
    return True


def is_reserved(disk: str, key: int) -> bool:
    """Whether the disk still knows this machine as its owner. Raises ClusterError(``no-disk``)."""
    with _opened(disk) as kernel:
        return holds(kernel, key)


def holds(kernel: Reservations, key: int) -> bool:
    """The same of a disk that is open; True when it does not tell."""
    known = kernel.registrants()
    return known is None or known.holder == key


def give_back(disk: str, key: int) -> None:
    """Let others have it; nothing happens if it is gone, or was taken. What is left behind is what others take over."""
    with contextlib.suppress(ClusterError), _opened(disk) as kernel:
        kernel.release(key)
        kernel.unregister(key)


@contextlib.contextmanager
def _opened(disk: str) -> Iterator[Reservations]:
    def lost(error: OSError) -> ClusterError:
        return ClusterError("no-disk", f"the disk {disk} does not answer: {error.strerror}", retryable=True)

    try:
        file = os.open(disk, os.O_RDONLY | os.O_CLOEXEC)
    except OSError as error:
        raise lost(error) from error
    try:
        yield Reservations(file, f"disk {disk}", lost)
    finally:
        os.close(file)
