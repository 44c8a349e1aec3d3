"""Which monitors of an earlier life of the service can have left something running on this machine.

A file in a monitor's folder names the boot of the kernel under which it was started last. It is removed when the
monitor has nothing any more and is to end. So a service that finds the present boot in such a file follows a life that
ended in another way; after a reboot of the machine nothing can be left.
"""

from __future__ import annotations

from pathlib import Path

_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")
_DEFAULT_DIRECTORY = "default"


def monitor_directory(run_dir: Path, monitor: str) -> Path:
    """Where a monitor keeps what belongs to it; the default monitor has an empty name."""
    return run_dir / (monitor or _DEFAULT_DIRECTORY)


def dirty_monitors(run_dir: Path) -> tuple[str, ...]:
    """The names of the monitors of which something may still run; in doubt, one is among them."""
    boot = _boot_id()
    if not run_dir.exists():
        return ()
    names = sorted(directory.name for directory in run_dir.iterdir() if _is_dirty(directory, boot))
    return tuple("" if name == _DEFAULT_DIRECTORY else name for name in names)


def mark_dirty(run_dir: Path, monitor: str) -> None:
    """The monitor will be started now. Raises OSError."""
    directory = monitor_directory(run_dir, monitor)
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    boot = _boot_id()
    if _is_dirty(directory, boot):
        return
    fresh = directory / "occupied.new"
    fresh.write_text(boot)
    # A service that dies here must not leave a file that says nothing.
    fresh.replace(_marker(directory))


def mark_clean(run_dir: Path, monitor: str) -> None:
    """The monitor has terminated everything and is not commanded any more."""
    _marker(monitor_directory(run_dir, monitor)).unlink(missing_ok=True)


def _is_dirty(directory: Path, boot: str) -> bool:
    try:
        return _marker(directory).read_text() == boot
    except (FileNotFoundError, NotADirectoryError):
        return False
    except (OSError, ValueError):
        return True


def _marker(directory: Path) -> Path:
    return directory / "occupied"


def _boot_id() -> str:
    return _BOOT_ID.read_text().strip()
