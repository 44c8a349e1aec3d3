"""The files, ports and passwords of one database on one node, as derived from the properties of its replica."""

from __future__ import annotations

import contextlib
import hashlib
import hmac
import os
import shutil
import stat
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from clussvc.plugin.paths import GuardedPath, UnsafePathError
from clussvc.plugin.replication import ServerCertificate
from clussvc.plugin.types import PropertyValue

DEFAULT_PORT: Final = 3306
PEER_PORT_OFFSET: Final = 10_000
FREE_BYTES_MIN: Final = 16 << 20
"""With less free space, a disk counts as full."""
_ERA: Final = "era"


def peer_port_of(values: Mapping[str, PropertyValue]) -> int:
    """Return the port on which the nodes reach each other's replica resource."""
    port = int(str(values.get("Port") or DEFAULT_PORT))
    derived = port + PEER_PORT_OFFSET if port + PEER_PORT_OFFSET <= 65_535 else port - PEER_PORT_OFFSET
    return int(str(values.get("PeerPort") or derived))


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """The server's user owns the subdirectories. It can also control the directory itself, as after an adoption."""

    folder: GuardedPath
    port: int
    peer_port: int
    user: str
    program_folder: str
    settings: tuple[str, ...]
    secret: str = field(repr=False)

    @classmethod
    def of(cls, values: Mapping[str, PropertyValue]) -> Layout:
        """Read the properties of a replica resource."""
        settings = values.get("Settings") or ()
        return cls(
            folder=GuardedPath(str(values.get("Folder") or "")),
            port=int(str(values.get("Port") or DEFAULT_PORT)),
            peer_port=peer_port_of(values),
            user=str(values.get("User") or "mysql"),
            program_folder=str(values.get("ProgramFolder") or ""),
            settings=tuple(settings) if isinstance(settings, tuple | list) else (str(settings),),
            secret=str(values.get("Password") or "").strip(),
        )

    @property
    def data(self) -> GuardedPath:
        """The data directory, with the binary logs and relay logs."""
        return self.folder / "data"

    @property
    def incoming(self) -> GuardedPath:
        """Where a new data directory is built. It holds nothing of value until it is renamed."""
        return self.folder / "incoming"

    @property
    def run(self) -> GuardedPath:
        """The directory of the socket."""
        return self.folder / "run"

    @property
    def socket(self) -> GuardedPath:
        """The server's Unix socket."""
        return self.run / "mariadb.sock"

    @property
    def config(self) -> GuardedPath:
        """The generated option file."""
        return self.folder / "my.cnf"

    @property
    def certificate(self) -> GuardedPath:
        """The certificate that the cluster has issued to the server, with its key."""
        return self.folder / ServerCertificate.SERVER_FILE

    @property
    def authority(self) -> GuardedPath:
        """The authority that verifies the other servers."""
        return self.folder / ServerCertificate.AUTHORITY_FILE

    @property
    def primary_authority(self) -> GuardedPath:
        """A copy of the primary's ssl_ca."""
        return self.folder / "primary-ca.pem"

    @property
    def primary_mark(self) -> GuardedPath:
        """Exists while the server is the primary, and after it has crashed as such."""
        return self.folder / "was-primary"

    @property
    def reset_mark(self) -> GuardedPath:
        """Holds the former history of the data if that was erased. Their GTIDs may then be in use twice."""
        return self.data / "clussvc-reset"

    @property
    def forced_mark(self) -> GuardedPath:
        """Exists if the last promotion on this node was forced."""
        return self.folder / "was-forced"

    @property
    def era(self) -> str:
        """A token that changes with each forced or first promotion, and that replicas take from their primary.

        A primary with the same token as a former one has all commits that the former one has acknowledged.
        """
        path = self.folder / _ERA
        return path.read_text(encoding="ascii", errors="replace") if path.exists() else ""

    def set_era(self, token: str) -> None:
        """Store the token of ``era``."""
        self.write(self.folder / _ERA, token)

    @property
    def has_data(self) -> bool:
        """Whether there is a database."""
        return (self.data / "mysql").is_dir()

    @property
    def is_full(self) -> bool:
        """Whether the disk is too full for the server to work."""
        return (self.data if self.data.exists() else self.folder).free_bytes() < FREE_BYTES_MIN

    def program(self, name: str) -> str:
        """Return the path of one of MariaDB's programs, or its name if it is not installed."""
        if self.program_folder:
            search = f"{self.program_folder}:{self.program_folder}/../sbin:{self.program_folder}/../scripts"
            return shutil.which(name, path=search) or f"{self.program_folder}/{name}"
        return shutil.which(name, path=f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/usr/libexec") or name

    def password(self, purpose: str) -> str:
        """Derive the password of one account. It satisfies the usual password checks, and needs no quoting."""
        digest = hmac.new(self.secret.encode(), purpose.encode(), hashlib.sha256).hexdigest()
        return f"Aa1-Bb2-{digest[:24]}"

    def prepare(self) -> None:
        """Create the directories that the server needs besides its data. Raises UnsafePathError."""
        for directory in (*reversed(self.folder.parents), self.folder):
            if not directory.is_dir():
                directory.mkdir(exist_ok=True)
                directory.chmod(0o755)
        self.make_directory(self.run, 0o755)
        if self.data.exists(follow_symlinks=False):
            self._require_data_directory()

    def _require_data_directory(self) -> None:
        """Refuse what has replaced the data directory, so that it does not pass for a node without data."""
        with contextlib.suppress(FileNotFoundError), self.data.pinned(os.W_OK):
            if self.data.is_dir():
                return
        raise UnsafePathError(f"{self.data} is not a directory, nor a link to one. Restore it, or remove it")

    def make_directory(self, path: GuardedPath, mode: int = 0o700) -> None:
        """Create a directory that belongs to the server's user."""
        path.mkdir(mode, exist_ok=True)
        path.give_to(self.user)
        path.chmod(mode)

    def write(self, path: GuardedPath, text: str | bytes, *, durably: bool = True) -> None:
        """Replace a file with one that only the server's user can read. An equal file needs no disk space."""
        content = text.encode() if isinstance(text, str) else text
        with contextlib.suppress(OSError):
            if not path.is_symlink() and path.read_bytes() == content:
                return
        draft = self.folder / f"{path.name}.draft"
        draft.remove_tree()
        descriptor = draft.open_descriptor(os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600, user=self.user)
        with open(descriptor, "wb") as file:
            file.write(content)
            file.flush()
            if durably:
                os.fsync(file.fileno())
        draft.replace(path)
        if durably:
            sync_path(path.parent)


def sync_path(directory: GuardedPath) -> None:
    """Flush the entries of a directory to disk."""
    with directory.pinned() as pinned:
        descriptor = os.open(pinned, os.O_RDONLY | os.O_DIRECTORY)  # unguarded: it is pinned
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def size_of(directory: GuardedPath) -> int:
    """Return the bytes in the files below a directory."""
    return sum(status.st_size for _, status in directory.descendants() if not stat.S_ISDIR(status.st_mode))
