"""An emulated machine that boots Debian 13 from its own disk, which script/hosts.sh builds.

The cluster and its clients use eth0, in firewalld's default zone. The tests and the fence agents use eth1.
"""

import contextlib
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

from tests.machines.pair import LIMIT_S, Machine, on_host


def cache() -> Path:
    return Path(os.environ["CLUSSVC_HOSTS"])


def processor_count() -> int:
    """Return two if QEMU can emulate them, because on a slow host an idle node with PostgreSQL nearly fills one.

    Before 8.1, one processor can run old kernel code that another has patched, and the kernel panics.
    """
    banner = subprocess.check_output(["qemu-system-x86_64", "--version"], text=True)
    major, minor = re.search(r"version (\d+)\.(\d+)", banner).groups()
    return 2 if (int(major), int(minor)) >= (8, 1) else 1


class DebianMachine(Machine):
    def __init__(self, directory: Path, number: int) -> None:
        super().__init__(directory, number)
        self.agent_address = f"10.78.0.1{number}"

    def create_disks(self) -> None:
        base = str(cache() / "disk.img")
        on_host("qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", base, str(self.disk("vda")))

    def boot_options(self) -> list[str]:
        # The board q35 would add a second watchdog.
        words = shlex.split(
            f"-machine pc -smp {processor_count()} -device vmgenid -device virtio-rng-pci "
            "-drive file=vda.img,if=virtio,cache=unsafe "
            "-chardev file,id=console,path=console.log,append=on -serial chardev:console "
            "-qmp unix:events,server=on,wait=off"
        )
        return [*words, "-kernel", str(cache() / "grub.img")]

    def start_service(self) -> None:
        """Leave the start to systemd."""

    def save_logs(self) -> None:
        with contextlib.suppress(OSError):
            logs = self.run("journalctl --no-pager; grep -a denied /var/log/audit/audit.log")
            (self.directory / "service.log").write_text(logs.stdout)

    def console(self) -> str:
        return (self.directory / "console.log").read_text(errors="replace")

    def boot_id(self) -> str:
        return self.check("echo $(</proc/sys/kernel/random/boot_id)")

    def uptime_s(self) -> float:
        return float(self.check("echo $(</proc/uptime)").split()[0])

    def cluster(self, words: str, *, check: bool = True) -> str:
        """Run ``cluster WORDS`` against this machine's service. The command runs on the host, which is much faster."""
        command = [sys.executable, "-m", "cluster_cli", *shlex.split(words), "--socket", str(self.admin_socket)]
        done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=LIMIT_S)
        assert done.returncode == 0 or not check, done.stdout + done.stderr
        return done.stdout
