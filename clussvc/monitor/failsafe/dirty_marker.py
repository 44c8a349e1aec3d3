"""Dirty markers, which show the monitors of an earlier service process that may have left something running.

A file in each monitor's directory holds the kernel boot id under which the monitor was last started. It is removed when
the monitor runs nothing and is about to exit. A marker with the current boot id therefore indicates an unclean exit.
After a reboot nothing can be left.
"""

from __future__ import annotations

from pathlib import Path

from clussvc.system.files import replace_file
from clussvc.system.process.procfs import boot_id

_DEFAULT_DIRECTORY = "default"


def monitor_directory(run_dir: Path, monitor: str) -> Path:
    """Return the directory of a monitor. The default monitor has an empty name."""
    return run_dir / (monitor or _DEFAULT_DIRECTORY)


def dirty_monitors(run_dir: Path) -> tuple[str, ...]:
    """Return the names of the monitors that may have left something running, including doubtful cases."""
    boot = boot_id()
    if not run_dir.exists():
        return ()
    names = sorted(directory.name for directory in run_dir.iterdir() if _is_dirty(directory, boot))
    return tuple("" if name == _DEFAULT_DIRECTORY else name for name in names)


def mark_dirty(run_dir: Path, monitor: str) -> None:
    """Set the marker before a monitor is started. Raises OSError."""
    directory = monitor_directory(run_dir, monitor)
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    boot = boot_id()
    if _is_dirty(directory, boot):
        return
    # A service that dies here must not leave an empty marker.
    replace_file(_marker(directory), boot.encode())


def mark_clean(run_dir: Path, monitor: str) -> None:
    """Remove the marker of a monitor that has terminated everything and gets no more commands."""
    _marker(monitor_directory(run_dir, monitor)).unlink(missing_ok=True)


def _is_dirty(directory: Path, boot: str) -> bool:
    try:
        return _marker(directory).read_text() == boot
    except FileNotFoundError, NotADirectoryError:
        return False
    except OSError, ValueError:
        return True


def _marker(directory: Path) -> Path:
    return directory / "occupied"
