"""Detects whether this machine is virtual, and so can be paused."""

from __future__ import annotations

import functools

from clussvc.system.host.reading import HostReader


@functools.cache
def is_virtual() -> bool:
    """Return whether the processor, which only x86 does, or else systemd reports a hypervisor."""
    host = HostReader()
    if "hypervisor" in host.text("/proc/cpuinfo").split():
        return True
    name = host.run("systemd-detect-virt", "--vm", accepted=(0, 1)) or "none"
    return name.strip() != "none"
