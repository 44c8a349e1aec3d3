"""Cluster backup: one ZIP file with the configuration and the cluster's keys. It holds no node's log or vote.

An encrypted backup is the same ZIP file inside an age file; see :mod:`clussvc.service.backups.encryption.age`.
"""

from __future__ import annotations

import io
import json
import zipfile
import zlib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.consensus.transport.key_ring import HISTORY_FILES
from clussvc.migrations.configuration.upgrade import upgrade
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.levels import LEVEL_MIN
from clussvc.model.messages import Flag, Message
from clussvc.resources.catalogue import built_in_declarations
from clussvc.service.backups.encryption import age
from clussvc.system import codec

FORMAT: Final = 1
KEYS: Final = ("ca.pem", "ca.key", "heartbeat.key", *HISTORY_FILES)
PART_BYTES_MAX: Final = 256 << 20
ENCRYPTED_BYTES_MAX: Final = 2 * PART_BYTES_MAX


@dataclass(frozen=True, slots=True, kw_only=True)
class Backup:
    """The contents of a backup. The configuration is that of approximately this log index."""

    config: Config
    index: int
    at_ms: int
    keys: Mapping[str, bytes]
    encrypted: bool = False
    """Whether the file from which it was read is encrypted."""


def pack_backup(backup: Backup) -> bytes:
    """Return the contents of the backup file."""
    head = {"format": FORMAT, "cluster": backup.config.name, "index": backup.index, "at_ms": backup.at_ms}
    parts = {
        "backup.json": json.dumps(head).encode(),
        "configuration": codec.encode_config(backup.config),
        **backup.keys,
    }
    with zipfile.ZipFile(content := io.BytesIO(), "w", zipfile.ZIP_DEFLATED) as archive:
        for name, part in parts.items():
            archive.writestr(name, part)
    return content.getvalue()


def encrypt_backup(content: bytes, passphrase: str) -> bytes:
    """Return the contents of a backup file, encrypted. Raises ClusterError(``out-of-memory``)."""
    try:
        return age.encrypt(content, passphrase)
    except MemoryError:
        message = "Encrypting the backup needs 256 MiB of free memory; free some and repeat. Nothing was written."
        raise ClusterError("out-of-memory", message) from None


def read_backup(path: Path, passphrase: str | None = None) -> Backup:
    """Read a backup file, encrypted or not.

    Raises ClusterError: ``bad-backup``, ``passphrase-needed``, ``wrong-passphrase``, ``out-of-memory``.
    """
    try:
        decrypted = _decrypted(path, passphrase)
    except (OSError, ValueError) as error:
        raise _incomplete(path, error) from error
    try:
        with zipfile.ZipFile(path if decrypted is None else io.BytesIO(decrypted)) as archive:
            if any(each.file_size > PART_BYTES_MAX for each in archive.infolist()):
                raise ValueError("it is too large")
            head = json.loads(archive.read("backup.json"))
            if head["format"] != FORMAT:
                raise ValueError("it was made by a later release")
            return Backup(
                config=_supported(codec.decode_config(archive.read("configuration"))),
                index=int(head["index"]),
                at_ms=int(head["at_ms"]),
                keys={name: archive.read(name) for name in KEYS},
                encrypted=decrypted is not None,
            )
    except (
        OSError,
        EOFError,
        ValueError,
        KeyError,
        TypeError,
        RuntimeError,
        ClusterError,
        zipfile.BadZipFile,
        zlib.error,
    ) as error:
        raise _incomplete(path, error) from error


def _supported(config: Config) -> Config:
    return config if config.level >= LEVEL_MIN else upgrade(config, built_in_declarations()).config


def _incomplete(path: Path, error: Exception) -> ClusterError:
    message = (
        f"{path} is not a complete backup ({error}); give a file made by 'cluster config backup'. Nothing was changed"
    )
    return ClusterError("bad-backup", message)


def _decrypted(path: Path, passphrase: str | None) -> bytes | None:
    """Return the ZIP file inside an encrypted backup, or None if the file is not encrypted."""
    with path.open("rb") as file:
        head = file.read(1_024)
        if not age.is_encrypted(head):
            return None
        if passphrase is None:
            message = Message(
                "{path} is encrypted; give its passphrase with {option}. Nothing was changed",
                path=path,
                option=Flag("passphrase-file"),
            )
            raise ClusterError("passphrase-needed", message)
        if path.stat().st_size > ENCRYPTED_BYTES_MAX:
            raise ValueError("it is too large")
        content = head + file.read()
    try:
        return age.decrypt(content, passphrase)
    except age.WrongPassphrase:
        code, problem = "wrong-passphrase", "the passphrase is wrong; give the one with which the backup was made"
    except age.Unsupported as error:
        code, problem = "bad-backup", f"{error}; decrypt it with 'age -d' first"
    except MemoryError:
        code, problem = "out-of-memory", "there is not enough free memory; free some and repeat"
    raise ClusterError(code, f"{path} cannot be decrypted: {problem}. Nothing was changed")
