"""What a patch job needs from a package manager."""

from __future__ import annotations

import contextlib
import fcntl
import struct
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import ClassVar, Final

from clussvc.model.patching.inventory import Updates
from clussvc.rollouts.patching.node.host import QUERY_TIMEOUT_S

ROOT: Final = Path("/")
_FLOCK: Final = struct.Struct("hhqqi4x")
"""``struct flock``: type, whence, start, length and process id."""


class PackageManager(ABC):
    """A package manager. Its commands never ask, and fail if any repository is unreachable."""

    name: ClassVar[str]
    lock_files: ClassVar[tuple[str, ...]]
    """Files on which it holds a POSIX lock while it works."""
    pid_files: ClassVar[tuple[str, ...]] = ()

    def __init__(self, root: Path = ROOT) -> None:
        self.root = root

    @abstractmethod
    def refresh(self) -> tuple[str, ...]:
        """Return the command that refreshes the package lists. No other command does."""

    @abstractmethod
    def download(self) -> tuple[str, ...]:
        """Return the command that downloads the updates."""

    @abstractmethod
    def upgrade(self) -> tuple[str, ...]:
        """Return the command that installs the updates."""

    @abstractmethod
    def pending(self, timeout_s: float = QUERY_TIMEOUT_S) -> Mapping[str, str] | None:
        """Return the versions that an upgrade would install, or None if that fails."""

    @abstractmethod
    def offered(self) -> Mapping[str, str]:
        """Return the newer versions of installed packages, whatever keeps them back. An unknown version is empty."""

    @abstractmethod
    def installed(self) -> Mapping[str, str]:
        """Return the versions of the installed packages, as the report shows them."""

    @abstractmethod
    def versions(self) -> Mapping[str, str]:
        """Return one version of each installed package, in the terms of :meth:`pending`."""

    @abstractmethod
    def updated_since(self, booted_s: float) -> list[str]:
        """Return the packages that were installed after that time, and that only a reboot puts to use."""

    def updates(self) -> Updates | None:
        """Return what an upgrade would install and leave out, or None if that is unknown."""
        pending = self.pending()
        if pending is None:
            return None
        kept_back = (name for name, version in self.offered().items() if pending.get(name) != version)
        return Updates(versions=pending, kept_back=tuple(sorted(kept_back)))

    def lock_holder(self) -> str:
        """Describe the process that has locked the package manager, or return an empty string."""
        for pid in self._lockers():
            with contextlib.suppress(OSError):
                return f"{Path(f'/proc/{pid}/comm').read_text().strip()} (process {pid})" if pid > 0 else "a process"
        return ""

    def _lockers(self) -> Iterator[int]:
        for name in self.lock_files:
            with contextlib.suppress(OSError), (self.root / name).open("rb") as lock:
                answer = fcntl.fcntl(lock, fcntl.F_GETLK, _FLOCK.pack(fcntl.F_WRLCK, 0, 0, 0, 0))
                kind, *_, pid = _FLOCK.unpack(answer)
                if kind != fcntl.F_UNLCK:
                    yield pid
        for name in self.pid_files:
            with contextlib.suppress(OSError, ValueError):
                yield int((self.root / name).read_text())
