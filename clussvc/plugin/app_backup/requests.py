"""The API object Application. Backups of a group's files and databases, for the ``cluster application`` commands."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.api.requests import ApiObject, Encoded, Plain
from clussvc.api.support.risks import DATA_LOSS, HARMLESS
from clussvc.api.support.roles import Role
from clussvc.plugin.app_backup.application import Application
from clussvc.plugin.app_backup.catalog import Backup

if TYPE_CHECKING:
    from clussvc.api.results.operations import OperationRow

OBJECT: Final = ApiObject("Application")


@OBJECT.query()
def describe(group: str) -> Encoded[Application]:
    """Return the directories and databases that a backup of the group contains, and the resources that it stops."""


@OBJECT.query(Role.OPERATOR)
def backups(group: str, source: str | None = None) -> list[Encoded[Backup]]:
    """Return the complete backups of the group, or of the group ``source``, oldest first."""


@OBJECT.operation(Role.ADMINISTRATOR, ".operations.backup", risks=HARMLESS)
def backup(group: str) -> OperationRow:
    """Back up the group's files and databases as of one moment, for which its programs stop briefly."""


@OBJECT.operation(Role.ADMINISTRATOR, ".operations.restore", risks=DATA_LOSS)
def restore(
    group: str,
    backup: str | None = None,
    source: str | None = None,
    keep_stopped: bool = False,
    discard_present: bool = False,
) -> OperationRow:
    """Replace the group's files and databases by a backup of it, or of the group ``source``; by default the newest.
    The present data are backed up first, unless ``discard_present`` is set.
    """


@OBJECT.operation(Role.ADMINISTRATOR, ".operations.restore_test", risks=HARMLESS)
def test_restore(group: str) -> OperationRow:
    """Restore the newest backup into a scratch directory, check it, and remove it."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def resume(names: list[str]) -> None:
    """Only for operations: start the resources that it has stopped, even if their node was paused meanwhile."""


@OBJECT.query(Role.ADMINISTRATOR, nature="action", risks=HARMLESS)
def start_job(group: str, node: str, job_id: str, name: str, arguments: str, source: str | None = None) -> Plain:
    """Only for operations: start a job with the group's directories and logins, and the repository of ``source``."""
