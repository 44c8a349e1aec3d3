"""The API object MariaDB. Adopts, backs up and restores replicated MariaDB databases."""

from __future__ import annotations

from typing import Final

from clussvc.plugin.requests import DATA_LOSS, HARMLESS, LESS_PROTECTION, OUTAGE, ApiObject, Change, OperationRow, Role

OBJECT: Final = ApiObject("MariaDB")


@OBJECT.operation(Role.ADMINISTRATOR, ".operations.adoption", secret=("creation",), risks=HARMLESS)
def adopt(group: str, node: str, data: str, creation: list[Change], config: str = "") -> OperationRow:
    """Turn the stopped server with the directory ``data`` on a node into a replicated group. ``creation`` holds the
    changes that create its groups, as the template mariadb-ha makes them. ``config`` is the server's option file, if
    it is not the default one.
    """


@OBJECT.operation(Role.ADMINISTRATOR, ".operations.adoption", risks=OUTAGE)
def roll_back_adoption(group: str) -> OperationRow:
    """Stop an adopted database, move its data back to where they came from, and delete its groups."""


@OBJECT.operation(Role.ADMINISTRATOR, ".operations.backup_setup", secret=("secrets",), risks=LESS_PROTECTION)
def setup_backups(
    group: str,
    repository: str = "",
    stanza: str = "",
    options: list[str] | None = None,
    secrets: list[str] | None = None,
    full: str = "",
    incremental: str = "",
    time_zone: str = "",
    keep: int | None = None,
    unencrypted: bool = False,
) -> OperationRow:
    """Set up or change archiving and scheduled backups, and take a backup. Empty arguments keep their values.

    A new stanza needs ``repo1-cipher-pass=PASSPHRASE`` among the ``secrets``, or ``unencrypted``.
    """


@OBJECT.operation(Role.ADMINISTRATOR, ".operations.restore", secret=("secrets", "creation"), risks=DATA_LOSS)
def restore(
    group: str,
    time: str = "",
    gtid: str = "",
    latest: bool = False,
    exclusive: bool = False,
    timeline: int | None = None,
    backup: str = "",
    node: str | None = None,
    repository: str = "",
    stanza: str = "",
    options: list[str] | None = None,
    secrets: list[str] | None = None,
    into: str = "",
    creation: list[Change] | None = None,
) -> OperationRow:
    """Restore a backup, and recover it to one of ``time``, ``gtid`` and ``latest``. **Later commits are removed**, and
    the present data are kept. ``options`` and ``secrets`` are NAME=VALUE for another repository.

    With ``into``, restore into that new group instead. ``creation`` is then as for ``adopt``.
    """


@OBJECT.operation(Role.ADMINISTRATOR, ".operations.restore", risks=DATA_LOSS)
def undo_restore(group: str, label: str | None = None, node: str | None = None) -> OperationRow:
    """Return to the data that the last restore has kept, or to those with this label. **Later commits are removed.**"""
