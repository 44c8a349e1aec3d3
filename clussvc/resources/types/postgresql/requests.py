"""The API object PostgreSQL. Replicated PostgreSQL databases, for the ``cluster postgresql`` commands."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.api.requests import ApiObject, Change, Plain
from clussvc.api.support.risks import DATA_LOSS, HARMLESS, LESS_PROTECTION, OUTAGE
from clussvc.api.support.roles import Role
from clussvc.plugin.replica_admin.requests import ReplicaParts

if TYPE_CHECKING:
    from clussvc.api.results.operations import OperationRow

OBJECT: Final = ApiObject("PostgreSQL")


class DatabaseParts(ReplicaParts):
    reader_groups: list[str]
    position: str
    """The WAL position that a node must have reached to be promoted; empty if there is none."""
    level: int
    """Only commands of release 0.5.0 read it."""


@OBJECT.query()
def describe(group: str) -> DatabaseParts:
    """Return the groups, resources and nodes of the database whose primary or replicas are in this group."""


@OBJECT.query(Role.ADMINISTRATOR, nature="action", risks=DATA_LOSS)
def start_job(group: str, node: str, job_id: str, name: str, arguments: str, other: str = "") -> Plain:
    """Start a job on a node, once for each ``job_id``. ``arguments`` is a JSON object.

    The jobs are internal to the commands, and may change between releases. An empty ``group`` stands for the
    default properties, and ``other`` names a second database.
    """


@OBJECT.query(Role.ADMINISTRATOR, nature="action", risks=HARMLESS)
def job(node: str, job_id: str, stop: bool = False) -> Plain:
    """Return the ``progress`` of a running job, its ``result``, or its ``error`` and ``code``. ``stop`` kills it."""


@OBJECT.operation(Role.ADMINISTRATOR, ".operations.restore", secret=("secrets", "creation"), risks=DATA_LOSS)
def restore(
    group: str,
    time: str = "",
    lsn: str = "",
    name: str = "",
    xid: int | None = None,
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
    """Restore a backup, and recover it to one of ``time``, ``lsn``, ``name``, ``xid`` and ``latest``. **Later commits
    are removed**, and the present data are kept. ``options`` and ``secrets`` are NAME=VALUE for another repository.

    With ``into``, restore into that empty database instead. If it does not exist, ``creation`` has the changes (in the
    format of ``Cluster.change_many``) that create its groups and resources.
    """


@OBJECT.operation(Role.ADMINISTRATOR, ".operations.restore_undo", risks=DATA_LOSS)
def undo_restore(group: str, label: str | None = None, node: str | None = None) -> OperationRow:
    """Return to the data that the last restore has kept, or to those with this label. **Later commits are removed.**"""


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
    command: str = "",
    archive_command: str = "",
    unencrypted: bool = False,
) -> OperationRow:
    """Set up or change WAL archiving and scheduled backups, and take a backup. Empty arguments keep their values.

    A new stanza needs ``repo1-cipher-pass=PASSPHRASE`` among the ``secrets``, or ``unencrypted``.
    """


@OBJECT.operation(Role.ADMINISTRATOR, ".operations.reinit", risks=DATA_LOSS)
def reinit(group: str, node: str) -> OperationRow:
    """**Delete the data** of one replica, and wait until it has copied the primary or a backup."""


@OBJECT.operation(Role.ADMINISTRATOR, ".operations.update", risks=OUTAGE)
def update(group: str, programs: str = "", step_limit_s: float | None = 300) -> OperationRow:
    """Restart the servers that do not run the installed minor version, or the one in the directory ``programs``."""


@OBJECT.operation(Role.ADMINISTRATOR, ".operations.upgrade", risks=DATA_LOSS)
def upgrade(group: str, version: int, programs: str = "", force: bool = False) -> OperationRow:
    """Upgrade to a major version with pg_upgrade, and keep the old data. ``force`` accepts the check's warnings."""


@OBJECT.operation(Role.ADMINISTRATOR, ".operations.upgrade", risks=DATA_LOSS)
def roll_back_upgrade(group: str, node: str | None = None) -> OperationRow:
    """Return to the data and the version from before the last upgrade. **Later commits are removed.**"""


@OBJECT.operation(Role.ADMINISTRATOR, ".operations.adoption", secret=("creation",), risks=DATA_LOSS)
def adopt(
    group: str,
    data: str,
    address: str,
    creation: list[Change],
    node: str | None = None,
    config: str = "",
    folder: str = "",
    port: int | None = None,
    programs: str = "",
    force: bool = False,
) -> OperationRow:
    """Turn the stopped database in the directory ``data`` into a replicated group. ``creation`` is as for ``restore``,
    with ``address`` as the floating address. The detected directory, port and user replace those in it. ``force``
    accepts the check's warnings.
    """


@OBJECT.operation(Role.ADMINISTRATOR, ".operations.adoption", risks=OUTAGE)
def roll_back_adoption(group: str) -> OperationRow:
    """Stop an adopted database, and move its data back to where they came from."""


@OBJECT.operation(
    Role.ADMINISTRATOR, ".operations.standby", secret=("creation", "source", "password", "secrets"), risks=HARMLESS
)
def follow(
    group: str,
    creation: list[Change],
    source: str = "",
    password: str = "",
    slot: str = "",
    repository: str = "",
    stanza: str = "",
    options: list[str] | None = None,
    secrets: list[str] | None = None,
    programs: str = "",
) -> OperationRow:
    """Create and start a standby cluster of the connection string ``source``, of a pgBackRest stanza, or of both.
    ``creation`` is as for ``restore``.
    """


@OBJECT.operation(Role.ADMINISTRATOR, ".operations.standby", risks=DATA_LOSS)
def promote(group: str, when_source_stops: bool = False, force: bool = False) -> OperationRow:
    """Make a standby cluster accept writes. Without ``force``, it must see the source shut down cleanly."""
