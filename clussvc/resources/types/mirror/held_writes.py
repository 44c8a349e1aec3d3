"""Unmounting a mirrored disk whose writes DRBD holds, without acknowledging them.

A node that has lost its lease cannot remove its peer from the in-sync set, so it must not let writes succeed alone. But
a file system cannot be unmounted while they are held, and DRBD cannot fail a held write that the local disk has done.
So everything that could pass the success on is stopped first: the file system is shut down, its users are killed, and
the disk is detached, which fails all further requests.
"""

from __future__ import annotations

import contextlib
import os
import signal
import threading
import time
from collections.abc import Callable
from concurrent.futures import wait
from typing import Final

from clussvc.model.errors import ClusterError, error_text
from clussvc.plugin.types.base import STILL_RUNNING
from clussvc.resources.types.mirror.rules import Disk
from clussvc.resources.types.mirror.status import read_state
from clussvc.system.storage import holders, mounts
from clussvc.system.storage.drbd import Device
from clussvc.system.storage.unmounting import SHUTDOWN, WITHOUT_LOG, control_file_system
from clussvc.system.threads import in_thread

POLL_S: Final = 0.01
RETRY_S: Final = 0.5
SHUTDOWN_S: Final = 0.02
"""The shutdown takes effect at once, but ext4 then waits for a write of its own."""
DRAIN_S: Final = 0.5
"""How long the local disk may take to complete its requests before it is detached."""


def unmount(
    device: Device, release: Callable[[], None], *, is_overdue: Callable[[], bool], on_detach: Callable[[], None]
) -> None:
    """Call ``release``, which unmounts the device. Once ``is_overdue``, stop waiting for the peer.

    Raises the errors of ``release``, and ClusterError(``still-running``).
    """
    done = in_thread("unmount", release)
    while not done.done() and not is_overdue():
        wait([done], POLL_S)
    abandoned = False
    while not done.done():
        try:
            abandoned = abandoned or _abandon(device, on_detach)
        except (ClusterError, OSError) as error:
            raise ClusterError(
                STILL_RUNNING, f"the writes to {device.path} cannot be ended: {error_text(error)}"
            ) from error
        wait([done], RETRY_S)
    if abandoned and done.exception() is not None:
        release()  # Its users could not be killed while their writes were held.
    else:
        done.result()


def _abandon(device: Device, on_detach: Callable[[], None]) -> bool:
    """Drop the link, and end the writes that are then held. Return whether DRBD held writes."""
    device.disconnect()
    state = read_state(device)
    if state is None or not state.held:
        return False
    _stop_users(device)
    deadline_s = time.monotonic() + DRAIN_S
    while state is not None and state.local_requests and time.monotonic() < deadline_s:
        state = read_state(device)
    on_detach()
    if state is not None and state.disk is not Disk.MISSING:
        device.detach()
    device.resume()
    return True


def _stop_users(device: Device) -> None:
    """Shut the file system down, and kill its users. A killed process does not return from its system call."""
    mounted = [each for each in mounts.mounts() if each.source.startswith("/") and each.shows(device.path)]
    if mounted:
        request = (mounted[0].point, SHUTDOWN, WITHOUT_LOG)
        thread = threading.Thread(target=control_file_system, args=request, name="shutdown", daemon=True)
        thread.start()
        thread.join(SHUTDOWN_S)
    identity = holders.FileSystemIdentity(
        devices=frozenset({os.stat(device.path).st_rdev}),  # unguarded: a block device
        mount_ids=frozenset(each.number for each in mounted),
        subvolumes=False,
    )
    for pid in holders.file_system_users(identity):
        if pid not in (1, os.getpid()):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
