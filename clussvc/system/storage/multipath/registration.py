"""The reservation of a data disk that has several paths.

Every path registers the node's key, and one of them holds the reservation. Its type lets all registered paths write.
PREEMPT names a key, so it removes all paths of the former owner in one step, including those that are down.

Any path that registers can write. Only :func:`take_over` may therefore register without a condition; it acts on the
group's assignment in the log. A later registration goes through :func:`admit`.
"""

from __future__ import annotations

import contextlib
import errno
from collections.abc import Sequence
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.system.storage.multipath.paths import ANSWER_LIMIT_S, Call, DiskPath, call_all, responders
from clussvc.system.storage.protocols import scsi
from clussvc.system.storage.reserved_disks import former_owners

GRACE_S: Final = 1.0
"""How long a takeover waits for further paths after the first has answered. Slower ones are admitted later."""
RELEASE_GRACE_S: Final = 0.02
ATTEMPTS: Final = 4
"""Rounds of reading and preempting. A former owner may release the disk between the two."""


def take_over(paths: Sequence[DiskPath], disk: str, key: int, grace_s: float = GRACE_S) -> set[str]:
    """Reserve the disk, and return the names of the registered paths; none if the disk has no reservations.

    Raises ClusterError: ``owned-elsewhere`` if it has a foreign registrant, ``no-disk``.
    """
    try:
        answers = responders(paths, grace_s)
        former_owners(answers[0].result(), disk, key)
        calls = call_all([each.path for each in answers], lambda path: _register(path, key), grace_s=ANSWER_LIMIT_S)
        if not answers[0].result().all and all(each.is_unsupported for each in calls):
            return set()
        # A registration that is still under way could take effect after this node has been preempted.
        if not all(each.wait(0) for each in calls):
            raise OSError(errno.ETIMEDOUT, "a path has not answered the registration")
        registered = [each.path for each in calls if each.succeeded and each.result()]
        for path in registered:
            with contextlib.suppress(OSError):
                if Call(path, lambda path: seize(path, disk, key)).result(ANSWER_LIMIT_S):
                    return {each.name for each in registered}
        raise OSError(errno.EIO, "it accepts the reservation on none of its paths")
    except OSError as error:
        if error.errno == errno.EOPNOTSUPP:
            return set()
        raise ClusterError(
            "no-disk", f"the disk {disk} cannot be reserved: {error.strerror}", retryable=True
        ) from error


def _register(path: DiskPath, key: int) -> bool:
    return path.send(scsi.REGISTER_AND_IGNORE, 0, key)


def unregister(path: DiskPath, key: int) -> bool:
    """Remove this key. The path keeps the key of another program."""
    return path.send(scsi.REGISTER, key, 0)


def preempt(path: DiskPath, key: int, victim: int) -> bool:
    """Remove another node's key, and cancel its outstanding commands if the disk can. False means a conflict."""
    try:
        return path.send(scsi.PREEMPT_AND_ABORT, key, victim)
    except OSError as error:
        if error.errno != errno.EOPNOTSUPP:
            raise
    return path.send(scsi.PREEMPT, key, victim)


def seize(path: DiskPath, disk: str, key: int) -> bool:
    """Preempt all former owners through a registered path, and return whether only this key is left, as the holder."""
    for _ in range(ATTEMPTS):
        known = path.registrants()
        others = former_owners(known, disk, key)
        if not others and known.holder == key:
            return True
        for other in others:
            preempt(path, key, other)
        if known.holder not in others:
            path.send(scsi.RESERVE, key)
    return False


def admit(path: DiskPath, key: int) -> bool:
    """Register a further path if this node still holds the reservation; otherwise leave it unregistered.

    The node may be preempted just before the registration, which only the second query reveals. The caller must
    therefore keep all writes away from the path until this has returned. After an OSError it must be called again.
    """
    if path.registrants().holder == key and _register(path, key) and path.registrants().holder == key:
        return True
    unregister(path, key)
    return False


def is_registered(path: DiskPath, key: int) -> bool:
    """Return whether the path has this key, by replacing the key with itself. That never registers a path."""
    return path.send(scsi.REGISTER, key, key)


def release(paths: Sequence[DiskPath], key: int, limit_s: float) -> None:
    """Remove the key from all paths, in three steps of at most ``limit_s``. The next owner preempts what is left."""
    try:
        answers = responders(paths, RELEASE_GRACE_S, limit_s)
    except OSError:
        return
    working = [each.path for each in answers]
    if answers[0].result().holder == key:
        # Preempting its own key makes a path the holder, and unregisters all others, including those that are down.
        call_all(working, lambda path: path.send(scsi.PREEMPT, key, key), grace_s=limit_s, limit_s=limit_s)
    call_all(working, lambda path: unregister(path, key), grace_s=limit_s, limit_s=limit_s)
