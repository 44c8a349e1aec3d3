"""apt 2 and 3."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from clussvc.rollouts.patching.node.host import QUERY_TIMEOUT_S, query
from clussvc.rollouts.patching.node.managers.base import ROOT, PackageManager

_KEEP_FILES: Final = ("-o", "Dpkg::Options::=--force-confdef", "-o", "Dpkg::Options::=--force-confold")
_WITHOUT_PINS: Final = ("-o", "Dir::Etc::Preferences=/dev/null", "-o", "Dir::Etc::PreferencesParts=/dev/null")


class Apt(PackageManager):
    """apt. An upgrade may install new packages, such as a kernel, but removes none, and keeps changed files in /etc."""

    _UPGRADE: Final = ("apt-get", "--quiet", "--yes", "--with-new-pkgs", "-o", "DPkg::Lock::Timeout=60", "upgrade")
    _CORE: Final = re.compile(r"(libc6|systemd|dbus|dbus-broker|libssl[0-9][^:]*|(intel|amd64)-microcode)(:.*)?")
    _UNFINISHED: Final = ("half-installed", "unpacked", "half-configured")

    name = "apt"
    lock_files = (
        "var/lib/dpkg/lock-frontend",
        "var/lib/dpkg/lock",
        "var/lib/apt/lists/lock",
        "var/cache/apt/archives/lock",
    )

    def __init__(self, root: Path = ROOT, cluster: str = "") -> None:
        super().__init__(root)
        self._cluster = cluster

    def refresh(self) -> tuple[str, ...]:
        return ("apt-get", "--quiet", "-o", "APT::Update::Error-Mode=any", "update")

    def download(self) -> tuple[str, ...]:
        return (*self.upgrade(), "--download-only")

    def upgrade(self) -> tuple[str, ...]:
        return (*self._UPGRADE, *self._phasing(), *_KEEP_FILES, "-o", "Dpkg::Use-Pty=0")

    def _phasing(self) -> tuple[str, ...]:
        """Give all nodes the same machine id, from which apt decides on phased updates, unless one is configured."""
        if query("apt-config", "shell", "ID", "APT::Machine-ID").stdout.strip():
            return ()
        return ("-o", f"APT::Machine-ID={hashlib.sha256(self._cluster.encode()).hexdigest()[:32]}")

    def pending(self, timeout_s: float = QUERY_TIMEOUT_S) -> Mapping[str, str] | None:
        simulated = query(*self.upgrade(), "--simulate", timeout_s=timeout_s)
        # A package that an earlier failure has left unconfigured has only the second kind of line.
        versions = re.findall(r"(?m)^(?:Inst|Conf) (\S+) (?:\[\S+\] )?\((\S+)", simulated.stdout)
        return None if simulated.returncode else dict(versions)

    def offered(self) -> Mapping[str, str]:
        with_phased = ("-o", "APT::Get::Always-Include-Phased-Updates=true")
        output = query(*self._UPGRADE, *_WITHOUT_PINS, *with_phased, "--simulate").stdout
        versions = dict(re.findall(r"(?m)^Inst (\S+) \[\S+\] \((\S+)", output))
        for names in re.findall(r"(?:kept back|due to phasing):\n((?: .*\n)+)", output):
            versions.update(dict.fromkeys(names.split(), ""))
        return versions

    def versions(self) -> Mapping[str, str]:
        native = query("dpkg", "--print-architecture").stdout.strip()
        return {name.removesuffix(f":{native}"): version for name, version in self.installed().items()}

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
