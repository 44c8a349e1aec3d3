"""Checks that the interpreter and the kernel offer what the service needs.

Features are probed instead of comparing versions, because distributions backport them and sandboxes withhold them.
"""

from __future__ import annotations

import errno
import importlib
import os
import sys
from collections.abc import Callable
from typing import Final

from clussvc.model.errors import ClusterError

OPTIONAL_MODULES: Final = ("ctypes", "sqlite3", "ssl", "zlib")
"""The modules that a build of Python silently omits if their libraries' headers are missing."""

_REFUSALS: Final = frozenset({errno.ENOSYS, errno.EPERM, errno.EACCES, errno.EINVAL, errno.ENODEV})


def check_platform() -> None:
    """Raise ``unsupported-python`` or ``unsupported-kernel`` if the service cannot run here."""
    if missing := [name for name in OPTIONAL_MODULES if not _can_import(name)]:
        raise ClusterError(
            "unsupported-python",
            f"{sys.executable} was built without {', '.join(missing)}. Install the clussvc package, which has its own"
            " Python, or use a complete Python 3.15 or newer",
        )
    if refused := _refused_calls():
        raise ClusterError(
            "unsupported-kernel",
            f"Linux {os.uname().release} refuses system calls that the service needs ({'; '.join(refused)}). Use"
            " Linux 5.3 or newer; in a container or an emulator, allow these calls",
        )


def _can_import(name: str) -> bool:
    try:
        importlib.import_module(name)
    except ImportError:
        return False
    return True


def _refused_calls() -> list[str]:
    from clussvc.system import syscalls  # It needs ctypes.

    def signal_self() -> None:
        pidfd = syscalls.pidfd_open(os.getpid())
        try:
            syscalls.pidfd_send_signal(pidfd, 0)
        finally:
            os.close(pidfd)

    probes: tuple[Callable[[], object], ...] = (
        signal_self,
        lambda: os.close(syscalls.memfd_create("probe")),
        lambda: os.close(syscalls.make_boottime_timer()),
        syscalls.is_subreaper,
    )
    refused = []
    for probe in probes:
        try:
            probe()
        except OSError as error:
            # Other errors, such as a lack of descriptors, say nothing about the kernel.
            if error.errno in _REFUSALS:
                refused.append(str(error.strerror))
    return refused
