"""iSCSI target for the lab: a machine that serves one disk to all nodes with ``tgtd``."""

from __future__ import annotations

import contextlib
import re
import shutil
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

from clussvc.consensus.devices import iscsi
from clussvc.model.errors import ClusterError
from cluster_cli.lab.lab import NETWORK, START_TIMEOUT_S, Lab, Node, environment, eventually

ADDRESS = f"{NETWORK}.90"
TARGET = "iqn.2026-11.test:quorum"
NEEDED = ("tgtd", "tgtadm")


def has_libiscsi() -> bool:
    """Return whether libiscsi is installed."""
    try:
        iscsi._library()
    except ClusterError:
        return False
    return True


def iscsi_available() -> bool:
    """Return whether the iSCSI library and the tgt programs are installed."""
    return has_libiscsi() and all(shutil.which(program) for program in NEEDED)


class IscsiTarget:
    """The target machine. Call ``close`` before closing the lab."""

    def __init__(self, lab: Lab, *, size_bytes: int, synchronous: bool = False) -> None:
        """With ``synchronous``, the target acknowledges every write only after the host's disk has it. Otherwise it
        does so only for writes that request it, as those of the quorum log do.
        """
        self._lab = lab
        self._flags = ("--bsoflags", "sync") if synchronous else ()
        self._file = lab.directory / "lun"
        self._socket = lab.directory / "tgt"
        with self._file.open("wb") as lun:
            lun.truncate(size_bytes)
        self._holder = lab.add_machine("storage")
        lab.plug("st", self._holder, address=ADDRESS, mac="02:77:00:00:00:c8")
        self._daemon = subprocess.Popen(
            self._enter("tgtd", "-f", "-C", "7", "--iscsi", f"portal={ADDRESS}:3260"),
            env=self._environment,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        eventually(lambda: not self._admin("--op", "show", "--mode", "system"), "tgtd responds")
        for args in (
            ("--op", "new", "--mode", "target", "--tid", "1", "-T", TARGET),
            self._unit(1, self._file),
            ("--op", "bind", "--mode", "target", "--tid", "1", "-I", "ALL"),
        ):
            assert not self._admin("--lld", "iscsi", *args), args

    @property
    def url(self) -> str:
        """The URL of the disk."""
        return f"iscsi://{ADDRESS}/{TARGET}/1"

    @property
    def file(self) -> Path:
        """The backing file of the disk."""
        return self._file

    def add_disk(self) -> str:
        """Add a second disk of the same size, and return its URL."""
        lun = self._lab.directory / "lun2"
        lun.write_bytes(bytes(self._file.stat().st_size))
        args = self._unit(2, lun)
        assert not self._admin("--lld", "iscsi", *args), args
        return f"iscsi://{ADDRESS}/{TARGET}/2"

    def _unit(self, number: int, file: Path) -> tuple[str, ...]:
        return (
            *("--op", "new", "--mode", "logicalunit", "--tid", "1", "--lun", str(number), "-b", str(file)),
            *self._flags,
        )

    def block_access(self, node: Node) -> None:
        """Block the node's access to the target, and to nothing else."""
        assert node.run("ip", "route", "add", "blackhole", ADDRESS).returncode == 0

    def restore_access(self, node: Node) -> None:
        """Undo ``block_access``."""
        node.run("ip", "route", "del", "blackhole", ADDRESS)

    @contextlib.contextmanager
    def stalled(self) -> Iterator[None]:
        """Pause the target for the duration of the block."""
        self._daemon.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self._daemon.send_signal(signal.SIGCONT)

    def break_sessions(self) -> int:
        """Drop every session, as an unplugged cable would, and return their number."""
        reported = subprocess.run(
            ["tgtadm", "-C", "7", "--lld", "iscsi", "--op", "show", "--mode", "conn", "--tid", "1"],
            env=self._environment,
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        sessions = re.findall(r"^Session: (\d+)\n\s+Connection: (\d+)", reported, re.MULTILINE)
        for session, connection in sessions:
            args = ("--op", "delete", "--mode", "conn", "--tid", "1", "--sid", session, "--cid", connection)
            assert not self._admin("--lld", "iscsi", *args)
        return len(sessions)

    def close(self) -> None:
        self._daemon.kill()
        self._daemon.wait(START_TIMEOUT_S)

    def _enter(self, *words: str) -> list[str]:
        return ["nsenter", "-t", str(self._holder.pid), "-n", "--", *words]

    @property
    def _environment(self) -> dict[str, str]:
        return environment(TGT_IPC_SOCKET=str(self._socket))

    def _admin(self, *words: str) -> int:
        command = ["tgtadm", "-C", "7", *words]
        return subprocess.run(command, env=self._environment, capture_output=True, check=False).returncode
