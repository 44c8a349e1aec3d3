"""A world apart for the demonstration: mount, network and process namespaces of its own.

Nothing that is made there can be seen by, or collide with, anything else on the machine, and the kernel takes all of it
away when it ends, however it ends. An ordinary user gets there through a user namespace.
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

UNSHARE: Final = ("unshare", "--mount", "--net", "--pid", "--fork", "--kill-child=KILL", "--mount-proc")
NEEDED: Final = ("ip", "unshare", "nsenter", "setpriv", "mount")

TRIAL: Final = (
    "mount -t tmpfs none /run && ip link add probe0 type bridge && ip link add probe1 type veth peer name probe2"
    " && unshare --net --pid --fork --mount-proc true"
)
"""What the demonstration does inside, in small."""

INSIDE: Final = """
[[ $PWD/ == /run/* || $TMPDIR/ == /run/* ]] || mount -t tmpfs -o mode=0755 none /run
ip link set lo up
status=0
"$0" -m "$@" || status=$?
exit "$status"
"""
"""This bash is process 1 there and collects orphans. /run is replaced because tools leave names in it; a folder that
lies below /run would vanish with it, and then it stays as it is."""


def run_apart(module: str, arguments: Sequence[str]) -> int:
    """Run a module of Python in a world of its own; its exit status, or 1 with the reason on standard error."""
    # An ordinary user's PATH may lack the folders where ip(8) lives.
    os.environ["PATH"] = f"{os.environ.get('PATH', '')}:/usr/local/sbin:/usr/sbin:/sbin"
    if missing := [program for program in (*NEEDED, "bash") if shutil.which(program) is None]:
        print(f"demo: these programs are missing: {', '.join(missing)} (iproute2, util-linux)", file=sys.stderr)
        return 1
    world = [*UNSHARE, *(() if os.geteuid() == 0 else ("--user", "--map-root-user"))]
    trial = subprocess.run([*world, "bash", "-c", TRIAL], capture_output=True, text=True, check=False)
    if trial.returncode:
        print(_why_not(trial.stderr.strip()), file=sys.stderr)
        return 1
    # Data go to a folder outside, so that commands from another terminal reach the sockets in it.
    with tempfile.TemporaryDirectory(prefix="clussvc-demo.", ignore_cleanup_errors=True) as folder:
        return _run([*world, "bash", "-c", INSIDE, sys.executable, module, *arguments], folder)


def _run(command: list[str], folder: str) -> int:
    # In a process group of its own, with signals passed on by hand: unshare(1) itself blocks them while it waits.
    # Should this process be killed outright, its child is killed too, and with it everything inside.
    child = subprocess.Popen(
        ["setpriv", "--pdeathsig", "KILL", *command], env={**os.environ, "TMPDIR": folder}, process_group=0
    )

    def pass_on(number: int, _: FrameType | None) -> None:
        os.killpg(child.pid, signal.SIGINT if number == signal.SIGINT else signal.SIGTERM)

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, pass_on)
    status = child.wait()
    return status if status >= 0 else 128 - status


def _why_not(why: str) -> str:
    """What keeps the system from giving us a world, and the way out."""
    who = getpass.getuser()
    said = [f"demo: this system does not let {who} make namespaces and interfaces in them: {why or 'no reason given'}"]
    if os.geteuid() == 0:
        said.append("Inside a container it takes one that was started with all capabilities (docker: --privileged).")
        return "\n".join(said)
    for path, value, reason in (
        ("kernel/apparmor_restrict_unprivileged_userns", "1", "AppArmor forbids it to ordinary users"),
        ("kernel/unprivileged_userns_clone", "0", "The kernel forbids it to ordinary users"),
        ("user/max_user_namespaces", "0", "The kernel forbids it to everybody"),
    ):
        setting = Path("/proc/sys") / path
        if setting.exists() and setting.read_text().strip() == value:
            said.append(f"{reason} ({path.replace('/', '.')}={value}).")
            break
    return "\n".join([*said, "Run it as root instead."])
