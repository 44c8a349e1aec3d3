"""Supervisor of one systemd test machine: starts it, and removes every trace of it afterwards.

:mod:`tests.systemd.machine` starts it as ``supervisor.py NAME CGROUP LOG ROOT TARGET NETWORK [OPTION ...]``, with
options for systemd-nspawn. NETWORK is the file of the network namespace in which that runs, or empty for a new one.
Its standard input is the lifeline, to which nothing is ever written. The lifeline closes however the
tests exit, and the machine is then killed.

The machine is a systemd-nspawn container in its own namespaces, so its mounts disappear with its last process. All its
processes are in CGROUP, which is killed as a whole and removed. Its root is ROOT, with an in-memory overlay for
writes. A reboot keeps the overlay.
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

from clussvc.system.syscalls import pidfd_open

CLEANUP_TIMEOUT_S = 20

INSIDE = r"""
set -e
name=$1 lower=$2 target=$3; shift 3
ip link set lo up
base=/run/clussvc-test
mkdir -p $base
mount -t tmpfs -o mode=0755 tmpfs $base
mkdir $base/upper $base/work $base/root
mount -t overlay -o lowerdir="$lower",upperdir=$base/upper,workdir=$base/work overlay $base/root
cd $base/root
# Disable the host's enabled units and mounts, and get a new machine id.
rm -rf etc/systemd/system/*.wants etc/systemd/system/*.requires etc/systemd/system/*.d
: >etc/fstab
: >etc/machine-id
for unit in logind timesyncd networkd resolved tmpfiles-setup sysusers modules-load journal-flush update-utmp; do
    ln -sf /dev/null "etc/systemd/system/systemd-$unit.service"
done
cd /
mount -t cgroup2 cgroup2 /sys/fs/cgroup
export SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 SYSTEMD_NSPAWN_LOCK=0
# systemd-nspawn exits with 133 when the machine reboots.
status=133
while [ $status = 133 ]; do
    status=0
    systemd-nspawn --quiet --directory=$base/root --register=no --keep-unit --boot --console=pipe --machine="$name" \
        --resolv-conf=off --timezone=off --link-journal=no "$@" systemd.unit="$target" || status=$?
    find /sys/fs/cgroup/$name/payload -depth -type d -delete || true
done
"""


def main() -> int:
    """Start the machine, wait until it exits or the lifeline closes, and clean up."""
    name, cgroup, log, root, target, network, *options = sys.argv[1:]
    enter_network = ["nsenter", f"--net={network}"] if network else ["unshare", "--net"]
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    home = Path(cgroup)
    home.mkdir()
    try:
        with open(log, "wb") as output:
            machine = subprocess.Popen(
                [*enter_network, "unshare", "--mount", "--pid", "--uts", "--ipc", "--fork", "--kill-child",
                 "--mount-proc", "--propagation", "private", "sh", "-c", INSIDE, "sh", name, root, target, *options],
                stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True,
                preexec_fn=lambda: (home / "cgroup.procs").write_text(str(os.getpid())) and None,
            )  # fmt: skip
        ends = select.poll()
        ends.register(0, select.POLLIN | select.POLLHUP)
        ends.register(pidfd_open(machine.pid), select.POLLIN)
        ends.poll()
    finally:
        remove(home)
    machine.wait()
    return 0


def remove(home: Path) -> None:
    """Kill all processes in the control group, and remove it."""
    deadline_s = time.monotonic() + CLEANUP_TIMEOUT_S
    while home.exists() and time.monotonic() < deadline_s:
        with contextlib.suppress(OSError):
            (home / "cgroup.kill").write_text("1")
        for directory in sorted(home.rglob("*/"), reverse=True):
            with contextlib.suppress(OSError):
                directory.rmdir()
        with contextlib.suppress(OSError):
            home.rmdir()
        time.sleep(0.02)


if __name__ == "__main__":
    sys.exit(main())
