"""DRBD's tools: the configuration file of one two-node device, its commands and its metadata.

DRBD 8.4, which is part of Linux, and DRBD 9 differ in a few options and in the arguments of drbdsetup.
"""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import struct
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.system.cancellation import raise_if_aborted
from clussvc.system.files import replace_file
from clussvc.system.host.distribution import package_hint
from clussvc.system.process.programs import run_tool

RUN_DIRECTORY: Final = Path("/run/clussvc-drbd")
"""Configuration files are volatile and outside /etc/drbd.d, so that nothing but the cluster starts a device."""
STATE_DIRECTORY: Final = Path("/var/lib/drbd")
PROC_FILE: Final = Path("/proc/drbd")
COMMAND_TIMEOUT_S: Final = 120.0
TIMEOUT_S_MAX: Final = 30
"""The longest ``ping-timeout`` that DRBD accepts."""
PROGRAMS: Final = ("drbdadm", "drbdsetup", "drbdmeta")
_PEER_IS_OUTDATED: Final = 4
"""The exit status with which a fence-peer handler lets DRBD go on without its peer."""


_SUPERBLOCK: Final = struct.Struct(">40xQQ4xI28xi")
"""In the last whole block of the disk: the labels of DRBD 8 and of DRBD 9, the magic number, and DRBD 9's node id."""
_MAGIC_OF_8: Final = (0x8374026B, 0x8374026C)
_MAGIC_OF_9: Final = 0x8374026D


@dataclass(frozen=True, slots=True)
class Superblock:
    """What the metadata say about a disk."""

    version: int
    label: int
    node_id: int = -1


def read_superblock(disk: str, end_bytes: int = 0) -> Superblock | None:
    """Read the metadata at the end of the disk, or before ``end_bytes``; None if there are none. Raises OSError."""
    with open(disk, "rb", buffering=0) as file:
        offset = (end_bytes or file.seek(0, os.SEEK_END)) // 4096 * 4096 - 4096
        if offset < 0:
            return None
        # DRBD writes past the page cache.
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        of_8, of_9, magic, node_id = _SUPERBLOCK.unpack(os.pread(file.fileno(), _SUPERBLOCK.size, offset))
    if magic in _MAGIC_OF_8:
        return Superblock(8, of_8)
    return Superblock(9, of_9, node_id) if magic == _MAGIC_OF_9 else None


def run(argv: Sequence[str]) -> tuple[int, str]:
    """Return the status and output of a command. Raises ClusterError: ``program-not-found``, ``command-stuck``."""
    try:
        return run_tool(argv, COMMAND_TIMEOUT_S)
    except FileNotFoundError as error:
        raise ClusterError("program-not-found", f"there is no program {argv[0]}") from error


def _must(*argv: str) -> str:
    status, output = run(argv)
    if status:
        # drbdadm quotes the command that failed, which may contain the secret.
        shown = re.sub(r"--shared-secret=\S+", "--shared-secret=***", " ".join(output.split()))
        raise ClusterError("drbd-failed", f"'{' '.join(argv)}' failed: {shown}")
    return output


def missing_software() -> str:
    """Return what this node lacks to run DRBD, with the remedy, or an empty string. Loads nothing."""
    if not all(map(shutil.which, PROGRAMS)):
        return f"DRBD's tools are not installed: install the package {package_hint('drbd-utils')}"
    if not PROC_FILE.exists() and (not shutil.which("modprobe") or run(("modprobe", "--dry-run", "drbd"))[0]):
        return (
            f"the kernel {os.uname().release} has no module drbd: install the package with that module, or boot a "
            "kernel that has it"
        )
    return ""


def load() -> int:
    """Load the kernel module, and return its major version. Raises ClusterError: ``no-drbd``, ``drbd-failed``."""
    if problem := missing_software():
        raise ClusterError("no-drbd", problem)
    if not PROC_FILE.exists():
        _must("modprobe", "drbd")
    found = re.match(r"version: (\d+)", PROC_FILE.read_text())
    return int(found[1]) if found else 8


def _rate_options(rate_mb: int) -> dict[str, str]:
    least_kb = max(rate_mb * 1024 // 10, 250)
    return {"resync-rate": f"{rate_mb}M", "c-max-rate": f"{rate_mb}M", "c-min-rate": f"{least_kb}k"}


def _timeout_options(timeout_s: int) -> dict[str, int]:
    """Return the options of the link, which are in tenths of a second."""
    return {"ping-timeout": timeout_s * 10, "timeout": timeout_s * 20}


def _endpoint(address: str, port: int, separator: str) -> str:
    return f"ipv6{separator}[{address}]:{port}" if ":" in address else f"ipv4{separator}{address}:{port}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Device:
    """One DRBD device on this node. Commands raise ClusterError(``drbd-failed``) and the errors of ``run``."""

    port: int
    """The TCP port, which is also the minor number."""
    version: int
    disk: str
    address: str
    peer_address: str

    @property
    def name(self) -> str:
        """DRBD's name of the resource."""
        return f"clussvc{self.port}"

    @property
    def path(self) -> str:
        """The block device."""
        return f"/dev/drbd{self.port}"

    @property
    def _config_file(self) -> Path:
        return RUN_DIRECTORY / f"{self.name}.conf"

    @property
    def _permit_file(self) -> Path:
        return RUN_DIRECTORY / f"{self.name}.alone"

    @property
    def _own_name(self) -> str:
        """How drbdsetup names the resource in a change of role."""
        return self.name if self.version >= 9 else str(self.port)

    @property
    def _link(self) -> tuple[str, ...]:
        """The arguments by which drbdsetup names the connection to the peer."""
        if self.version >= 9:
            return self.name, str(1 - self._node_id)
        return tuple(_endpoint(address, self.port, ":") for address in (self.address, self.peer_address))

    @property
    def _node_id(self) -> int:
        """The id in the metadata of DRBD 9, which refuses any other. A blank disk gets one from the addresses."""
        with contextlib.suppress(OSError):  # A disconnect must not wait for the disk.
            if configured := re.search(r"node-id (\d);", self._config_file.read_text()):
                return int(configured[1])
        with contextlib.suppress(OSError):
            block = read_superblock(self.disk) if self.version >= 9 else None
            if block is not None and block.node_id in (0, 1):
                return block.node_id
        return int(self.address > self.peer_address)

    def config_text(self, *, host: str, secret: str, timeout_s: int, rate_mb: int, failure_file: Path) -> str:
        """Return the configuration. The caller has checked that no value needs quoting.

        drbd.conf(5) asks for a ``timeout`` below ``ping-int`` and ``connect-int``, but the modules (8.4 and 9) never
        compare them: the first limits sends and requests, the second an idle link, and the third a connection attempt.
        Longer intervals would delay failure detection and reconnects. A shorter timeout would drop a peer that is slow.
        """
        is_9, fencing = self.version >= 9, "fencing resource-and-stonith;"
        rates = " ".join(f"{name} {value};" for name, value in _rate_options(rate_mb).items())
        timeouts = " ".join(f"{name} {value};" for name, value in _timeout_options(timeout_s).items())

        def section(name: str, address: str, node_id: int) -> str:
            return (
                f'on "{name}" {{ device minor {self.port}; disk "{self.disk}"; meta-disk internal; '
                f"address {_endpoint(address, self.port, ' ')};{f' node-id {node_id};' if is_9 else ''} }}"
            )

        return f"""# Written by clussvc, which replaces it at every start.
global {{ usage-count no; }}
resource {self.name} {{
  options {{ on-no-data-accessible io-error; {"auto-promote no;" if is_9 else ""} }}
  handlers {{
    fence-peer "test -e {self._permit_file} && exit {_PEER_IS_OUTDATED}; exit 1";
    local-io-error "touch {failure_file}; sync {failure_file} {failure_file.parent}";
  }}
  disk {{
    on-io-error call-local-io-error; {"" if is_9 else fencing}
    {rates} c-fill-target 1M;
  }}
  net {{
    protocol C; {fencing if is_9 else ""}
    cram-hmac-alg sha256; shared-secret "{secret}"; verify-alg sha256;
    after-sb-0pri disconnect; after-sb-1pri discard-secondary; after-sb-2pri disconnect; rr-conflict disconnect;
    connect-int 2; ping-int 1; {timeouts} ko-count 5; max-buffers 8000;
  }}
  {section(host, self.address, self._node_id)}
  {section("clussvc-peer", self.peer_address, 1 - self._node_id)}
}}
"""

    def write_config(self, text: str) -> None:
        """Replace the configuration file. Raises OSError."""
        RUN_DIRECTORY.mkdir(mode=0o700, exist_ok=True)
        self._permit_file.unlink(missing_ok=True)
        replace_file(self._config_file, text.encode(), mode=0o600)

    def _adm(self, *words: str) -> None:
        _must("drbdadm", "-c", str(self._config_file), *words, self.name)

    def status(self) -> str:
        """Return the state in the format of ``drbdsetup events2``. It names no device if that is not configured."""
        return _must("drbdsetup", "events2", "--now", "--statistics", self.name)

    def watch(self) -> subprocess.Popen[bytes]:
        """Start a process that prints a line for each change of state."""
        argv = ("drbdsetup", "events2", self.name)
        raise_if_aborted()
        return subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)

    def attach(self) -> None:
        """Create the device and attach its disk, without connecting."""
        self._adm("new-resource")
        self._adm("new-minor")
        if self.version >= 9:
            self._adm("new-peer")
            self._adm("new-path")
            self._adm("peer-device-options")
        self._adm("attach")

    def connect(self, *, as_target: bool = False) -> None:
        """Start connecting to the peer."""
        self._adm("connect", *(("--discard-my-data",) if as_target else ()))

    def disconnect(self) -> None:
        """Drop the link without telling the peer. After a negotiated disconnect, a primary would not hold writes."""
        # This fails if there is no link. Callers read the state afterwards.
        run(("drbdsetup", "disconnect", *self._link, "--force=yes"))

    def set_timeout(self, timeout_s: int, *, has_link: bool) -> None:
        """Change the timeout without a new connection. Without a link, DRBD 8.4 has no such options to change."""
        if has_link or self.version >= 9:
            options = [f"--{name}={value}" for name, value in _timeout_options(timeout_s).items()]
            _must("drbdsetup", "net-options", *self._link, *options)

    def promote(self, *, alone: bool, force: bool) -> None:
        """Become primary. DRBD refuses that without a link, unless ``alone`` is set."""
        try:
            if alone:
                self._permit_file.touch()
            _must("drbdsetup", "primary", self._own_name, *(("--force=yes",) if force else ()))
        finally:
            self._permit_file.unlink(missing_ok=True)

    def skip_first_sync(self) -> None:
        """Declare two connected disks equal. DRBD does that only if the metadata of both have never been used."""
        _must("drbdsetup", "new-current-uuid", str(self.port), "--clear-bitmap")

    def demote(self) -> None:
        """Become secondary."""
        _must("drbdsetup", "secondary", self._own_name)

    def outdate(self) -> None:
        """Mark the disk as lacking writes."""
        _must("drbdsetup", "outdate", str(self.port))

    def resume(self) -> None:
        """Complete the held writes without the peer."""
        _must("drbdsetup", "resume-io", str(self.port))

    def detach(self) -> None:
        """Detach the disk at once, as in a crash."""
        _must("drbdsetup", "detach", str(self.port), "--force=yes")

    def down(self) -> None:
        """Remove the device."""
        _must("drbdsetup", "down", self.name)

    def remove_config(self) -> None:
        """Delete the configuration file, which holds the secret."""
        self._config_file.unlink(missing_ok=True)

    @property
    def _peer_device(self) -> tuple[str, ...]:
        """The arguments by which drbdsetup names the replication of this device."""
        return (self.name, str(1 - self._node_id), "0") if self.version >= 9 else (str(self.port),)

    def set_rate(self, rate_mb: int) -> None:
        """Limit the speed of resynchronisations. ``drbdadm disk-options`` would ignore the configuration file."""
        command = "peer-device-options" if self.version >= 9 else "disk-options"
        options = [f"--{name}={value}" for name, value in _rate_options(rate_mb).items()]
        _must("drbdsetup", command, *self._peer_device, *options)

    def record_size(self) -> None:
        """Record the size of the attached disk, so that its metadata are found after a crash during its growth."""
        _must("drbdsetup", "check-resize", str(self.port))

    def resize(self) -> None:
        """Grow the device to the size of the smaller disk."""
        self._adm("resize")

    def verify(self) -> None:
        """Start comparing the two disks from their beginning."""
        _must("drbdsetup", "verify", *self._peer_device, "--start=0")

    def verified_percent(self) -> int | None:
        """Return the progress of a comparison, if DRBD reports it."""
        if self.version >= 9:
            found = re.search(r"done:(\d+)", run(("drbdsetup", "status", self.name))[1])
        else:
            found = re.search(rf"^ *{self.port}: cs:Verify.*\n.*\n.*verified: *(\d+)", PROC_FILE.read_text(), re.M)
        return int(found[1]) if found else None


@dataclass(frozen=True, slots=True, kw_only=True)
class Metadata:
    """DRBD's metadata at the end of a disk that is not attached."""

    disk: str
    minor: int
    version: int

    def _argv(self, *words: str) -> tuple[str, ...]:
        layout = "v09" if self.version >= 9 else "v08"
        return ("drbdmeta", "--force", str(self.minor), layout, self.disk, "internal", *words)

    def check_version(self) -> None:
        """Raise ClusterError(``bad-disk``) if the loaded module cannot read the metadata. Also raises OSError.

        They are not converted: drbdmeta's ``md_convert_08_to_09`` erases the bitmap UUID, from which DRBD learns that
        this disk is ahead of its peer. That is safe only for disks in sync, which a node that starts cannot know.
        """
        block = read_superblock(self.disk)
        if block is not None and (block.version >= 9) != (self.version >= 9):
            raise ClusterError(
                "bad-disk",
                f"{self.disk} has metadata of DRBD {block.version}, but DRBD {self.version} is loaded, and the cluster "
                f"does not convert them: install the module of DRBD {block.version} again. The data are unchanged",
            )

    def last_known_bytes(self) -> int:
        """Return the size of the disk that this minor number last had, which may be another disk; 0 if unknown."""
        try:
            return int((STATE_DIRECTORY / f"drbd-minor-{self.minor}.lkbd").read_text().split()[0])
        except OSError, ValueError, IndexError:
            return 0

    def follow_growth(self) -> None:
        """Move the metadata from the last known end of the disk to its new end, whatever is there."""
        with contextlib.suppress(ClusterError):
            run(self._argv("check-resize"))

    def create(self, label: int) -> None:
        """Write new metadata, in which the disk is blank. ``label`` is the 64-bit number that identifies the disk."""
        self.check_version()  # create-md would convert those of another version, and the disk would not be blank.
        _must(*self._argv("create-md", *(("1",) if self.version >= 9 else ())))
        _must(*self._argv("write-dev-uuid", f"{label:016X}"))
