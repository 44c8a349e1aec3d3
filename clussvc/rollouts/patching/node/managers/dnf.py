"""dnf 4 and 5."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import ClassVar, Final

from clussvc.rollouts.patching.node.host import QUERY_TIMEOUT_S, query
from clussvc.rollouts.patching.node.managers.rpm import RPM_LOCKS, RpmManager

_STRICT: Final = "--setopt=*.skip_if_unavailable=False"
_VERSION: Final = r"(?:[0-9]+:)?(\S+-\S+)"
_INBOUND: Final = re.compile(r"(?m)^(?:Upgrading|Installing|Downgrading)[^:\n]*:\n((?: .*\n)+)")
"""A section of the transaction table. dnf 4 continues a row on the next line after a long name."""


class Dnf(RpmManager):
    """dnf 4."""

    _DNF: ClassVar[tuple[str, ...]] = ("dnf", _STRICT, "--setopt=exit_on_lock=True", "--color=never")
    _WITHOUT_EXCLUDES: ClassVar[tuple[str, ...]] = ("--disableexcludes=all", "--disableplugin=versionlock")

    name = "dnf"
    lock_files: ClassVar[tuple[str, ...]] = RPM_LOCKS
    pid_files = ("var/lib/dnf/rpmdb_lock.pid", "var/cache/dnf/metadata_lock.pid", "var/cache/dnf/download_lock.pid")

    def refresh(self) -> tuple[str, ...]:
        return (*self._DNF, "--assumeyes", "--refresh", "makecache")

    def download(self) -> tuple[str, ...]:
        return (*self.upgrade(), "--downloadonly")

    def upgrade(self) -> tuple[str, ...]:
        return (*self._DNF, "--assumeyes", "--setopt=*.metadata_expire=never", "upgrade")

    def pending(self, timeout_s: float = QUERY_TIMEOUT_S) -> Mapping[str, str] | None:
        # check-update would also list updates that cannot be installed.
        declined = query(*self._DNF, "--assumeno", "--cacheonly", "upgrade", timeout_s=timeout_s)
        rows = "".join(_INBOUND.findall(declined.stdout))
        versions = dict(re.findall(rf"(?m)^ (\S+)\s+\w+\s+{_VERSION}", rows))
        # A declined transaction has the same exit status as an error.
        return versions if versions or declined.returncode == 0 else None

    def offered(self) -> Mapping[str, str]:
        listing = query(*self._DNF, *self._WITHOUT_EXCLUDES, "--quiet", "--cacheonly", "check-update")
        return dict(re.findall(rf"(?m)^(\S+)\.(?!src\s)\w+\s+{_VERSION}\s+\S+ *$", listing.stdout))

    def updated_since(self, booted_s: float) -> list[str]:
        # The plug-in may be missing, and dnf then has the same exit status as for a needed reboot.
        hint = query(*self._DNF, "--disablerepo=*", "needs-restarting", "-r")
        hinted = re.findall(r"(?m)^ +\* (\S+)", hint.stdout) if hint.returncode == 1 else []
        return sorted({*hinted, *super().updated_since(booted_s)})


class Dnf5(Dnf):
    """dnf 5. It has no option to give up on a lock, so the job's own wait is the only limit."""

    _DNF = ("dnf5", _STRICT)
    _WITHOUT_EXCLUDES = ("--setopt=disable_excludes=*",)

    lock_files = (
        *RPM_LOCKS,
        "run/dnf/rpmtransaction.lock",
        "var/lib/dnf/system-repo.lock",
        "usr/lib/sysimage/libdnf5/system-repo.lock",
    )
