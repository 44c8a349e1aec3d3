"""Finds the backups of a database that are unencrypted by omission."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from clussvc.model.resources.data.backup_options import PASSPHRASE, cipher_of
from clussvc.state.hooks.views import Change

HOW_TO_CHOOSE: Final = f"Set up a new --stanza with --secret-file {PASSPHRASE}=FILE, or accept that:"
"""The introduction of the command that records the choice against encryption."""


def unchosen_encryption(change: Change, *, is_encrypted: bool) -> Iterator[tuple[str, str]]:
    """In validation, yield the group and a sentence if its backups are in clear although nobody chose that."""
    resource = change.new
    if not change.is_validation or not resource.text("BackupStanza") or is_encrypted or cipher_of(resource.values):
        return
    for primary in resource.primaries()[:1]:
        yield primary.group, f"The backups of {primary.group} are not encrypted."
