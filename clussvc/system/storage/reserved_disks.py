"""Storage fencing (I/O fencing): exclusive write access to a data disk through SCSI-3 persistent reservations (PR).

Each pair of resource and node has a *key*, whose upper half identifies the resource. A holder with the same upper half
is a node that ran the resource before. It is preempted, since the cluster has established that it has released the
resource or is down; a machine that was paused meanwhile finds its writes rejected. Any other holder is foreign and is
left alone.

A SCSI reservation covers the whole disk. It is therefore taken only if the file system is on the whole disk or on its
only partition, and only if the disk supports reservations.
"""

from __future__ import annotations

import contextlib
import errno
import hashlib
import os
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.ports.devices import Registrants
from clussvc.system.storage.multipath import maps
from clussvc.system.storage.multipath.paths import paths_of, read_registrants
from clussvc.system.storage.reservations import Reservations

_HALF: Final = 1 << 32
_SYSTEM: Final = Path("/sys")


def key_of(resource: str, node: str) -> int:
    """Return the reservation key of a resource on a node."""
    return _number(resource) * _HALF + _number(node)


def _number(text: str) -> int:
    return int.from_bytes(hashlib.sha256(text.encode()).digest()[:4], "big") | 1


def whole_disk(device: str, system: Path = _SYSTEM) -> str:
    """Return the disk that a file system on this device has to itself; empty if it is shared or the device is stacked.

    Multipath devices are reserved path by path; see :mod:`clussvc.system.storage.multipath.registration`.
    """
    number = os.stat(device).st_rdev
    directory = (system / "dev" / "block" / f"{os.major(number)}:{os.minor(number)}").resolve()
    if (directory / "partition").exists():
        directory = directory.parent
        if len(list(directory.glob("*/partition"))) > 1:
            return ""
    if (directory / "dm").exists():
        return ""
    return f"/dev/{directory.name.replace('!', '/')}"


def reports_reservations(device: str) -> bool | None:
    """Return whether the underlying disk reports its registrants, or None if the device is missing. Writes nothing."""
    try:
        if not stat.S_ISBLK(os.stat(device).st_mode):
            return None
        if found := maps.whole_map(device):
            return found.is_scsi() and _map_reports_reservations(found)
        if not (disk := whole_disk(device)):
            return False
        with _opened(disk) as kernel:
            return kernel.registrants() is not None
    except OSError, ClusterError:
        return None


def _map_reports_reservations(disk: maps.MultipathMap) -> bool:
    try:
        read_registrants(paths_of(disk))
    except OSError as error:
        if error.errno != errno.EOPNOTSUPP:
            raise
        return False
    return True


def reserve(disk: str, key: int) -> bool:
    """Reserve a disk for this node. Returns False if it does not support reservations.

    Raises ClusterError: ``owned-elsewhere`` if it has a foreign registrant, ``no-disk``.
    """
    with _opened(disk) as kernel:
        return take_over(kernel, disk, key)


def take_over(kernel: Reservations, disk: str, key: int) -> bool:
    """Like :func:`reserve`, for an open disk."""
    if not kernel.are_supported():
        return False
    known = kernel.registrants()
    others = former_owners(known, disk, key) if known is not None else frozenset()
    kernel.register(key)
    for other in others:
        _preempt(kernel, key, other)
    if (known := kernel.registrants()) is None or known.holder != key:
        kernel.reserve(key)
        known = kernel.registrants()
    # Every registrant may write, so holding the reservation is not enough.
    if known is not None and (former_owners(known, disk, key) or known.holder != key):
        keys = ", ".join(f"{registered:#x}" for registered in sorted(known.all)) or "none"
        raise ClusterError(
            "no-disk",
            f"{disk} is not reserved for this node alone after the takeover (keys: {keys}); check it with sg_persist",
            retryable=True,
        )
    return True


def former_owners(known: Registrants, disk: str, key: int) -> frozenset[int]:
    """Return the other nodes' keys for the same resource. Raises ClusterError(``owned-elsewhere``) for any other."""
    others = known.all - {key}
    foreign = [other for other in others if other // _HALF != key // _HALF]
    if foreign:
        raise ClusterError(
            "owned-elsewhere",
            f"{disk} is reserved by another cluster or program (key {foreign[0]:#x}). If that no longer uses it, "
            "clear the reservation with sg_persist (package sg3-utils): --out --register-ignore --param-sark=1 "
            f"{disk}, then --out --clear --param-rk=1 {disk}",
        )
    return others


def _preempt(kernel: Reservations, key: int, other: int) -> None:
    try:
        kernel.preempt(key, other)
    except ClusterError:
        # A former owner that discards its suspension may have unregistered just now.
        if (known := kernel.registrants()) is None or other in known.all:
            raise


def confirm_reservation(disk: str, key: int) -> None:
    """Verify that nobody has taken or cleared this machine's reservation. It never registers or preempts.

    Raises ClusterError: ``disk-lost``, ``no-disk``, and those of a refused reservation.
    """
    with _opened(disk) as kernel:
        confirm(kernel, disk, key)


def confirm(kernel: Reservations, disk: str, key: int) -> None:
    """Like :func:`confirm_reservation`, for an open disk."""
    known = kernel.registrants()
    if known is None:
        kernel.reserve(key)  # The holder may repeat this. A machine that was preempted is refused.
    elif known.holder != key or known.all != {key}:
        raise ClusterError("disk-lost", f"the reservation of {disk} was taken or cleared during the suspension")


def is_reserved(disk: str, key: int) -> bool:
    """Return whether this machine still holds the reservation. Raises ClusterError(``no-disk``)."""
    with _opened(disk) as kernel:
        return holds(kernel, key)


def holds(kernel: Reservations, key: int) -> bool:
    """Like :func:`is_reserved`, for an open disk."""
    if (known := kernel.registrants()) is not None:
        return known.holder == key
    try:
        kernel.reserve(key)  # The holder may repeat this. A machine that was preempted is refused.
    except ClusterError as error:
        if error.code != "reservation-conflict":
            raise
        return False
    return True


def release_reservation(disk: str, key: int) -> None:
    """Release the reservation. A missing disk or lost reservation is ignored; the next node preempts what is left."""
    with contextlib.suppress(ClusterError), _opened(disk) as kernel:
        kernel.release(key)
        kernel.unregister(key)


@contextlib.contextmanager
def _opened(disk: str) -> Iterator[Reservations]:
    def lost(error: OSError) -> ClusterError:
        return ClusterError("no-disk", f"the disk {disk} does not respond: {error.strerror}", retryable=True)

    try:
        file = os.open(disk, os.O_RDONLY | os.O_CLOEXEC)
    except OSError as error:
        raise lost(error) from error
    try:
        yield Reservations(file, f"disk {disk}", lost)
    finally:
        os.close(file)
