"""A backup: one ZIP file with the configuration and the keys of the cluster. No node's log or vote is in it."""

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
from clussvc.comms.key_ring import HERITAGE
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError

FORMAT: Final = 1
KEYS: Final = ("ca.pem", "ca.key", "heartbeat.key", *HERITAGE)
PART_BYTES_MAX: Final = 256 << 20


@dataclass(frozen=True, slots=True, kw_only=True)
class Backup:
    """The configuration at about this index of the log."""

    config: Config
    index: int
    at_ms: int
    keys: Mapping[str, bytes]


def packed(backup: Backup) -> bytes:
    """The file."""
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
    """Raises ClusterError(``bad-backup``)."""
    try:
        with zipfile.ZipFile(path) as archive:
            if any(each.file_size > PART_BYTES_MAX for each in archive.infolist()):
                raise ValueError("it is too large")
            head = json.loads(archive.read("backup.json"))
            if head["format"] != FORMAT:
                raise ValueError("a later release has made it")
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
        message = f"{path} is no whole backup ({error}); give a file of 'cluster /backup'. Nothing was changed"
        raise ClusterError("bad-backup", message) from error
