"""A machine that a real systemd runs as process 1, for tests; see :mod:`tests.systemd.keeper`."""

from __future__ import annotations

import contextlib
import errno
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from types import TracebackType

from laboratory.lab import REPOSITORY, eventually

KEEPER = Path(__file__).with_name("keeper.py")
PROGRAMS = ("systemd-nspawn", "unshare", "nsenter", "ip", "mount")
MEMORY = Path("/sys/fs/cgroup/memory")
LITTLE = 64 << 20
GREEDY = Path(__file__).with_name("greedy.py")
UNITS = "/run/systemd/system"
BOOT_LIMIT_S = 60.0
COMMAND_LIMIT_S = 60.0


def cgroup_root() -> Path | None:
    """Where this machine has mounted the second version of control groups."""
    for line in Path("/proc/self/mountinfo").read_text().splitlines():
        before, _, after = line.partition(" - ")
        if after.startswith("cgroup2 "):
            return Path(before.split()[4])
    return None


def missing() -> str:
    """Why no such machine can run here; empty: it can."""
    if os.geteuid() != 0:
        return "a machine with systemd needs root"
    if absent := [program for program in PROGRAMS if shutil.which(program) is None]:
        return (
            f"not installed: {', '.join(absent)} (script/setup-system --tests installs the package systemd-container)"
        )
    if cgroup_root() is None:
        return "no control groups of version 2 are mounted here"
    return ""


def _removed(group: Path) -> bool:
    with contextlib.suppress(OSError):
        group.rmdir()
    return not group.exists()


class Machine:
    """Boots when entered; nothing of it is left afterwards."""

    def __init__(self, folder: Path) -> None:
        """``folder`` is seen on the machine under the same path."""
        root = cgroup_root()
        assert root is not None
        self.folder = folder
        self.name = f"clussvc-test-{os.getpid()}-{time.monotonic_ns()}"
        self.cgroup = root / self.name
        self._log = folder / "machine.log"
        self._keeper: subprocess.Popen[bytes] | None = None
        self.pid = 0
        """Of systemd, as it is seen from outside."""

    def __enter__(self) -> Machine:
        folders = [str(self.folder), str(REPOSITORY)]
        self._keeper = subprocess.Popen(
            [sys.executable, str(KEEPER), self.name, str(self.cgroup), str(self._log), *folders],
            stdin=subprocess.PIPE,
            start_new_session=True,
        )
        try:
            eventually(self._booted, "systemd has booted", timeout_s=BOOT_LIMIT_S)
        except BaseException:
            self.__exit__(None, None, None)
            raise
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        assert self._keeper is not None and self._keeper.stdin is not None
        self._keeper.stdin.close()
        self._keeper.wait(60)
        assert not self.cgroup.exists(), "processes of the machine are left"

    def _booted(self) -> bool:
        assert self._keeper is not None
        assert self._keeper.poll() is None, f"the machine ended: {self._log.read_text(errors='replace')}"
        scopes = self.cgroup / "payload" / "init.scope" / "cgroup.procs"
        if not scopes.exists() or not (pids := scopes.read_text().split()):
            return False
        self.pid = int(pids[0])
        return self.run("systemctl", "is-system-running").stdout.strip() in ("running", "degraded")

    def entrance(self) -> tuple[str, ...]:
        """The words that make a command run on the machine."""
        return ("nsenter", f"--target={self.pid}", "--mount", "--uts", "--ipc", "--net", "--pid", "--cgroup")

    def run(self, *words: str, check: bool = False) -> subprocess.CompletedProcess[str]:
        """Run a command there to its end."""
        return subprocess.run(
            [*self.entrance(), *words],
            check=check, capture_output=True, text=True, timeout=COMMAND_LIMIT_S, env={**os.environ, "LC_ALL": "C"},
        )  # fmt: skip

    def show(self, unit: str, *names: str) -> dict[str, str]:
        """Properties of a unit."""
        lines = self.run("systemctl", "show", f"--property={','.join(names)}", "--", unit, check=True).stdout
        return dict(line.split("=", 1) for line in lines.splitlines())

    def write(self, path: str, text: str, *, mode: int = 0o644) -> None:
        """Write a file there."""
        target = Path(f"/proc/{self.pid}/root{path}")
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(text)
        target.chmod(mode)

    def install(self, units: dict[str, str]) -> None:
        """Make units known, each by its name and the text of its file."""
        for name, text in units.items():
            self.write(f"{UNITS}/{name}", text)
        self.run("systemctl", "daemon-reload", check=True)

    def processes(self, unit: str) -> list[int]:
        """The processes of a service, by their numbers outside."""
        folder = self.cgroup / "payload" / "system.slice" / f"{unit}.service"
        return [int(pid) for group, _, _ in os.walk(folder) for pid in unless_gone(Path(group, "cgroup.procs")).split()]

    @contextlib.contextmanager
    def little_memory(self, pid: int) -> Iterator[None]:
        """Meanwhile the kernel ends this process, by its number outside, when it takes more than ``LITTLE`` bytes.

        Needs the first version of control groups: the machine has the second one, where memory may not be limited.
        """
        group = MEMORY / self.name
        group.mkdir()
        try:
            (group / "memory.limit_in_bytes").write_text(str(LITTLE))
            (group / "cgroup.procs").write_text(str(pid))
            yield
            assert "oom_kill 0" not in (group / "memory.oom_control").read_text(), "the kernel killed nobody"
        finally:
            for left in (group / "cgroup.procs").read_text().split():
                (MEMORY / "cgroup.procs").write_text(left)
            eventually(lambda: _removed(group), f"{group} is empty")

    def ended(self) -> bool:
        """Whether the machine has been switched off."""
        return self._keeper is not None and self._keeper.poll() is not None

    def journal(self, *words: str) -> Sequence[str]:
        """Lines of the journal."""
        return self.run("journalctl", "--no-pager", "--output=cat", *words).stdout.splitlines()


def unless_gone(path: Path) -> str:
    """What the kernel says of a process or a control group; nothing of one that has ended just now."""
    try:
        return path.read_text()
    except OSError as error:
        if error.errno not in (errno.ENOENT, errno.ENODEV, errno.ESRCH):
            raise
        return ""
