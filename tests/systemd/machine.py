"""Test machine with a real systemd as PID 1. See :mod:`tests.systemd.supervisor`."""

from __future__ import annotations

import contextlib
import errno
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from types import TracebackType

from cluster_cli.lab.lab import REPOSITORY, eventually

SUPERVISOR = Path(__file__).with_name("supervisor.py")
PROGRAMS = ("systemd-nspawn", "unshare", "nsenter", "ip", "mount")
MEMORY = Path("/sys/fs/cgroup/memory")
MEMORY_LIMIT_BYTES = 64 << 20
MEMORY_HOG = Path(__file__).with_name("memory_hog.py")
UNITS = "/run/systemd/system"
BOOT_TIMEOUT_S = 60.0
COMMAND_TIMEOUT_S = 60.0


def cgroup_root() -> Path | None:
    """Return the host's cgroup v2 mount point."""
    for line in Path("/proc/self/mountinfo").read_text().splitlines():
        before, _, after = line.partition(" - ")
        if after.startswith("cgroup2 "):
            return Path(before.split()[4])
    return None


def missing() -> str:
    """Return why a systemd machine cannot run on this host, or an empty string if it can."""
    if os.geteuid() != 0:
        return "a systemd machine needs root"
    if absent := [program for program in PROGRAMS if shutil.which(program) is None]:
        return (
            f"not installed: {', '.join(absent)} (script/setup-system --tests installs the package systemd-container)"
        )
    if cgroup_root() is None:
        return "cgroup v2 is not mounted"
    return ""


def _removed(group: Path) -> bool:
    with contextlib.suppress(OSError):
        group.rmdir()
    return not group.exists()


class Machine:
    """A systemd machine. It boots on entering a ``with`` block, and is removed completely on leaving it."""

    def __init__(
        self,
        directory: Path,
        *,
        system: Path = Path("/"),
        options: Sequence[str] = (),
        target: str = "basic.target",
        network: str = "",
    ) -> None:
        """``directory`` is visible on the machine under the same path. ``system`` is its root directory, which is
        not changed, and ``options`` are for systemd-nspawn. The machine boots into ``target``. ``network`` is the file
        of the network namespace in which systemd-nspawn runs, for options such as ``--network-bridge``.
        """
        self._arguments = [str(system), target, network, f"--bind={directory}", f"--bind={REPOSITORY}", *options]
        root = cgroup_root()
        assert root is not None
        self.directory = directory
        self.name = f"clussvc-test-{os.getpid()}-{time.monotonic_ns()}"
        self.cgroup = root / self.name
        self._log = directory / "machine.log"
        self._supervisor: subprocess.Popen[bytes] | None = None

    @property
    def pid(self) -> int:
        """Process id of systemd on the host, or 0 while none runs. It changes with every boot."""
        for pid in read_if_exists(self.cgroup / "payload" / "init.scope" / "cgroup.procs").split():
            if re.search(r"^NSpid:.*\t1$", read_if_exists(Path(f"/proc/{pid}/status")), re.MULTILINE):
                return int(pid)
        return 0

    def __enter__(self) -> Machine:
        self._supervisor = subprocess.Popen(
            [sys.executable, str(SUPERVISOR), self.name, str(self.cgroup), str(self._log), *self._arguments],
            stdin=subprocess.PIPE,
            start_new_session=True,
        )
        try:
            eventually(self._booted, "systemd has booted", timeout_s=BOOT_TIMEOUT_S)
        except BaseException:
            self.__exit__(None, None, None)
            raise
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        assert self._supervisor is not None and self._supervisor.stdin is not None
        self._supervisor.stdin.close()
        self._supervisor.wait(60)
        assert not self.cgroup.exists(), "processes of the machine remain"

    def _booted(self) -> bool:
        assert self._supervisor is not None
        assert self._supervisor.poll() is None, f"the machine ended: {self._log.read_text(errors='replace')}"
        return self.pid != 0 and self.run("systemctl", "is-system-running").stdout.strip() in ("running", "degraded")

    def reboot(self) -> None:
        """Reboot the machine and wait until it has booted. Its files are kept, except for those in /run and /tmp."""
        before = self.pid
        self.run("systemctl", "reboot")
        eventually(lambda: self.pid != before and self._booted(), "systemd has rebooted", timeout_s=2 * BOOT_TIMEOUT_S)

    def enter_command(self) -> tuple[str, ...]:
        """Return the command prefix that runs a command on the machine."""
        return ("nsenter", f"--target={self.pid}", "--mount", "--uts", "--ipc", "--net", "--pid", "--cgroup")

    def run(self, *words: str, check: bool = False) -> subprocess.CompletedProcess[str]:
        """Run a command on the machine and wait for it."""
        # A shutdown briefly stops all processes. As their parent, nsenter would stop too, and then block the reboot
        # because it never reaps them. timeout(1) without a limit only waits.
        parent = ("--no-fork", "timeout", "--foreground", "0")
        return subprocess.run(
            [*self.enter_command(), *parent, *words],
            check=check, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_S, env={**os.environ, "LC_ALL": "C"},
        )  # fmt: skip

    def show(self, unit: str, *names: str) -> dict[str, str]:
        """Return these properties of a unit."""
        lines = self.run("systemctl", "show", f"--property={','.join(names)}", "--", unit, check=True).stdout
        return dict(line.split("=", 1) for line in lines.splitlines())

    def write(self, path: str, text: str, *, mode: int = 0o644) -> None:
        """Write a file on the machine."""
        target = Path(f"/proc/{self.pid}/root{path}")
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(text)
        target.chmod(mode)

    def install(self, units: dict[str, str]) -> None:
        """Install units, given as a mapping from name to unit file text."""
        for name, text in units.items():
            self.write(f"{UNITS}/{name}", text)
        self.run("systemctl", "daemon-reload", check=True)

    def processes(self, unit: str) -> list[int]:
        """Return the host process ids of a service."""
        directory = self.cgroup / "payload" / "system.slice" / f"{unit}.service"
        return [
            int(pid)
            for group, _, _ in os.walk(directory)
            for pid in read_if_exists(Path(group, "cgroup.procs")).split()
        ]

    @contextlib.contextmanager
    def limit_memory(self, pid: int) -> Iterator[None]:
        """Within the block, have the kernel kill the process (by host id) if it exceeds ``MEMORY_LIMIT_BYTES``.

        Needs cgroup v1, because the machine uses v2, where the memory controller may be unavailable.
        """
        group = MEMORY / self.name
        group.mkdir()
        try:
            (group / "memory.limit_in_bytes").write_text(str(MEMORY_LIMIT_BYTES))
            (group / "cgroup.procs").write_text(str(pid))
            yield
            assert "oom_kill 0" not in (group / "memory.oom_control").read_text(), "the kernel killed no process"
        finally:
            for left in (group / "cgroup.procs").read_text().split():
                (MEMORY / "cgroup.procs").write_text(left)
            eventually(lambda: _removed(group), f"{group} is empty")

    def ended(self) -> bool:
        """Return whether the machine has powered off."""
        return self._supervisor is not None and self._supervisor.poll() is not None

    def journal(self, *words: str) -> Sequence[str]:
        """Return lines of the machine's journal."""
        return self.run("journalctl", "--no-pager", "--output=cat", *words).stdout.splitlines()


def read_if_exists(path: Path) -> str:
    """Read a file of a process or a control group. Return an empty string if that has just disappeared."""
    try:
        return path.read_text()
    except OSError as error:
        if error.errno not in (errno.ENOENT, errno.ENODEV, errno.ESRCH):
            raise
        return ""
