"""systemd drop-in override for a unit that the cluster manages. It is below /run, so a reboot removes it.

- ``Restart=no``: the cluster restarts the unit, counts the failures, and may fail over. It would not notice a restart
  by systemd.
- ``StartLimitIntervalSec=0``: for the same reason, systemd must not refuse a start because of its rate limit.
- ``Before=`` the cluster service: systemd stops units in reverse order, so at a shutdown the unit is left to the
  cluster, which moves its group. Ordered *after* the cluster service, it would be stopped first, outside the cluster's
  control. This is left out if it would close a cycle: ``late`` names the units that come after the cluster service.
- ``RemainAfterExit=yes`` for ``Type=oneshot``: the unit stays active until the cluster stops it. Otherwise it would
  become inactive as soon as it had succeeded, and appear to have failed.
- ``EnvironmentFile=`` an empty *guard* file, for a unit with ``ExecStop``: systemd reads it before each command of the
  unit, and does not run the command if it is missing. Renaming it blocks the commands of a suspended unit at once.

A unit that runs on demand gets only the order. The file also opens the start guard (:mod:`.unit_guard`), and tells
``ExecStopPost`` of packaging/clussvc.service which units to end.

systemd reads the file when it loads the unit. A unit that is already loaded needs a ``daemon-reload``, which takes
tenths of a second and blocks all requests. It is therefore done only when needed, and once for all units that wait for
it. The file's name is derived from its content and its modification time is constant, so systemd recognises a file that
it has read before.
"""

from __future__ import annotations

import contextlib
import hashlib
import re
import threading
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.resources.types.service import systemctl
from clussvc.resources.types.service.systemctl import Systemctl, UnitStatus
from clussvc.system.files import replace_file
from clussvc.system.process.cgroups import MONITORS_UNIT_PREFIX

RELOAD_TIMEOUT_MS: Final = 20_000
DATE_S: Final = 946_684_800
"""The modification time of all overrides, older than any unit file."""
STEM: Final = "zz-clussvc"
"""Prefix of the override's file name. It sorts last, because drop-ins are read in name order and the last
setting wins.
"""
BLOCKED: Final = ".suspended"
"""The suffix of a guard file while the unit's commands are blocked."""

_reloading = threading.Lock()


def own_unit() -> str:
    """Return the unit of the service that this process belongs to."""
    with contextlib.suppress(OSError):
        found = re.search(r"/([^/\n]+\.service)(/|$)", Path("/proc/self/cgroup").read_text(), re.MULTILINE)
        if found:
            return found[1].removeprefix(MONITORS_UNIT_PREFIX)
    return "clussvc.service"


def write(units: Sequence[UnitStatus], late: frozenset[str]) -> None:
    """Write the overrides of these units. Raises ClusterError ``override-failed``."""
    for unit in units:
        path, text = _file(unit, late)
        try:
            if unit.stop_commands:
                _create_guard(unit.id)
            _write(path, text)
        except OSError as error:
            raise ClusterError("override-failed", f"{path} cannot be written: {error.strerror}") from error


def mark(names: Iterable[str]) -> None:
    """Give these units an empty override, so that they end at once with a killed cluster service."""
    for name in names:
        with contextlib.suppress(OSError):  # The undo record names them too.
            _write(drop_in_directory(name) / f"{STEM}-helper.conf", "[Unit]\n")


def exists(name: str) -> bool:
    """Return whether a unit has an override. ``systemctl revert`` deletes it."""
    return any(drop_in_directory(name).glob(f"{STEM}-*.conf"))


def is_loaded(unit: UnitStatus, late: frozenset[str]) -> bool:
    """Return whether systemd has loaded the unit's override."""
    return str(_file(unit, late)[0]) in unit.drop_ins


def load(client: Systemctl, units: Sequence[UnitStatus], late: frozenset[str]) -> None:
    """Make systemd load the overrides. Raises ClusterError: ``override-failed``, ``cannot-ask``."""
    paths = {unit.id: str(_file(unit, late)[0]) for unit in units}
    _reload_unless(client, units, lambda unit: paths.get(unit.id) in unit.drop_ins)


def remove(names: Iterable[str]) -> None:
    """Remove the overrides of the named units. Loaded ones stay in effect until ``reload_without``."""
    for name in names:
        directory = drop_in_directory(name)
        with contextlib.suppress(OSError):
            for path in directory.glob(f"{STEM}-*"):
                path.unlink(missing_ok=True)
            directory.rmdir()


def block_commands(name: str) -> None:
    """Keep systemd from running any command of a unit that has a guard. Raises OSError."""
    if not are_commands_blocked(name):
        _guard(name).rename(_guard(name).with_suffix(BLOCKED))


def are_commands_blocked(name: str) -> bool:
    """Return whether ``block_commands`` is in effect."""
    return _guard(name).with_suffix(BLOCKED).exists()


def allow_commands(names: Iterable[str]) -> None:
    """Undo ``block_commands``. The guard is never deleted, because a removed override may still be loaded."""
    for name in names:
        with contextlib.suppress(FileNotFoundError):
            _guard(name).with_suffix(BLOCKED).rename(_guard(name))


def _create_guard(name: str) -> None:
    allow_commands([name])
    _guard(name).parent.mkdir(mode=0o755, exist_ok=True)
    _guard(name).touch(mode=0o644)


def _guard(name: str) -> Path:
    # systemd treats the path as a pattern, in which the backslashes of a unit name would be lost.
    return systemctl.SYSTEMD_DIRECTORY.parent / "clussvc" / (name.replace("\\", "+") + ".env")


def reload_without(client: Systemctl, units: Sequence[UnitStatus]) -> None:
    """Make systemd drop the removed overrides. Raises ClusterError: ``override-failed``, ``cannot-ask``."""
    _reload_unless(client, units, lambda unit: not any(f"/{STEM}-" in path for path in unit.drop_ins))


def _reload_unless(client: Systemctl, units: Sequence[UnitStatus], is_expected: Callable[[UnitStatus], bool]) -> None:
    """Run ``daemon-reload`` unless all these units satisfy ``is_expected``, now or after a query has loaded them."""
    names = [unit.id for unit in units]
    if all(map(is_expected, units)) or all(map(is_expected, client.show(names))):
        return
    with _reloading:
        # The previous holder of the lock may have reloaded for us as well.
        if all(map(is_expected, client.show(names))):
            return
        reload(client)


def reload(client: Systemctl) -> None:
    """Make systemd read all unit files again. Raises ClusterError ``override-failed``."""
    status, output = client.call("daemon-reload", limit_ms=RELOAD_TIMEOUT_MS)
    if status != 0:
        raise ClusterError("override-failed", f"systemctl daemon-reload failed: {output or '-'}")


def _file(unit: UnitStatus, late: frozenset[str]) -> tuple[Path, str]:
    """Return the path and text of a unit's override."""
    lines = ["# Written by the cluster service while it has this unit.", "[Unit]"]
    if unit.connections:
        lines.append(f"# Connections: {unit.connections}")
    if not unit.on_demand:
        lines.append("StartLimitIntervalSec=0")
    if late.isdisjoint(unit.after):
        lines.append(f"Before={own_unit()}")
    if unit.id.endswith(".service") and not unit.on_demand:
        lines += ["[Service]", "Restart=no"]
        if unit.type == "oneshot":
            lines.append("RemainAfterExit=yes")
        if unit.stop_commands:
            lines.append(f"EnvironmentFile={_guard(unit.id)}")
    text = "\n".join(lines) + "\n"
    return drop_in_directory(unit.id) / f"{STEM}-{hashlib.sha256(text.encode()).hexdigest()[:8]}.conf", text


def _write(path: Path, text: str) -> None:
    with contextlib.suppress(FileNotFoundError):
        if path.read_text() == text:
            return
    path.parent.mkdir(mode=0o755, exist_ok=True)
    replace_file(path, text.encode(), temporary=path.with_suffix(".new"), modified_s=DATE_S)
    for old in set(path.parent.glob(f"{STEM}-*")) - {path}:
        old.unlink(missing_ok=True)


def drop_in_directory(unit_id: str) -> Path:
    """Return the directory of a unit's override."""
    return systemctl.SYSTEMD_DIRECTORY / f"{unit_id}.d"
