"""The rpm database, which dnf and zypper share."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from clussvc.rollouts.patching.node.host import query
from clussvc.rollouts.patching.node.managers.base import PackageManager

RPM_LOCKS: Final = ("var/lib/rpm/.rpm.lock", "usr/lib/sysimage/rpm/.rpm.lock")
_KERNELS: Final = ("kernel", "kernel-core", "kernel-default")
_FIRMWARE: Final = ("linux-firmware", "microcode_ctl", "ucode-amd", "ucode-intel")
_CORE: Final = (*_KERNELS, *_FIRMWARE, "glibc", "systemd", "dbus", "dbus-1", "dbus-broker")


class RpmManager(PackageManager):
    """A package manager on top of rpm. Versions are given without their epoch."""

    def installed(self) -> Mapping[str, str]:
        versions: dict[str, set[str]] = {}
        for _, name, version in _packages():
            versions.setdefault(name, set()).add(version)
        return {name: ",".join(sorted(several)) for name, several in versions.items()}

    def versions(self) -> Mapping[str, str]:
        # Of several kernels, the one that was installed last counts. Signing keys are listed as packages.
        return {name: version for _, name, version in _packages() if name != "gpg-pubkey"}

    def updated_since(self, booted_s: float) -> list[str]:
        return sorted({name for installed_s, name, _ in _packages(*_CORE) if installed_s > booted_s})


def _packages(*names: str) -> list[tuple[int, str, str]]:
    """Return the time of installation, the name and the version of these packages or of all, the oldest first."""
    selection = names or ("--all",)
    listing = query("rpm", "--query", "--queryformat", "%{INSTALLTIME} %{NAME} %{VERSION}-%{RELEASE}\n", *selection)
    rows = re.findall(r"(?m)^([0-9]+) (\S+) (\S+)$", listing.stdout)
    return sorted((int(installed_s), name, version) for installed_s, name, version in rows)
