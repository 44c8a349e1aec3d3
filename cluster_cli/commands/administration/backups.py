"""Backups of the configuration with all keys and secrets."""

from __future__ import annotations

import base64
from pathlib import Path
from typing import Any

from clussvc import api
from clussvc.model.win32 import Win32
from clussvc.plugin.commands import outcomes
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import CommandFailed, Session
from clussvc.system.files import write_atomically


def passphrase_in(source: str | None, *, confirm: bool = False) -> str | None:
    """Read the passphrase from a file, or from standard input for -. Without a source there is none."""
    from clussvc.service.backups.encryption.passphrase import read_passphrase

    return None if source is None else read_passphrase(source, confirm=confirm)


def write(session: Session, file: str, source: str | None, *, unencrypted: bool) -> Screen:
    """Write a backup atomically to a file that only its owner can read."""
    passphrase = passphrase_in(source, confirm=True)
    session.busy("Writing the backup...")
    path, content, size = Path(file).expanduser(), b"", 1
    while len(content) < size:
        reply = session.call(api.upkeep.backup(len(content), passphrase or "", unencrypted))
        if not reply["piece"]:
            raise CommandFailed(
                Win32.RPC_S_CALL_FAILED,
                "The connection was lost during the backup; nothing was written.",
                "connection-lost",
            )
        content, size = content + base64.b64decode(reply["piece"]), reply["size"]
    if path.exists() and not path.is_file():
        raise CommandFailed(
            Win32.INVALID_PARAMETER, f"{path} is not a file; name one, such as DIRECTORY/cluster.zip.", "bad-argument"
        )
    text = f"The backup is in {path}. It contains all keys and passwords, so keep it safe."
    if passphrase is not None:
        _refuse_overwriting(path, source or "")
        text = f"The encrypted backup is in {path}. Keep the passphrase outside the cluster; a restore needs it."
    elif path.suffix == ".age":
        session.note(f"{path} is not encrypted, despite its name.")
    write_atomically(path, content, mode=0o600)
    return outcomes.done(text, {"file": str(path), "encrypted": passphrase is not None})


def _refuse_overwriting(path: Path, source: str) -> None:
    if source != "-" and path.resolve() == Path(source).expanduser().resolve():
        raise CommandFailed(
            Win32.INVALID_PARAMETER, f"{path} is the passphrase file; give the backup another name.", "bad-argument"
        )


def document_of(session: Session, path: Path, passphrase: str | None) -> Any:
    """Return the configuration in a backup of this cluster."""
    from clussvc.admin.restore.restoring import document_of_backup
    from clussvc.service.backups.backup import read_backup

    backup = read_backup(path, passphrase)
    if passphrase is not None and not backup.encrypted:
        session.note(f"The passphrase was not used, because {path} is not encrypted.")
    config = backup.config
    if config.cluster != session.call(api.cluster.status())["id"]:
        remedy = "Use 'cluster config recover' on an empty machine, or export the configuration there and apply it here"
        raise CommandFailed(
            Win32.INVALID_DATA,
            f"{path} is a backup of another cluster ({config.name}); nothing was changed. {remedy}.",
            "bad-backup",
        )
    return document_of_backup(config)
