"""The files, ports and passwords of one database on one node, as derived from the properties of its replica."""

from __future__ import annotations

import hashlib
import hmac
import os
import pwd
import shutil
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from clussvc.plugin.types import PropertyValue

DEFAULT_PORT: Final = 3306
PEER_PORT_OFFSET: Final = 10_000
FREE_BYTES_MIN: Final = 16 << 20
"""With less free space, a disk counts as full."""


def peer_port_of(values: Mapping[str, PropertyValue]) -> int:
    """Return the port on which the nodes reach each other's replica resource."""
    port = int(str(values.get("Port") or DEFAULT_PORT))
    derived = port + PEER_PORT_OFFSET if port + PEER_PORT_OFFSET <= 65_535 else port - PEER_PORT_OFFSET
    return int(str(values.get("PeerPort") or derived))


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """The directory belongs to the cluster's user. The server can write only to its subdirectories."""

    folder: Path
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
            folder=Path(str(values.get("Folder") or "")),
            port=int(str(values.get("Port") or DEFAULT_PORT)),
            peer_port=peer_port_of(values),
            user=str(values.get("User") or "mysql"),
            program_folder=str(values.get("ProgramFolder") or ""),
            settings=tuple(settings) if isinstance(settings, tuple | list) else (str(settings),),
            secret=str(values.get("Password") or "").strip(),
        )

    @property
    def data(self) -> Path:
        """The data directory, with the binary logs and relay logs."""
        return self.folder / "data"

    @property
    def incoming(self) -> Path:
        """Where a new data directory is built. It holds nothing of value until it is renamed."""
        return self.folder / "incoming"

    @property
    def run(self) -> Path:
        """The directory of the socket."""
        return self.folder / "run"

    @property
    def socket(self) -> Path:
        """The server's Unix socket."""
        return self.run / "mariadb.sock"

    @property
    def config(self) -> Path:
        """The generated option file."""
        return self.folder / "my.cnf"

    @property
    def primary_mark(self) -> Path:
        """Exists while the server is the primary, and after it has crashed as such."""
        return self.folder / "was-primary"

    @property
    def reset_mark(self) -> Path:
        """Exists if the history of the data was erased, so that their GTIDs must not be compared with others."""
        return self.data / "clussvc-reset"

    @property
    def forced_mark(self) -> Path:
        """Exists if the last promotion on this node was forced."""
        return self.folder / "was-forced"

    @property
    def has_data(self) -> bool:
        """Whether there is a database."""
        return (self.data / "mysql").is_dir()

    @property
    def is_full(self) -> bool:
        """Whether the disk is too full for the server to work."""
        return shutil.disk_usage(self.data if self.data.exists() else self.folder).free < FREE_BYTES_MIN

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
        """Create the directories that the server needs besides its data."""
        for directory in (*reversed(self.folder.parents), self.folder):
            if not directory.is_dir():
                directory.mkdir(exist_ok=True)
                directory.chmod(0o755)
        self.make_directory(self.run, 0o755)

    def make_directory(self, path: Path, mode: int = 0o700) -> None:
        """Create a directory that belongs to the server's user."""
        path.mkdir(exist_ok=True)
        path.chmod(mode)
        self.give(path)

    def give(self, path: Path) -> None:
        """Make the server's user the owner."""
        account = pwd.getpwnam(self.user)
        os.chown(path, account.pw_uid, account.pw_gid, follow_symlinks=False)

    def write(self, path: Path, text: str) -> None:
        """Replace a file durably with one that only the server's user can read. An equal file needs no disk space."""
        if path.is_file() and not path.is_symlink() and path.read_text(encoding="utf-8") == text:
            return
        draft = self.folder / "draft"
        with open(os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW, 0o600), "wb") as file:
            file.write(text.encode())
            file.flush()
            os.fsync(file.fileno())
        self.give(draft)
        shutil.move(draft, path)
        sync_path(path.parent)


def sync_path(path: Path) -> None:
    """Flush a file or directory to disk."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def size_of(directory: Path) -> int:
    """Return the bytes in the files below a directory."""
    total = 0
    for parent, _, names in os.walk(directory):
        for name in names:
            try:
                total += os.lstat(os.path.join(parent, name)).st_size
            except FileNotFoundError:
                continue
    return total
