"""The properties that name a repository. The options have pgBackRest's names, so both databases take the same ones."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from clussvc.model.resources.data.backup_options import (
    CIPHER,
    PASSPHRASE,
    has_passphrase,
    pairs_in,
)
from clussvc.model.suggestions import advice
from clussvc.plugin.types import Change, Verdict
from clussvc.state.replication.backup_encryption import HOW_TO_CHOOSE, unchosen_encryption

PATH: Final = "repo1-path"
RETENTION: Final = "repo1-retention-full"
ARCHIVE_INTERVAL: Final = "archive-interval"
_COUNT: Final = r"[1-9][0-9]{0,6}"
_FORMS: Final = {
    PATH: (r"/.*", "an absolute path"),
    RETENTION: (_COUNT, "1 or more"),
    CIPHER: (r"none|aes-256-(cbc|gcm)", "none or aes-256-gcm"),
    ARCHIVE_INTERVAL: (_COUNT, "a number of seconds"),
    "repo1-type": (r"posix|cifs", "posix, because MariaDB's repository is a directory that the nodes mount"),
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Options:
    """The settings of one stanza, which is the part of a repository that belongs to one database."""

    path: str
    stanza: str
    keep: int
    archive_interval_s: int
    passphrase: str = field(repr=False)

    @classmethod
    def of(cls, values: Mapping[str, Any]) -> Options:
        """Read properties that have passed ``problems``."""
        options = _pairs(values, "BackupOptions")
        return cls(
            path=options[PATH],
            stanza=values["BackupStanza"],
            keep=int(options.get(RETENTION, 2)),
            archive_interval_s=int(options.get(ARCHIVE_INTERVAL, 60)),
            passphrase=_pairs(values, "BackupSecrets").get(PASSPHRASE, ""),
        )


def is_configured(values: Mapping[str, Any]) -> bool:
    """Return whether the database is archived and backed up."""
    return bool(values.get("BackupStanza"))


def problems(values: Mapping[str, Any]) -> Iterator[str]:
    """Yield a sentence for each option that is unknown, malformed or missing."""
    options = _pairs(values, "BackupOptions")
    secrets = _pairs(values, "BackupSecrets")
    for name, value in options.items():
        if name == PASSPHRASE:
            yield f"BackupOptions has the secret {name}; give it with --secret-file, or in BackupSecrets"
        elif name not in _FORMS:
            yield f"BackupOptions has the unknown option {name}; use one of {', '.join(_FORMS)}"
        elif not re.fullmatch(_FORMS[name][0], value):
            yield f"BackupOptions has {name}={value}; it must be {_FORMS[name][1]}"
    if secrets.keys() - {PASSPHRASE}:
        yield f"BackupSecrets has an unknown entry; give only {PASSPHRASE}=PASSPHRASE"
    if not is_configured(values):
        return
    if not re.fullmatch(r"[A-Za-z0-9_-]{1,100}", values["BackupStanza"]):
        yield f"BackupStanza is {values['BackupStanza']!r}; use only letters, digits, '_' and '-'"
    if PATH not in options:
        yield f"BackupOptions lacks {PATH}; name a directory that all nodes mount"
    if CIPHER in options and (options[CIPHER] != "none") != bool(secrets.get(PASSPHRASE)):
        yield f"{CIPHER} is {options[CIPHER]}; give the secret {PASSPHRASE} with a cipher, and only then"


def verdicts(change: Change) -> Iterator[Verdict]:
    """Report backups that are unencrypted by omission."""
    is_encrypted = has_passphrase(change.new.items("BackupSecrets"))
    for group, text in unchosen_encryption(change, is_encrypted=is_encrypted):
        remedy = advice(HOW_TO_CHOOSE, "mariadb setup-backups", {"unencrypted": True}, group=group)
        yield Verdict.warning(text, remedy, code="backups-unencrypted")


def _pairs(values: Mapping[str, Any], name: str) -> dict[str, str]:
    return dict(pairs_in(entry for entry in values.get(name) or () if entry.strip()))
