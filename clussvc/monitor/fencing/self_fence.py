"""Self-fencing: how a machine resets itself when a resource cannot be terminated in time (rule R4).

``self_fence`` in the node configuration file lists the methods. All are used in quick succession, because it is not
known in advance which still work on a machine in that state:

* ``sysrq`` resets the machine immediately, without syncing (the kernel's sysrq ``b``).
* ``watchdog[:DEVICE[:SECONDS]]`` stops feeding a watchdog, which also resets a machine whose service hangs.
* Anything else is a shell command.

Other cluster managers call this node suicide. The watchdog method resembles diskless SBD; there is no poison pill on a
shared disk.
"""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.monitor.fencing.watchdog import DEFAULT_DEVICE, DEFAULT_TIMEOUT_S, TIMEOUT_S_MAX

SYSRQ: Final = Path("/proc/sysrq-trigger")
PAUSE_S: Final = 1.0
"""Time for one method to take effect before the next is used."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SelfFenceMethod:
    """One parsed entry of ``self_fence``."""

    kind: str
    """``sysrq``, ``watchdog`` or ``command``."""
    command: str = ""
    device: Path = DEFAULT_DEVICE
    timeout_s: int = DEFAULT_TIMEOUT_S

    def __str__(self) -> str:
        return {"command": f"the command {self.command!r}", "watchdog": f"the watchdog {self.device}"}.get(
            self.kind, self.kind
        )


def parse_methods(entries: Sequence[str]) -> tuple[SelfFenceMethod, ...]:
    """Parse the entries of ``self_fence``. Raises ClusterError(``self-fence-bad``), which names the entry."""
    found = [_parse(entry.strip()) for entry in entries if entry.strip().casefold() not in ("", "none")]
    if sum(means.kind == "watchdog" for means in found) > 1:
        raise ClusterError("self-fence-bad", "self_fence lists two watchdogs; only one is supported")
    return tuple(found)


def _parse(entry: str) -> SelfFenceMethod:
    if entry.casefold() == "sysrq":
        return SelfFenceMethod(kind="sysrq")
    kind, _, rest = entry.partition(":")
    if kind.casefold() != "watchdog":
        return SelfFenceMethod(kind="command", command=entry)
    device, _, seconds = rest.partition(":")
    timeout_s = int(seconds) if seconds.isdecimal() else 0 if seconds else DEFAULT_TIMEOUT_S
    if not 1 <= timeout_s <= TIMEOUT_S_MAX or (device and not device.startswith("/")):
        raise ClusterError(
            "self-fence-bad",
            f"self_fence: {entry!r} is not watchdog, watchdog:/dev/DEVICE or watchdog:/dev/DEVICE:SECONDS with"
            f" 1 to {TIMEOUT_S_MAX} seconds",
        )
    return SelfFenceMethod(kind="watchdog", device=Path(device) if device else DEFAULT_DEVICE, timeout_s=timeout_s)


def problem_of(means: SelfFenceMethod, *, sysrq: Path = SYSRQ) -> str:
    """Return why a method evidently cannot work on this machine, or an empty string.

    Watchdogs are not checked here, because opening one arms it.
    """
    if means.kind == "sysrq" and not os.access(sysrq, os.W_OK):
        return f"{sysrq} is not writable; the service must run as root on a kernel with sysrq"
    if means.kind == "command":
        try:
            argv = list(shlex.shlex(means.command, posix=True, punctuation_chars=True))
        except ValueError as error:
            return f"it is not a valid shell command ({error})"
        if argv and "=" not in argv[0] and shutil.which(argv[0]) is None and argv[0] not in _BUILT_IN:
            return f"program {argv[0]!r} was not found"
    return ""


def _run(command: str) -> None:
    """Run the administrator's command as written. No caller waits for it."""
    subprocess.run(command, shell=True, start_new_session=True, check=False)  # noqa: S602


_BUILT_IN: Final = frozenset({"exec", "echo", "kill", "exit", "ulimit", "cd", "(", "{", "[", ":", ".", "if", "for"})
"""Shell built-ins and keywords that a command may start with."""


def fence_self(
    means: Sequence[SelfFenceMethod],
    *,
    expire_watchdog: Callable[[], int | None],
    report: Callable[[str, str], None],
    sysrq: Path = SYSRQ,
    pause_s: float = PAUSE_S,
) -> None:
    """Reset this machine. Returns only if no method has taken effect yet.

    ``report(method, outcome)`` is called for each method. The watchdog always goes first, because it takes longest.
    """
    for each in sorted(means, key=lambda one: one.kind != "watchdog"):
        try:
            if each.kind == "watchdog":
                left_s = expire_watchdog()
                report(str(each), f"it resets the machine within {left_s} s" if left_s else "it is no longer fed")
                continue
            if each.kind == "sysrq":
                trigger = os.open(sysrq, os.O_WRONLY | os.O_CLOEXEC)
                os.write(trigger, b"b")
                os.close(trigger)
            else:
                threading.Thread(target=_run, args=(each.command,), name="self-fence-command", daemon=True).start()
            report(str(each), "it was triggered")
        except OSError as error:
            report(str(each), f"it failed: {error.strerror}")
            continue
        time.sleep(pause_s)
