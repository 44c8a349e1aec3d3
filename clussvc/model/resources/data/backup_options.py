"""The options that encrypt a database's backups. Both engines use the names of pgBackRest."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final

CIPHER: Final = "repo1-cipher-type"
PASSPHRASE: Final = "repo1-cipher-pass"  # noqa: S105
NO_CIPHER: Final = "none"
"""The value of CIPHER that records the choice against encryption."""


def pairs_in(entries: Iterable[str] | None) -> list[tuple[str, str]]:
    """Split entries of the form NAME=VALUE."""
    parts = (entry.partition("=") for entry in entries or ())
    return [(name.strip(), value.strip()) for name, _, value in parts]


def cipher_of(values: Mapping[str, Any]) -> str:
    """Return the cipher that the properties name, if any."""
    return dict(pairs_in(values.get("BackupOptions"))).get(CIPHER, "")


def has_passphrase(secrets: Iterable[str] | None) -> bool:
    """Return whether the secrets of a repository include a passphrase."""
    return bool(dict(pairs_in(secrets)).get(PASSPHRASE))
