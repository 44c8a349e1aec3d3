"""Finds the backups of a database that are unencrypted by omission."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from clussvc.model.resources.backup_options import PASSPHRASE, cipher_of
from clussvc.resource_manager.hooks.results import Verdict
from clussvc.resource_manager.hooks.views import Change


def unchosen_encryption(change: Change, advise: Callable[[str, str], str], *, is_encrypted: bool) -> Iterator[Verdict]:
    """In validation, report backups that are in clear although nobody chose that.

    ``advise(intro, group)`` adds the command that records that choice.
    """
    resource = change.new
    if not change.is_validation or not resource.text("BackupStanza") or is_encrypted or cipher_of(resource.values):
        return
    for primary in resource.primaries()[:1]:
        intro = f"Set up a new --stanza with --secret-file {PASSPHRASE}=FILE, or accept that:"
        remedy = advise(intro, primary.group)
        yield Verdict.warning(f"The backups of {primary.group} are not encrypted.", remedy, code="backups-unencrypted")
