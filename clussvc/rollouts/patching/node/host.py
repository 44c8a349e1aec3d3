"""Facts about the machine and the service's place on it."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path
from typing import Final

from clussvc.model.errors import error_text

QUERY_TIMEOUT_S: Final = 120.0
ENVIRONMENT: Final = {
    "PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
    "LC_ALL": "C.UTF-8",
    "DEBIAN_FRONTEND": "noninteractive",
    "APT_LISTCHANGES_FRONTEND": "none",
    "UCF_FORCE_CONFFOLD": "1",
    "ZYPP_LOCK_TIMEOUT": "60",
}
"""Keeps package managers and their helpers from asking, and their output in the language that is parsed."""


def query(*argv: str, timeout_s: float = QUERY_TIMEOUT_S) -> subprocess.CompletedProcess[str]:
    """Run a program that changes nothing. If it is missing or hangs, the exit status is 127."""
    try:
        return subprocess.run(
            argv,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=timeout_s,
            env=os.environ | ENVIRONMENT,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        return subprocess.CompletedProcess(argv, 127, "", error_text(error))


def service_unit() -> str:
    """Return the system unit whose main process this is, or an empty string.

    Only such a node has the machine to itself. A node of a lab, a demo or a test shares the files and the kernel of its
    user's machine, so it must neither update nor reboot it.
    """
    if os.geteuid() != 0 or os.getppid() != 1 or Path("/proc/1/comm").read_text().strip() != "systemd":
        return ""
    groups = Path("/proc/self/cgroup").read_text().replace("\n", "/").split("/")
    unit = next((group for group in groups if group.endswith(".service")), "")
    main_pid = query("systemctl", "show", "--property=MainPID", "--value", "--", unit, timeout_s=5) if unit else None
    return unit if main_pid and main_pid.stdout.strip() == str(os.getpid()) else ""


def starts_at_boot(unit: str) -> bool:
    """Return whether the unit is enabled."""
    return query("systemctl", "is-enabled", "--", unit, timeout_s=5).stdout.strip() == "enabled"


def running_units() -> set[str]:
    """Return the services that are running."""
    listing = query("systemctl", "list-units", "--type=service", "--state=running", "--plain", "--no-legend")
    return {line.split()[0] for line in listing.stdout.splitlines() if line.strip()}
