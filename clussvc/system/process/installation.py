"""The directory of the running release, and the link to the installed one.

Each release is a Python environment in a directory named ``clussvc``, beside the link ``current``. Modules and helper
programs are loaded on demand, so a service must run from its release's own directory, whose files must not change.
"""

from __future__ import annotations

import os
import sys
import time
from pathlib import Path
from typing import Final

from clussvc import __version__

CHECK_INTERVAL_S: Final = 2.0


def _current_link() -> Path | None:
    link = Path(sys.prefix).parent / "current"
    return link if link.parent.name == "clussvc" and link.is_symlink() else None


def installed_prefix() -> Path:
    """Return the Python environment from which a service would start now."""
    link = _current_link()
    return Path(os.path.normpath(link.parent / link.readlink())) if link else Path(sys.prefix)


def releases() -> dict[str, str]:
    """Return the release that ``runs`` and the one that is ``installed``."""
    from importlib import metadata

    if _current_link():
        return {"runs": Path(sys.prefix).name, "installed": installed_prefix().name}
    return {"runs": __version__, "installed": metadata.version("clussvc")}


def resolve_own_release() -> None:
    """If the interpreter was started through the link ``current``, execute this program again from the link's target.

    Python does not resolve the link, so ``sys.path`` and ``sys.executable`` would follow it to the next release.
    """
    if _current_link() == Path(sys.prefix):
        python = installed_prefix() / Path(sys.executable).relative_to(sys.prefix)
        os.execv(python, [str(python), *sys.orig_argv[1:]])  # noqa: S606 -- this program itself


class InstalledFiles:
    """Detects that the running release or one of its libraries was replaced or deleted.

    An installer rewrites every file of a package, so only the ``__init__.py`` of each loaded package is compared, and
    at most once in ``CHECK_INTERVAL_S``.
    """

    def __init__(self) -> None:
        self._signatures = {path: _signature(path) for path in _package_files()}
        self._next_check_s = 0.0
        self._changed = ""

    def watch_release(self, release: str) -> None:
        """Also detect the deletion of the release from which monitors still run after an in-place restart."""
        if link := _current_link():
            path = str(link.parent / release / "pyvenv.cfg")
            self._signatures = {**self._signatures, path: _signature(path)}

    def changed(self) -> str:
        """Return the path of a file that has changed since the start, or an empty string."""
        now_s = time.monotonic()
        if now_s >= self._next_check_s:
            self._next_check_s = now_s + CHECK_INTERVAL_S
            changed = (path for path, signature in self._signatures.items() if _signature(path) != signature)
            self._changed = next(changed, "")
        return self._changed

    @property
    def problem(self) -> str:
        """A warning if a file has changed; otherwise empty."""
        path = self.changed()
        return path and f"the installed file {path} was replaced or deleted while the service runs"


def _package_files() -> list[str]:
    """Return the ``__init__.py`` of each loaded top-level package outside the standard library."""
    paths = []
    for name, module in sys.modules.copy().items():
        if "." in name or name.startswith("_") or name in sys.stdlib_module_names:
            continue
        path = getattr(module, "__file__", None) or ""
        if path.endswith("/__init__.py"):
            paths.append(path)
    return paths


def _signature(path: str) -> tuple[int, int] | None:
    """Return the size and the modification time. Reinstalling the same .deb or RPM changes only the inode."""
    try:
        status = os.stat(path)
    except OSError:
        return None
    return status.st_size, status.st_mtime_ns
