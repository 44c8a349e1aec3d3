"""The packages of this machine: its package manager, what has changed, and whether that needs a reboot."""

from __future__ import annotations

import platform
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from clussvc.rollouts.patching.node.host import ENVIRONMENT
from clussvc.rollouts.patching.node.managers.apt import Apt
from clussvc.rollouts.patching.node.managers.base import ROOT, PackageManager
from clussvc.rollouts.patching.node.managers.dnf import Dnf, Dnf5
from clussvc.rollouts.patching.node.managers.zypper import Zypper

_REBOOT_FLAGS: Final = ("run/reboot-required", "run/reboot-needed")
"""The files of Debian and of SUSE. The second is what ``zypper needs-rebooting`` tests."""


def find_manager(cluster: str) -> PackageManager | None:
    """Return the package manager of this machine. Distributions also ship each other's, without any data."""
    status = ROOT / "var/lib/dpkg/status"
    if _program("apt-get") and status.exists() and status.stat().st_size:
        return Apt(cluster=cluster)
    dnf = _program("dnf") or _program("dnf5")
    if _program("zypper") and (dnf is None or any(ROOT.glob("etc/zypp/repos.d/*.repo"))):
        return Zypper()
    if dnf is None:
        return None
    return Dnf5() if Path(dnf).resolve().name == "dnf5" else Dnf()


def _program(name: str) -> str | None:
    return shutil.which(name, path=ENVIRONMENT["PATH"])


def platform_name() -> str:
    """Return the distribution, its major release and the architecture."""
    try:
        release = platform.freedesktop_os_release()
    except OSError:
        release = {}
    major = release.get("VERSION_ID", "").partition(".")[0]
    return f"{release.get('ID', 'linux')} {major} {platform.machine()}"


def reboot_reason(manager: PackageManager | None, booted_s: float, root: Path = ROOT) -> str:
    """Return why the machine needs a reboot, or an empty string.

    Debian announces no kernel in /run/reboot-required, and may replace one without changing its name.
    """
    if any(kernel.lstat().st_ctime > booted_s for kernel in root.glob("boot/vmlinu[xz]-*")):
        return "a kernel was installed"
    updated = manager.updated_since(booted_s) if manager else []
    if updated:
        return f"{', '.join(updated[:5])} {'were' if updated[1:] else 'was'} updated"
    return next((f"/{flag} exists" for flag in _REBOOT_FLAGS if (root / flag).exists()), "")


def changed_packages(before: Mapping[str, str], after: Mapping[str, str]) -> list[str]:
    """Describe each package that was installed, upgraded or removed."""
    changed = (name for name in sorted(before.keys() | after.keys()) if before.get(name) != after.get(name))
    return [f"{name} {before.get(name, '(new)')} -> {after.get(name, '(removed)')}" for name in changed]
