"""Cluster backup: one ZIP file with the configuration and the cluster's keys. It holds no node's log or vote."""

from __future__ import annotations

import io
import json
import zipfile
import zlib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc import codec
from clussvc.comms.key_ring import HISTORY_FILES
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError

FORMAT: Final = 1
KEYS: Final = ("ca.pem", "ca.key", "heartbeat.key", *HISTORY_FILES)
PART_BYTES_MAX: Final = 256 << 20


@dataclass(frozen=True, slots=True, kw_only=True)
class Backup:
    """The contents of a backup. The configuration is that of approximately this log index."""

    config: Config
    index: int
    at_ms: int
    keys: Mapping[str, bytes]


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


def read_backup(path: Path) -> Backup:
    """Read a backup file. Raises ClusterError(``bad-backup``)."""
    try:
        with zipfile.ZipFile(path) as archive:
            if any(each.file_size > PART_BYTES_MAX for each in archive.infolist()):
                raise ValueError("it is too large")
            head = json.loads(archive.read("backup.json"))
            if head["format"] != FORMAT:
                raise ValueError("it was made by a later release")
            return Backup(
                config=codec.decode_config(archive.read("configuration")),
                index=int(head["index"]),
                at_ms=int(head["at_ms"]),
                keys={name: archive.read(name) for name in KEYS},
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
        message = (
            f"{path} is not a complete backup ({error}); give a file made by 'cluster /backup'. Nothing was changed"
        )
        raise ClusterError("bad-backup", message) from error
