"""Directory layout of a PostgreSQL replica on its node, and the files by which the cluster controls its server.

- ``data``: the data directory.
- ``.s.PGSQL.PORT``: the socket. Only root and the server's user can enter the directory, so its clients are trusted.
- ``access.conf``: the active authentication rules, for replicas and, on the primary, those of ``data/pg_hba.conf``.
- ``clients``: the rules of the property Access. ``readable`` records whether client rules also apply on a standby.
- ``access.good``: the last valid client rules; see :mod:`..config.hba`.
- ``origin``: see :mod:`.origin`.
- ``settings.conf``: see :mod:`..config.settings`.
- ``follows``: the inode number of the data directory while it is a standby. If it is marked but is no standby, it was
  promoted outside the cluster.
- ``password``: the replication password.
- ``tls``: ``encrypted`` if replicas must use TLS, and ``certificate`` if they must also present one.
- ``cluster-server.pem`` and ``cluster-ca.pem``: see :mod:`..config.tls`.
- ``stopped``: the process id of a server that the primary's resource stopped. It is restarted as a standby.
- ``data.LABEL`` and ``exchanging``: see :mod:`.data_sets`.
- ``rewinding``: a rewind is in progress, and no server may use the data until it has finished.

A server always starts as a standby: with ``standby.signal``, and with a dummy synchronous standby that never connects.
Neither a former primary nor a server that was promoted manually can then acknowledge a commit before the cluster makes
it the primary.
"""

from __future__ import annotations

import errno
import os
import re
import signal
import threading
import time
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.types.base import STILL_RUNNING
from clussvc.resources.types.postgresql.server import data_directory
from clussvc.resources.types.postgresql.server.conf_files import AUTO_CONF, name_in
from clussvc.resources.types.postgresql.server.connection import LOCKED_OUT, REFUSALS, SqlSession, literal
from clussvc.resources.types.postgresql.server.timelines import remove_unused_placeholders
from clussvc.resources.types.postgresql.server.user_access import runs_as, signal_process
from clussvc.system import cancellation
from clussvc.system.files import replace_file, sync_directory
from clussvc.system.guarded import GuardedPath
from clussvc.system.process.tree import started_at

ROLE: Final = "clussvc"
"""The database role with which replicas connect to the primary."""
LOCAL_ROLE: Final = "clussvc_local"
"""A superuser that is admitted only at the private socket. It is used while the server's own user is locked out."""
DUMMY_STANDBY: Final = 'FIRST 1 ("-")'
"""A value of synchronous_standby_names that blocks all commits, because no node can have this name."""
SLOT_PREFIX: Final = "clussvc_"
KILL_TIMEOUT_S: Final = 5.0
MARK_TIMEOUT_S: Final = 0.2
ACCEPTED_RULES: Final = "access.good"
STANDBY_MARK: Final = "follows"
"""This file exists from the start of a standby until the cluster promotes it."""
EXCHANGING: Final = "exchanging"
TLS_RULE: Final = "tls"
ENCRYPTED: Final = "encrypted"
WITH_CERTIFICATE: Final = "certificate"


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicaLayout:
    """The directory, port and user of one replica, with the operations on its files."""

    directory: GuardedPath
    port: int
    user: str

    def __post_init__(self) -> None:
        object.__setattr__(self, "directory", GuardedPath(self.directory))

    @classmethod
    def of(cls, values: Mapping[str, Any]) -> ReplicaLayout:
        """Create the layout from the properties of a PostgreSQL Replica."""
        return cls(
            directory=GuardedPath(str(values["Folder"])), port=int(str(values["Port"])), user=str(values["User"])
        )

    @property
    def data(self) -> GuardedPath:
        """The data directory."""
        return self.directory / "data"

    @property
    def has_data(self) -> bool:
        """Whether there are data that a server can use."""
        changing = any((self.directory / name).exists() for name in ("rewinding", EXCHANGING))
        return bool(data_directory.version_of(self.data)) and not changing

    def connect(self, limit_s: float = 3.0, *, database: str = "postgres") -> SqlSession:
        """Open a session as the server's own user or, if that is locked out, as LOCAL_ROLE."""
        try:
            return SqlSession(self.directory, self.port, self.user, limit_s=limit_s, database=database, owner=self.user)
        except ClusterError as refusal:
            if refusal.code != LOCKED_OUT:
                raise
            try:
                session = SqlSession(
                    self.directory, self.port, LOCAL_ROLE, limit_s=limit_s, database=database, owner=self.user
                )
            except ClusterError as error:
                raise (refusal if error.code == LOCKED_OUT else error) from None
            session.refusal = refusal.message
            return session

    def responds(self) -> bool:
        """Return whether the server answers a query, is full, or refuses the login. Raises ClusterError."""
        try:
            with self.connect() as session:
                return bool(session.query("select 1"))
        except ClusterError as error:
            if error.code not in REFUSALS:
                raise
            return True

    def read(self, name: str) -> str:
        """Return the text of a small file; empty if there is none."""
        try:
            return (self.directory / name).read_text()
        except FileNotFoundError, NotADirectoryError:
            return ""

    def write(self, name: str, text: str, *, durable: bool = False) -> None:
        """Atomically write a small file that only the server's user can read. ``durable`` also syncs it to disk."""
        # The replica and the primary resource both write here. A file left to root would fail every base backup.
        new = self.directory / f"{name}.{os.getpid()}-{threading.get_ident()}"
        replace_file(self.directory / name, text.encode(), mode=0o600, durable=durable, temporary=new, owner=self.user)

    def make_directory(self) -> None:
        """Create the directory for the server's user. That must precede anything that is put into it."""
        self.directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        self.directory.give_to(self.user)
        self.directory.chmod(0o700)

    def prepare(self, password: str, clients: Sequence[str], *, readable: bool) -> None:
        """Create the directory, the password file for libpq, and the file with the client rules."""
        self.make_directory()
        escaped = re.sub(r"([\\:])", r"\\\1", password)
        self.write("password", f"*:*:*:{ROLE}:{escaped}\n")
        self.write("clients", "".join(f"{rule}\n" for rule in clients))
        self.write("readable", "1" if readable else "")

    @property
    def password(self) -> str:
        """The replication password that ``prepare`` wrote."""
        line = (self.directory / "password").read_text().rstrip("\n")
        return re.sub(r"\\(.)", r"\1", line.removeprefix(f"*:*:*:{ROLE}:"))

    @property
    def own_rules(self) -> str:
        """The authentication rules for the cluster's own connections."""
        replicas = f"replication,postgres {ROLE} all scram-sha-256"
        if rule := self.read(TLS_RULE):
            option = " clientcert=verify-ca" if rule == WITH_CERTIFICATE else ""
            replicas = f"hostssl {replicas}{option}\nhost replication,all {ROLE} all reject"
        else:
            replicas = f"host {replicas}"
        return f"local all {self.user},{LOCAL_ROLE} trust\nhost replication,all {LOCAL_ROLE} all reject\n{replicas}\n"

    @property
    def accepted_rules(self) -> str:
        """The last rules for clients that the server found valid."""
        return self.read(ACCEPTED_RULES)

    def admits_clients(self, *, is_primary: bool) -> bool:
        """Return whether the rules for clients apply on this node."""
        return is_primary or bool((self.directory / "readable").stat().st_size)

    def write_access(self, *, is_primary: bool) -> bool:
        """Write the authentication rules. Return whether they have changed, so that the server must reload them.

        Unless Readable is set, only the primary admits clients, because a standby may briefly lack the newest commits.
        """
        rules = self.own_rules + (self.accepted_rules if self.admits_clients(is_primary=is_primary) else "")
        if self.read("access.conf") == rules:
            return False
        self.write("access.conf", rules)
        return True

    # --- ownership of the data ----------------------------------------------------------------------------------------

    def names_data(self, mark: str) -> bool:
        """Return whether the file ``mark`` holds the inode number of the data directory."""
        return self.data.exists() and self.read(mark) == str(self.data.stat().st_ino)

    def clear_standby_mark(self) -> None:
        """Remove the standby mark, before the cluster itself promotes, rewinds or replaces the data."""
        (self.directory / STANDBY_MARK).unlink(missing_ok=True)
        sync_directory(self.directory)

    @property
    def was_promoted(self) -> bool:
        """Whether the standby was promoted outside the cluster."""
        signals = (self.data / name for name in ("standby.signal", "recovery.signal"))
        return not any(map(GuardedPath.exists, signals)) and self.names_data(STANDBY_MARK)

    def refuse_if_promoted(self) -> None:
        """Raise ClusterError(``data-unusable``) if the standby was promoted outside the cluster."""
        sign = self.data / "standby.signal"
        if self.was_promoted:
            raise ClusterError(
                "data-unusable",
                f"the replica in {self.data} was promoted outside the cluster, and may have been written to. It is "
                f"kept: save the data that you need, then allow a rewind ('touch {sign}')",
            )

    # --- the server -----------------------------------------------------------------------------------------------

    def configure_standby(self, conninfo: str, *, managed: Collection[str] = (), restoring: bool = False) -> None:
        """Configure the stopped server to start as a standby of the primary at ``conninfo``.

        Recovery targets are removed unless a backup is being restored, because a replica would stop at them.
        So are the values that ALTER SYSTEM or a backup tool has given to the ``managed`` settings.
        """
        data_directory.remove_stale_locks(self.data)
        unfinished = (f"data/{name}.[0-9]*-{'[0-9]' * 9}*" for name in ("postgresql.auto.conf", "standby.signal"))
        for path in [path for pattern in (".s.PGSQL.*", *unfinished) for path in self.directory.glob(pattern)]:
            path.unlink()
        for slot in (self.data / "pg_replslot").glob(f"{SLOT_PREFIX}*"):
            slot.remove_tree()  # It would retain WAL for replicas that now use another primary.
        remove_unused_placeholders(self.data)
        lines = self.read(f"data/{AUTO_CONF}").splitlines()
        ours = {"synchronous_standby_names": DUMMY_STANDBY, "primary_conninfo": conninfo}
        kept = [line for line in lines if name_in(line) not in ours]
        kept = [line for line in kept if restoring or not name_in(line).startswith("recovery_target")]
        kept = [line for line in kept if restoring or not (name_in(line) in managed or self._is_own_restore(line))]
        kept += [f"{name} = {literal(value)}" for name, value in ours.items()]
        self.write("data/postgresql.auto.conf", "\n".join([*kept, ""]), durable=True)
        self.write("data/standby.signal", "", durable=True)
        (self.data / "recovery.signal").unlink(missing_ok=True)  # With it the server would promote itself.
        self.write(STANDBY_MARK, str(self.data.stat().st_ino), durable=True)
        self.write("access.conf", self.own_rules)

    def _is_own_restore(self, line: str) -> bool:
        """Return whether a restore with the cluster's pgBackRest configuration has left this line."""
        return name_in(line) == "restore_command" and f"{self.directory}/pgbackrest.conf" in line

    def postmaster_pid(self) -> int:
        """Return the process id of the postmaster. Raises OSError or ValueError if no server runs."""
        lock = self.data / "postmaster.pid"
        pid = int(lock.read_text().split("\n")[0])
        if not runs_as(pid, self.user):
            raise ProcessLookupError(errno.ESRCH, f"{lock} names no running process of {self.user}")
        return pid

    def mark_stopped(self, server: int) -> None:
        """Record that the next exit of this server is intended. If the disk is full that fails, and the exit counts as
        a failure.
        """
        with suppress(OSError):
            self.write("stopped", str(server))

    def was_stopped(self, server: int) -> bool:
        """Return whether the exit of that server was intended."""
        try:
            return self.read("stopped") == str(server)
        except OSError, ValueError:
            return False

    def kill_primary(self, server: int, started: int | None) -> None:
        """Kill the server with this pid and start time, and all its backends, which could otherwise keep writing.

        Raises ClusterError(``still-running``).
        """
        descriptor = -1
        if started is not None and started_at(server) == started:
            # The write may never return if the disk hangs.
            marking = threading.Thread(target=self.mark_stopped, args=(server,), name="stop mark", daemon=True)
            marking.start()
            marking.join(MARK_TIMEOUT_S)
            with suppress(OSError):
                descriptor = os.open(f"/proc/{server}/cwd", os.O_PATH)  # The directory may have been moved or deleted.
        try:
            self._kill_all(self.data if descriptor < 0 else Path(f"/proc/self/fd/{descriptor}"), server, started)
        finally:
            if descriptor >= 0:
                os.close(descriptor)

    def _kill_all(self, data: Path, server: int, started: int | None) -> None:
        deadline_s = time.monotonic() + KILL_TIMEOUT_S
        while left := [pid for pid in data_directory.processes_in(data) if self._needs_killing(pid)]:
            if started_at(server) != started and self._is_standby():
                return  # These belong to the next server, which starts only when no old process is left.
            if time.monotonic() > deadline_s:
                raise ClusterError(STILL_RUNNING, f"processes of the database server cannot be killed: {left}")
            for pid in left:
                signal_process(pid, self.user, signal.SIGKILL)
            cancellation.sleep(0.002)

    def _needs_killing(self, pid: int) -> bool:
        return runs_as(pid, self.user) and not _is_doomed(pid)

    def _is_standby(self) -> bool:
        with suppress(OSError):
            return (self.data / "standby.signal").exists()
        return False


def _is_doomed(pid: int) -> bool:
    """Return whether a process has SIGKILL pending, and waits in the kernel or is freeing its memory.

    It never runs its own code again, so it cannot acknowledge a commit, and it can write only to this node's disk.
    """
    try:
        status = Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return False
    masks = re.findall(r"^(?:Sig|Shd)Pnd:\s+(\w+)", status, re.MULTILINE)
    in_kernel = "State:\tD" in status or "VmSize:" not in status
    return in_kernel and any(int(mask, 16) >> (signal.SIGKILL - 1) & 1 for mask in masks)


def slot_of(node: str) -> str:
    """Return the name of a node's replication slot. A slot has one connection at a time, so no replica counts twice."""
    return SLOT_PREFIX + re.sub("[^a-z0-9]", lambda found: f"_{ord(found[0]):x}_", node.lower())
