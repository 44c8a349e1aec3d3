"""Sandbox for the demo: private mount, network and PID namespaces.

Nothing created inside is visible to the rest of the host or can conflict with it, and the kernel removes everything
however the sandbox exits. Unprivileged users enter it through a user namespace.

As a program, this module only checks the machine. The scripts run it before they install anything, so it must not
import a third-party library.
"""

from __future__ import annotations

import getpass
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from types import FrameType
from typing import Final

from clussvc.system.host.distribution import detect

UNSHARE: Final = ("unshare", "--mount", "--net", "--pid", "--fork", "--kill-child=KILL", "--mount-proc")
SYSCTL: Final = Path("/proc/sys")
NEEDED: Final = ("ip", "unshare", "nsenter", "setpriv", "mount")

PREFLIGHT: Final = (
    "mount -t tmpfs none /run && ip link add probe0 type bridge && ip link add probe1 type veth peer name probe2"
    " && unshare --net --pid --fork --mount-proc true"
)
"""A short test of the operations that the demo needs inside the sandbox."""

INSIDE: Final = """
[[ $PWD/ == /run/* || $TMPDIR/ == /run/* ]] || mount -t tmpfs -o mode=0755 none /run
ip link set lo up
status=0
"$0" -m "$@" || status=$?
exit "$status"
"""
"""The bash script that runs as PID 1 in the sandbox and reaps orphans.

It mounts an empty /run, where tools would leave files behind, unless that would hide the working directory or the
temporary directory.
"""


def find_obstacle() -> str | None:
    """Return why this user cannot create the sandbox, with the remedy, or None."""
    missing = [program for program in (*NEEDED, "bash") if shutil.which(program) is None]
    if missing:
        command = detect().install_command("iproute2", "util-linux")
        return f"missing programs: {', '.join(missing)}; install them with '{command}'"
    preflight = subprocess.run([*_unshare(), "bash", "-c", PREFLIGHT], capture_output=True, text=True, check=False)
    if preflight.returncode:
        return _explain_failure(preflight.stderr.strip())
    return None


def _unshare() -> tuple[str, ...]:
    return UNSHARE if os.geteuid() == 0 else (*UNSHARE, "--user", "--map-root-user")


def run_sandboxed(module: str, arguments: Sequence[str]) -> int:
    """Run a Python module in the sandbox and return its exit status. If that is impossible, print why and return 1."""
    # An unprivileged user's PATH may not include the directory of ip(8).
    os.environ["PATH"] = f"{os.environ.get('PATH', '')}:/usr/local/sbin:/usr/sbin:/sbin"
    obstacle = find_obstacle()
    if obstacle:
        print(f"demo: {obstacle}", file=sys.stderr)
        return 1
    # Keep the data outside the sandbox, so that commands in another terminal can reach the sockets.
    with tempfile.TemporaryDirectory(prefix="clussvc-demo.", ignore_cleanup_errors=True) as directory:
        return _run([*_unshare(), "bash", "-c", INSIDE, sys.executable, module, *arguments], directory)


def _run(command: list[str], directory: str) -> int:
    # Use a separate process group and forward signals, because unshare(1) blocks them while it waits. If this process
    # gets SIGKILL, the child and everything in the sandbox are killed too.
    child = subprocess.Popen(
        ["setpriv", "--pdeathsig", "KILL", *command], env={**os.environ, "TMPDIR": directory}, process_group=0
    )

    def forward_signal(number: int, _: FrameType | None) -> None:
        os.killpg(child.pid, signal.SIGINT if number == signal.SIGINT else signal.SIGTERM)

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, forward_signal)
    status = child.wait()
    return status if status >= 0 else 128 - status


def _explain_failure(why: str) -> str:
    """Return a message that explains why namespaces cannot be created, with the remedy."""
    who = getpass.getuser()
    lines = [f"user {who} cannot create namespaces with network interfaces: {why or 'no reason given'}"]
    if os.geteuid() == 0:
        lines.append("A container must be started with all capabilities (docker: --privileged).")
        return "\n".join(lines)
    for path, value, reason in (
        ("kernel/apparmor_restrict_unprivileged_userns", "1", "AppArmor forbids this for unprivileged users"),
        ("kernel/unprivileged_userns_clone", "0", "The kernel forbids this for unprivileged users"),
        ("user/max_user_namespaces", "0", "The kernel forbids this for all users"),
    ):
        setting = SYSCTL / path
        if setting.exists() and setting.read_text().strip() == value:
            lines.append(f"{reason} ({path.replace('/', '.')}={value}).")
            break
    return "\n".join([*lines, "Run it as root instead."])


if __name__ == "__main__":
    problem = find_obstacle()
    if problem:
        sys.exit(f"{sys.argv[1]}: {problem}")
