"""The warnings and events of PostgreSQL's replication."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Output
from clussvc.model.service_log.lines import format_duration
from clussvc.model.user_input.phrases import joined


class AwaitsReadQuorum(Fact, code="postgresql-awaits-read-quorum"):
    """With quorum commit, a promotion waits until enough replicas have been compared."""

    node: str
    needed: int
    missing: tuple[str, ...]
    port: int
    command: str

    def wording(self) -> str:
        return (
            f"{self.node} may lack commits, and waits for {self.needed} of these replicas: {', '.join(self.missing)}."
            f" Start them, let {self.node} reach their TCP port {self.port}, or accept the loss: {self.command}"
        )


class AwaitsPositions(Fact, code="postgresql-awaits-positions"):
    """After force quorum, a promotion waits until every replica has reported the end of its WAL."""

    nodes: tuple[str, ...]
    command: str

    def wording(self) -> str:
        return (
            f"the quorum was forced, and {', '.join(self.nodes)} may have later commits. Start the replicas there, or"
            f" discard those commits: {self.command}"
        )


class ReadersEnded(Fact, code="postgresql-readers-ended"):
    """Queries on the replica blocked its promotion, so their sessions were terminated."""

    sessions: int

    def wording(self) -> str:
        return f"readers blocked the promotion; sessions terminated: {self.sessions}"


class NoDatabase(Fact, code="postgresql-no-database"):
    """The replica has no data, and no primary runs from which it could copy them."""

    path: str

    def wording(self) -> str:
        return (
            f"{self.path} has no usable database, and there is no primary to copy one from. Start the database's group:"
            " a new database is created at its first start, and any other needs a node that has its data"
        )


class ClonesExhausted(Fact, code="postgresql-clones-exhausted"):
    """Several base backups in a row did not catch up with the primary, so the replica has stopped trying."""

    clones: int

    def wording(self) -> str:
        return (
            f"{self.clones} base backups in a row did not catch up, so no more are taken. If the server log reports"
            " removed WAL, raise KeepMB or set up backups. Then restart this replica"
        )


class CloneFailed(Fact, code="postgresql-clone-failed"):
    """The base backup that builds a replica has failed, and is repeated."""

    error: Output

    def wording(self) -> str:
        return f"the base backup failed and will be retried: {self.error}"


class BackupUnusable(Fact, code="postgresql-backup-unusable"):
    """The replica could not be built from the newest backup, so it copies the primary."""

    error: Output

    def wording(self) -> str:
        return f"the primary is copied, because the newest backup cannot be used: {self.error}"


class DataReplaced(Fact, code="postgresql-data-replaced"):
    """The replica's data were replaced, and the former data were not kept."""

    path: str
    source: str

    def wording(self) -> str:
        return f"the data in {self.path} were replaced by {self.source}"


class DataSetAside(Fact, code="postgresql-data-set-aside"):
    """The replica's data were replaced. The former data are kept until an administrator discards them."""

    path: str
    source: str
    kept_path: str
    is_diverged: bool

    def wording(self) -> str:
        cause = "may have commits that the primary lacks" if self.is_diverged else "could not be repaired"
        return (
            f"the data in {self.path} {cause}. They were replaced by {self.source}, and are kept in {self.kept_path}"
            " until 'cluster postgresql discard' deletes them"
        )


class DataRemoved(Fact, code="postgresql-data-removed"):
    """The replica's outdated data were deleted, because the disk has no room for them beside a new copy."""

    path: str

    def wording(self) -> str:
        return f"the outdated data in {self.path} were removed to make room"


class LinkReplaced(Fact, code="postgresql-link-replaced"):
    """The data directory was a symbolic link, and the new copy is not on the disk to which it led."""

    path: str
    target: str
    directory: str

    def wording(self) -> str:
        return (
            f"the link {self.path} was replaced by a directory, so {self.target} is no longer used. To keep the data on"
            f" that disk, mount it at {self.directory}"
        )


class SettingsNotCopied(Fact, code="postgresql-settings-not-copied"):
    """The source keeps its configuration outside the data directory, so the base backup lacks it."""

    files: tuple[str, ...]

    def wording(self) -> str:
        return (
            f"this replica uses defaults, because the source keeps {joined(self.files)} outside its data directory."
            " Put the source's settings and access rules into the properties Settings and Access"
        )


class WalNotKept(Fact, code="postgresql-wal-not-kept"):
    """The WAL that only this replica had could not be saved before the replica was rewound."""

    error: Output

    def wording(self) -> str:
        return f"the WAL that the primary lacks cannot be kept: {self.error}"


class NoRoomForWal(Fact, code="postgresql-no-room-for-wal"):
    """The replica has stopped replicating, because its disk is full."""

    path: str

    def wording(self) -> str:
        return f"the disk of {self.path} has no room for more WAL. Free some space, or enlarge it"


class SlotDropped(Fact, code="postgresql-slot-dropped"):
    """A logical replication slot on a replica was dropped, because the primary does not have it."""

    slot: str

    def wording(self) -> str:
        return f"the logical slot {self.slot} was dropped, as the primary lacks it"


class PasswordReset(Fact, code="postgresql-password-reset"):
    """Somebody changed the replication role, so the cluster set its password again."""

    role: str

    def wording(self) -> str:
        return f"the role {self.role} was changed; its password was reset to the Password of the replicas"


class TableLocked(Fact, code="table-locked"):
    """Writes to a PostgreSQL table wait for the lock of another session or of a prepared transaction."""

    wait_ms: int
    pid: int
    user: str
    state: str

    def wording(self) -> str:
        problem = f"writes have waited more than {format_duration(self.wait_ms)} for a table lock of"
        if not self.pid:
            return f"{problem} a prepared transaction. Finish it; see pg_prepared_xacts"
        remedy = f"Let it finish, or run SELECT pg_terminate_backend({self.pid})"
        return f"{problem} session {self.pid} ({self.user}, {self.state}). {remedy}"
