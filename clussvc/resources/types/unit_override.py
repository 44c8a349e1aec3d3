"""What the cluster changes about a unit while it has it, in a file below /run that is gone after a boot.

- ``Restart=no``: the cluster restarts it, counts that, and may do so elsewhere. systemd would do it behind its back.
- ``StartLimitIntervalSec=0``: for the same reason systemd must not refuse a start as one too many.
- ``Before=`` the cluster service: systemd stops in the opposite order, so at a shutdown the unit is left to the
  cluster, which hands its group over. Ordered *after* the cluster service it would be stopped first, beside it.
- ``RemainAfterExit=yes`` for ``Type=oneshot``: what was done stays done until the cluster undoes it; such a unit
  would be inactive as soon as it had succeeded, and so look dead.

systemd reads the file when it loads the unit. One that is loaded already needs a ``daemon-reload``, which takes tenths
of a second and answers nobody meanwhile; so it is done only when needed, and once for all that wait for it. The file's
name tells its content, and its date never changes, so systemd knows one that it has read before.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import re
import threading
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.resources.types import systemctl
from clussvc.resources.types.systemctl import Systemctl, Unit

RELOAD_LIMIT_MS: Final = 20_000
DATE_S: Final = 946_684_800
"""The date of all files, older than any unit file."""
STEM: Final = "zz-clussvc"
"""Files are read in the order of their names, and the last word counts."""

_reloading = threading.Lock()


def own_unit() -> str:
    """The unit that this process belongs to."""
    with contextlib.suppress(OSError):
        found = re.search(r"/([^/\n]+\.service)(/|$)", Path("/proc/self/cgroup").read_text(), re.MULTILINE)
        if found:
            return found[1]
    return "clussvc.service"


def write(units: Sequence[Unit]) -> None:
    """Write the files of these units. Raises ClusterError ``override-failed``."""
    for unit in units:
        path, text = _file(unit)
        try:
            _write(path, text)
        except OSError as error:
            raise ClusterError("override-failed", f"{path} cannot be written: {error.strerror}") from error


def in_force(unit: Unit) -> bool:
    """Whether systemd has read the file."""
    return str(_file(unit)[0]) in unit.drop_ins


def put_in_force(ask: Systemctl, units: Sequence[Unit]) -> None:
    """Have systemd read what was written. Raises ClusterError: ``override-failed``, ``cannot-ask``."""
    _reload_unless(ask, units, in_force)


def remove(names: Iterable[str]) -> None:
    """Remove the files of the units of these names; for a loaded one they stay in force until ``reload_without``."""
    for name in names:
        folder = _folder(name)
        with contextlib.suppress(OSError):
            for path in folder.glob(f"{STEM}-*"):
                path.unlink(missing_ok=True)
            folder.rmdir()


def reload_without(ask: Systemctl, units: Sequence[Unit]) -> None:
    """Have systemd forget what was removed. Raises ClusterError: ``override-failed``, ``cannot-ask``."""
    _reload_unless(ask, units, lambda unit: not any(f"/{STEM}-" in path for path in unit.drop_ins))


def _reload_unless(ask: Systemctl, units: Sequence[Unit], right: Callable[[Unit], bool]) -> None:
    """Reload the units of this machine unless all of these are as they should be, or become so by being looked at."""
    names = [unit.id for unit in units]
    if all(map(right, units)) or all(map(right, ask.show(names))):
        return
    with _reloading:
        # Whoever was first may have reloaded for us as well.
        if all(map(right, ask.show(names))):
            return
        status, output = ask.call("daemon-reload", limit_ms=RELOAD_LIMIT_MS)
        if status != 0:
            raise ClusterError("override-failed", f"systemd does not read its units anew: {output or '-'}")


def _file(unit: Unit) -> tuple[Path, str]:
    """Path and text."""
    lines = ["# Written by the cluster service while it has this unit.", "[Unit]", "StartLimitIntervalSec=0"]
    cluster = own_unit()
    if cluster not in unit.after:
        lines.append(f"Before={cluster}")
    if unit.id.endswith(".service"):
        lines += ["[Service]", "Restart=no"]
        if unit.type == "oneshot":
            lines.append("RemainAfterExit=yes")
    text = "\n".join(lines) + "\n"
    return _folder(unit.id) / f"{STEM}-{hashlib.sha256(text.encode()).hexdigest()[:8]}.conf", text


def _write(path: Path, text: str) -> None:
    with contextlib.suppress(FileNotFoundError):
        if path.read_text() == text:
            return
    path.parent.mkdir(mode=0o755, exist_ok=True)
    for old in path.parent.glob(f"{STEM}-*"):
        old.unlink(missing_ok=True)
    scratch = path.with_suffix(".new")
    scratch.write_text(text)
    os.utime(scratch, (DATE_S, DATE_S))
    scratch.replace(path)


def _folder(unit_id: str) -> Path:
    return systemctl.SYSTEMD_FOLDER / f"{unit_id}.d"
