"""Keeps one machine that systemd runs, and leaves nothing of it.

Started as ``keeper.py NAME CGROUP LOG [FOLDER ...]`` by :mod:`tests.systemd.machine`. Its standard input is the
lifeline: nothing is ever written there, and its end, which comes however the tests end, is the end of the machine.

The machine is a container of systemd-nspawn in namespaces of its own, so its mounts are gone with its last process; all
its processes are in CGROUP, which is killed as a whole and removed. Its root is that of this machine, with a layer in
memory that takes what is written.
"""

from __future__ import annotations

import contextlib
import os
import select
import signal
import subprocess
import sys
import time
from pathlib import Path

END_LIMIT_S = 20

INSIDE = r"""
set -e
name=$1; shift
ip link set lo up
base=/run/clussvc-test
mkdir -p $base
mount -t tmpfs -o mode=0755 tmpfs $base
mkdir $base/upper $base/work $base/root
mount -t overlay -o lowerdir=/,upperdir=$base/upper,workdir=$base/work overlay $base/root
cd $base/root
# Nothing of what this machine starts at boot; and a machine of its own.
rm -rf etc/systemd/system/*.wants etc/systemd/system/*.requires etc/systemd/system/*.d
: >etc/fstab
: >etc/machine-id
for unit in logind timesyncd networkd resolved tmpfiles-setup sysusers modules-load journal-flush update-utmp; do
    ln -sf /dev/null "etc/systemd/system/systemd-$unit.service"
done
cd /
mount -t cgroup2 cgroup2 /sys/fs/cgroup
export SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 SYSTEMD_NSPAWN_LOCK=0
exec systemd-nspawn --quiet --directory=$base/root --register=no --keep-unit --boot --console=pipe --machine="$name" \
    --resolv-conf=off --timezone=off --link-journal=no "$@" systemd.unit=basic.target
"""


def main() -> int:
    """Start it, wait for the end of either, clean up."""
    name, cgroup, log, *folders = sys.argv[1:]
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    home = Path(cgroup)
    home.mkdir()
    binds = [f"--bind={folder}" for folder in folders]
    try:
        with open(log, "wb") as output:
            machine = subprocess.Popen(
                ["unshare", "--mount", "--pid", "--net", "--uts", "--ipc", "--fork", "--kill-child", "--mount-proc",
                 "--propagation", "private", "sh", "-c", INSIDE, "sh", name, *binds],
                stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True,
                preexec_fn=lambda: (home / "cgroup.procs").write_text(str(os.getpid())) and None,
            )  # fmt: skip
        ends = select.poll()
        ends.register(0, select.POLLIN | select.POLLHUP)
        ends.register(os.pidfd_open(machine.pid), select.POLLIN)
        ends.poll()
    finally:
        remove(home)
    machine.wait()
    return 0


def remove(home: Path) -> None:
    """Kill all that is in the control group, and remove it."""
    deadline_s = time.monotonic() + END_LIMIT_S
    while home.exists() and time.monotonic() < deadline_s:
        with contextlib.suppress(OSError):
            (home / "cgroup.kill").write_text("1")
        for folder in sorted(home.rglob("*/"), reverse=True):
            with contextlib.suppress(OSError):
                folder.rmdir()
        with contextlib.suppress(OSError):
            home.rmdir()
        time.sleep(0.02)


if __name__ == "__main__":
    sys.exit(main())
