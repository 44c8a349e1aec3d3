"""apt and dnf: their command lines, their locks, and what they report about packages and reboots."""

from __future__ import annotations

import contextlib
import fcntl
import re
import shutil
import struct
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import ClassVar, Final

from clussvc.patching.node.host import ENVIRONMENT, QUERY_TIMEOUT_S, query

ROOT: Final = Path("/")
_FLOCK: Final = struct.Struct("hhqqi4x")
"""``struct flock``: type, whence, start, length and process id."""


class PackageManager(ABC):
    """A package manager. Its commands never ask, and fail if any repository is unreachable."""

    name: ClassVar[str]
    refresh: ClassVar[tuple[str, ...]]
    download: ClassVar[tuple[str, ...]]
    upgrade: ClassVar[tuple[str, ...]]
    lock_files: ClassVar[tuple[str, ...]]
    """Files on which it holds a POSIX lock while it works."""
    pid_files: ClassVar[tuple[str, ...]] = ()

    def __init__(self, root: Path = ROOT) -> None:
        self.root = root

    @abstractmethod
    def pending(self, timeout_s: float = QUERY_TIMEOUT_S) -> list[str] | None:
        """Return the packages that an upgrade would change, without refreshing the lists. None if that fails."""

    @abstractmethod
    def installed(self) -> Mapping[str, str]:
        """Return the versions of the installed packages."""

    @abstractmethod
    def updated_since(self, booted_s: float) -> list[str]:
        """Return the packages that were installed after that time, and that only a reboot puts to use."""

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


class Apt(PackageManager):
    """apt. An upgrade may install new packages, such as a kernel, but removes none, and keeps changed files in /etc."""

    _UPGRADE: Final = ("apt-get", "--quiet", "--yes", "--with-new-pkgs", "-o", "DPkg::Lock::Timeout=60", "upgrade")
    _CORE: Final = re.compile(r"(libc6|systemd|dbus|dbus-broker|libssl[0-9][^:]*|(intel|amd64)-microcode)(:.*)?")
    _UNFINISHED: Final = ("half-installed", "unpacked", "half-configured")

    name = "apt"
    refresh = ("apt-get", "--quiet", "-o", "APT::Update::Error-Mode=any", "update")
    download = (*_UPGRADE, "--download-only")
    upgrade = (
        *_UPGRADE,
        *("-o", "Dpkg::Options::=--force-confdef", "-o", "Dpkg::Options::=--force-confold", "-o", "Dpkg::Use-Pty=0"),
    )
    lock_files = (
        "var/lib/dpkg/lock-frontend",
        "var/lib/dpkg/lock",
        "var/lib/apt/lists/lock",
        "var/cache/apt/archives/lock",
    )

    def pending(self, timeout_s: float = QUERY_TIMEOUT_S) -> list[str] | None:
        simulated = query(*self._UPGRADE, "--simulate", timeout_s=timeout_s)
        # A package that an earlier failure has left unconfigured has only the second kind of line.
        names = re.findall(r"(?m)^(?:Inst|Conf) (\S+)", simulated.stdout)
        return None if simulated.returncode else sorted(set(names))

    def installed(self) -> Mapping[str, str]:
        listing = query("dpkg-query", "--show", "--showformat=${db:Status-Status} ${binary:Package} ${Version}\n")
        rows = (line.split() for line in listing.stdout.splitlines())
        present = (row for row in rows if len(row) == 3 and row[0] not in ("config-files", "not-installed"))
        return {
            name: f"{version} ({state})" if state in self._UNFINISHED else version for state, name, version in present
        }

    def updated_since(self, booted_s: float) -> list[str]:
        lists = (path for path in self.root.glob("var/lib/dpkg/info/*.list") if self._CORE.fullmatch(path.stem))
        return sorted({path.stem.partition(":")[0] for path in lists if path.stat().st_mtime > booted_s})


class Dnf(PackageManager):
    """dnf 4 or 5."""

    _DNF: Final = ("dnf", "--assumeyes", "--setopt=*.skip_if_unavailable=False", "--setopt=exit_on_lock=True")
    _CORE: Final = (
        "kernel",
        "kernel-core",
        "glibc",
        "systemd",
        "dbus",
        "dbus-broker",
        "linux-firmware",
        "microcode_ctl",
    )

    name = "dnf"
    refresh = (*_DNF, "--refresh", "makecache")
    download = (*_DNF, "upgrade", "--downloadonly")
    upgrade = (*_DNF, "upgrade")
    lock_files = ("var/lib/rpm/.rpm.lock", "usr/lib/sysimage/rpm/.rpm.lock", "run/dnf/rpmtransaction.lock")
    pid_files = ("var/lib/dnf/rpmdb_lock.pid", "var/cache/dnf/metadata_lock.pid", "var/cache/dnf/download_lock.pid")

    def pending(self, timeout_s: float = QUERY_TIMEOUT_S) -> list[str] | None:
        listing = query(*self._DNF, "--quiet", "--cacheonly", "check-update", timeout_s=timeout_s)
        names = re.findall(r"(?m)^(\S+)\.\w+\s+\S*[0-9]\S*\s+\S+ *$", listing.stdout)
        return {0: [], 100: sorted(set(names)) or ["(unknown)"]}.get(listing.returncode)

    def installed(self) -> Mapping[str, str]:
        listing = query("rpm", "--query", "--all", "--queryformat", "%{NAME} %{VERSION}-%{RELEASE}\n")
        versions: dict[str, set[str]] = {}
        for name, _, version in (line.partition(" ") for line in listing.stdout.splitlines()):
            versions.setdefault(name, set()).add(version)
        return {name: ",".join(sorted(several)) for name, several in versions.items()}

    def updated_since(self, booted_s: float) -> list[str]:
        # The plug-in may be missing, and dnf then has the same exit status as for a needed reboot.
        hint = query(*self._DNF, "--disablerepo=*", "needs-restarting", "-r")
        hinted = re.findall(r"(?m)^ +\* (\S+)", hint.stdout) if hint.returncode == 1 else []
        listing = query("rpm", "--query", "--queryformat", "%{NAME} %{INSTALLTIME}\n", *self._CORE)
        times = re.findall(r"(?m)^(\S+) ([0-9]+)$", listing.stdout)
        return sorted({*hinted, *(name for name, installed_s in times if int(installed_s) > booted_s)})


def find_manager() -> PackageManager | None:
    """Return the package manager of this machine. Debian can have dnf too, and Fedora apt with an empty database."""
    status = ROOT / "var/lib/dpkg/status"
    if shutil.which("apt-get", path=ENVIRONMENT["PATH"]) and status.exists() and status.stat().st_size:
        return Apt()
    return Dnf() if shutil.which("dnf", path=ENVIRONMENT["PATH"]) else None


def reboot_reason(manager: PackageManager | None, booted_s: float, root: Path = ROOT) -> str:
    """Return why the machine needs a reboot, or an empty string.

    Debian announces no kernel in /run/reboot-required, and may replace one without changing its name.
    """
    if any(kernel.lstat().st_ctime > booted_s for kernel in root.glob("boot/vmlinu[xz]-*")):
        return "a kernel was installed"
    updated = manager.updated_since(booted_s) if manager else []
    if updated:
        return f"{', '.join(updated[:5])} {'were' if updated[1:] else 'was'} updated"
    return "/run/reboot-required exists" if (root / "run/reboot-required").exists() else ""


def changed_packages(before: Mapping[str, str], after: Mapping[str, str]) -> list[str]:
    """Describe each package that was installed, upgraded or removed."""
    changed = (name for name in sorted(before.keys() | after.keys()) if before.get(name) != after.get(name))
    return [f"{name} {before.get(name, '(new)')} -> {after.get(name, '(removed)')}" for name in changed]
