"""Where distributions install QEMU, and which devices they build into it."""

from __future__ import annotations

import platform
import shutil

from clussvc.system.host.distribution import Distribution, Family


def qemu(host: Distribution) -> str:
    """Return the QEMU program for this machine's architecture. RHEL keeps it outside PATH."""
    usual, of_rhel = f"qemu-system-{platform.machine()}", host.root / "usr/libexec/qemu-kvm"
    if not shutil.which(usual) and (host.family is Family.RHEL or of_rhel.exists()):
        return str(of_rhel)
    return usual


def qemu_panic_device(host: Distribution) -> str:
    """Return the device through which a guest reports a crash. RHEL builds only the ISA variant for x86-64."""
    return "pvpanic" if qemu(host).endswith("/qemu-kvm") and platform.machine() == "x86_64" else "pvpanic-pci"
