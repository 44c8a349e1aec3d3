"""Finds out how this machine can reset itself, without the risk of doing so.

Opening a watchdog starts it, and ``nowayout`` makes that final. A device is therefore opened only after sysfs has shown
that it is idle and can be stopped.
"""

from __future__ import annotations

import contextlib
import os
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.monitor.fencing.watchdog import Watchdog
from clussvc.system.process.programs import run_tool

INITIAL_NAMESPACES: Final = {"pid": "pid:[4026531836]", "user": "user:[4026531837]"}
"""The kernel gives these fixed numbers (linux/proc_ns.h)."""
SOFTDOG: Final = "Software Watchdog"
MODPROBE_TIMEOUT_S: Final = 10


@dataclass(frozen=True, slots=True)
class Machine:
    """The kernel's interfaces below a root directory."""

    root: Path

    @property
    def sysrq(self) -> Path:
        """The trigger file, which works whatever ``kernel.sysrq`` is."""
        return self.root / "proc/sysrq-trigger"

    def sharing_problem(self) -> str:
        """Return why a reset might hit more than this node, or an empty string."""
        try:
            expected = {**INITIAL_NAMESPACES, "net": os.readlink(self.root / "proc/1/ns/net")}
            own = {kind: os.readlink(self.root / "proc/self/ns" / kind) for kind in expected}
        except OSError as error:
            return f"it may be a container, as its namespaces cannot be read ({error.strerror}); run clussvc as root"
        if own != expected:
            return "it runs in a container or a lab, so a reset would hit the host; use a fence device instead"
        return ""

    def sysrq_problem(self) -> str:
        """Return why sysrq cannot be used, or an empty string."""
        if not self.sysrq.exists():
            return "the kernel has no sysrq, or the service's unit hides it"
        if not os.access(self.sysrq, os.W_OK):
            return f"{self.sysrq} is not writable; run the service as root and without ProtectKernelTunables"
        return ""

    def watchdogs(self) -> list[Path]:
        """Return the watchdog devices. softdog comes last, because it depends on a working kernel."""
        devices = [self.root / "dev" / entry.name for entry in self.root.glob("sys/class/watchdog/watchdog*")]
        return sorted(devices, key=lambda device: (self._attribute(device, "identity") == SOFTDOG, device))

    def is_first_watchdog(self, device: Path) -> bool:
        """Return whether a machine's only watchdog would have this name."""
        return device in (self.root / "dev/watchdog", self.root / "dev/watchdog0")

    def load_softdog(self) -> None:
        """Load the module softdog if the machine has no watchdog. A failure shows as a device that is still missing.

        Ubuntu's kernels blacklist the module. systemd then skips it in ``modules-load.d``, but modprobe loads it.
        """
        if not self.watchdogs():
            with contextlib.suppress(OSError, ClusterError):
                run_tool([str(self.root / "sbin/modprobe"), "softdog"], MODPROBE_TIMEOUT_S)

    def watchdog_problem(self, device: Path) -> str:
        """Return why the device must not be opened, or an empty string."""
        nowayout = self._attribute(device, "nowayout")
        if not nowayout:
            return f"the kernel does not report whether {device} can be stopped; to use it, set self_fence in node.toml"
        if nowayout != "0":
            return f"{device} could never be stopped again; load its driver with nowayout=0"
        if self._attribute(device, "state") != "inactive":
            return f"another program holds {device}; if that is systemd, set RuntimeWatchdogSec=0"
        if not device.exists():
            return f"the service cannot see {device}; remove PrivateDevices from its unit"
        return ""

    def open_watchdog(self, device: Path, timeout_s: int) -> Watchdog:
        """Arm the device with at least this timeout. Raises ClusterError, and leaves it stopped, if it is unfit."""
        watchdog = Watchdog(device, timeout_s=timeout_s)
        if watchdog.timeout_s < timeout_s:
            problem = f"{device} allows a timeout of only {watchdog.timeout_s} s, but {timeout_s} s are needed"
        elif not watchdog.supports_magic_close:
            problem = f"{device} would stop when the service dies (no magic close)"
        else:
            return watchdog
        watchdog.disarm()
        raise ClusterError("watchdog-unusable", problem)

    def _attribute(self, device: Path, name: str) -> str:
        try:
            return (self.root / "sys/class/watchdog" / device.name / name).read_text().strip()
        except OSError:
            return ""
