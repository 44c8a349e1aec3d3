"""Where a copy of a database lives on its node, and what the cluster decides about its server.

=================  =================================================================================================
``data``           the data, as every PostgreSQL server has them
``.s.PGSQL.PORT``  the socket; only root and the server's user get into the folder, so whoever reaches it is trusted
``access.conf``    who may connect: copies, and at the leader whoever ``data/pg_hba.conf`` lets in
``clients``        the rules of the property Access, and ``readable`` whether they count at a copy as well
``access.good``    the last valid client rules; see :mod:`clussvc.resources.types.postgresql_access`
``origin``         see :mod:`clussvc.resources.types.postgresql_origin`
``settings.conf``  see :mod:`clussvc.resources.types.postgresql_settings`
``follows``        the number of the data folder while it is a copy: if it is none, somebody else has let it write
``password``       by which copies reach the leader
``made``           the number of the data folder that the cluster has made, and so may make anew
``stopped``        the number of the server that the leader's resource has ended: it comes back as a copy
``rewinding``      the data are being rewound, and no server may use them before that is finished
=================  =================================================================================================

A server starts as a copy, always: with ``standby.signal``, and waiting at each commit for somebody who never comes. So
neither a former leader nor one that was promoted by hand acknowledges anything before the cluster makes it the leader.
"""

from __future__ import annotations

import os
import re
import shutil
import signal
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from clussvc.linux.file_systems import sync_folder
from clussvc.model.errors import ClusterError
from clussvc.resources.monitor.processes import started_at
from clussvc.resources.types import postgresql_data
from clussvc.resources.types.base import STILL_RUNNING
from clussvc.resources.types.postgresql_conf import AUTO_CONF, name_in
from clussvc.resources.types.postgresql_talk import SERVER_FULL, Talk, literal
from clussvc.resources.types.postgresql_timelines import remove_unused_placeholders

ROLE: Final = "clussvc"
"""By which copies reach the leader."""
NOBODY: Final = 'FIRST 1 ("-")'
"""Requires a copy that there never is: no node has such a name."""
SLOTS: Final = "clussvc_"
KILL_LIMIT_S: Final = 5.0
MARK_LIMIT_S: Final = 0.2
ACCEPTED_RULES: Final = "access.good"


@dataclass(frozen=True, slots=True, kw_only=True)
class Home:
    """See the module."""

    folder: Path
    port: int
    user: str

    @classmethod
    def of(cls, values: Mapping[str, Any]) -> Home:
        """By the properties of a PostgreSQL Copy."""
        return cls(folder=Path(str(values["Folder"])), port=int(str(values["Port"])), user=str(values["User"]))

    @property
    def data(self) -> Path:
        """The data folder."""
        return self.folder / "data"

    @property
    def has_data(self) -> bool:
        """Whether there are any that a server can use."""
        return bool(postgresql_data.version_of(self.data)) and not (self.folder / "rewinding").exists()

    def talk(self, limit_s: float = 3.0) -> Talk:
        """A session as the server's own user."""
        return Talk(self.folder, self.port, self.user, limit_s=limit_s)

    def answers(self) -> bool:
        """Whether the server answers a query, or reports that all its connections are in use. Raises ClusterError."""
        try:
            with self.talk() as talk:
                return bool(talk.ask("select 1"))
        except ClusterError as error:
            if error.code != SERVER_FULL:
                raise
            return True

    def write(self, name: str, text: str, *, durable: bool = False) -> None:
        """A small file for the server's user alone, whole or as it was; ``durable``: also after a loss of power."""
        new = self.folder / f"{name}.{os.getpid()}-{threading.get_ident()}"  # Both resources write here.
        new.unlink(missing_ok=True)
        with open(os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as file:
            shutil.chown(new, self.user)  # At once: what a crash leaves to root would fail every base backup.
            file.write(text)
            file.flush()
            if durable:
                os.fsync(file.fileno())
        os.replace(new, self.folder / name)
        if durable:
            sync_folder(str((self.folder / name).parent))

    def prepare(self, password: str, clients: Sequence[str], *, readable: bool) -> None:
        """Make the folder, have the password where libpq looks for it, and the rules where the leader does."""
        self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        shutil.chown(self.folder, self.user)
        self.folder.chmod(0o700)
        escaped = re.sub(r"([\\:])", r"\\\1", password)
        self.write("password", f"*:*:*:{ROLE}:{escaped}\n")
        self.write("clients", "".join(f"{rule}\n" for rule in clients))
        self.write("readable", "1" if readable else "")

    @property
    def password(self) -> str:
        """What ``prepare`` wrote."""
        line = (self.folder / "password").read_text().rstrip("\n")
        return re.sub(r"\\(.)", r"\1", line.removeprefix(f"*:*:*:{ROLE}:"))

    @property
    def own_rules(self) -> str:
        """The authentication rules for the cluster's own connections."""
        return f"local all {self.user} trust\nhost replication,postgres {ROLE} all scram-sha-256\n"

    @property
    def accepted_rules(self) -> str:
        """The last rules for clients that the server found valid."""
        path = self.folder / ACCEPTED_RULES
        return path.read_text() if path.exists() else ""

    def admits_clients(self, *, leads: bool) -> bool:
        """Whether the rules for clients apply on this node."""
        return leads or bool((self.folder / "readable").stat().st_size)

    def write_access(self, *, leads: bool) -> bool:
        """Say who may connect; whether that has changed, and the server is to read it again.

        Unless it is readable, clients come to the leader alone: a copy may lack the newest commits for a moment.
        """
        rules = self.own_rules + (self.accepted_rules if self.admits_clients(leads=leads) else "")
        path = self.folder / "access.conf"
        if path.exists() and path.read_text() == rules:
            return False
        self.write("access.conf", rules)
        return True

    # --- whose data these are -------------------------------------------------------------------------------------

    def install(self, new: Path, mark: Callable[[Path], None]) -> None:
        """Put data that the cluster has made where they belong; ``mark`` records their origin."""
        old = self.folder / "old"
        self.cease_to_follow()
        shutil.rmtree(old, ignore_errors=True)
        if self.data.exists():
            os.rename(self.data, old)
        mark(new)
        os.rename(new, self.data)
        (self.folder / "rewinding").unlink(missing_ok=True)
        shutil.rmtree(old, ignore_errors=True)

    def names_data(self, mark: str) -> bool:
        """Whether the file ``mark`` holds the inode number of the data directory."""
        path = self.folder / mark
        return path.exists() and self.data.exists() and path.read_text() == str(self.data.stat().st_ino)

    def cease_to_follow(self) -> None:
        """The cluster itself is about to make something else than a copy of the data."""
        (self.folder / "follows").unlink(missing_ok=True)
        sync_folder(str(self.folder))

    def refuse_if_written(self) -> None:
        """Raises ClusterError(``data-unusable``) for a copy that somebody else has let write."""
        sign = self.data / "standby.signal"
        if not sign.exists() and self.names_data("follows") and not (self.data / "recovery.signal").exists():
            raise ClusterError(
                "data-unusable",
                f"the copy in {self.data} was promoted without the cluster, and may have been written to. It is kept:"
                f" save what you need of it, then let it be rewound ('touch {sign}')",
            )

    # --- the server -----------------------------------------------------------------------------------------------

    def make_copy(self, leader: str, *, restoring: bool = False) -> None:
        """See to it that the server, which does not run, starts as a copy of the leader that libpq finds so.

        Recovery targets are removed unless a backup is being restored: a replica would stop at them.
        """
        postgresql_data.remove_stale_locks(self.data)
        unfinished = (f"data/{name}.[0-9]*-{'[0-9]' * 9}*" for name in ("postgresql.auto.conf", "standby.signal"))
        for path in [path for pattern in (".s.PGSQL.*", *unfinished) for path in self.folder.glob(pattern)]:
            path.unlink()
        for slot in (self.data / "pg_replslot").glob(f"{SLOTS}*"):
            shutil.rmtree(slot)  # Else it keeps the log for copies that follow another leader now.
        remove_unused_placeholders(self.data)
        settings = self.data / AUTO_CONF
        lines = settings.read_text().splitlines() if settings.exists() else []
        ours = {"synchronous_standby_names": NOBODY, "primary_conninfo": leader}
        kept = [line for line in lines if name_in(line) not in ours]
        kept = [line for line in kept if restoring or not name_in(line).startswith("recovery_target")]
        kept += [f"{name} = {literal(value)}" for name, value in ours.items()]
        self.write("data/postgresql.auto.conf", "\n".join([*kept, ""]), durable=True)
        self.write("data/standby.signal", "", durable=True)
        (self.data / "recovery.signal").unlink(missing_ok=True)  # With it the server would promote itself.
        self.write("follows", str(self.data.stat().st_ino), durable=True)
        self.write("access.conf", self.own_rules)

    def server(self) -> int:
        """The number of the server's first process. Raises OSError or ValueError when none runs."""
        return int((self.data / "postmaster.pid").read_text().split("\n")[0])

    def say_stopped(self, server: int) -> None:
        """Its end, which follows, is meant. On a full disk it is ended all the same, and has failed then."""
        with suppress(OSError):
            self.write("stopped", str(server))

    def was_stopped(self, server: int) -> bool:
        """Whether the end of that server was meant."""
        path = self.folder / "stopped"
        return path.exists() and path.read_text() == str(server)

    def end_leader(self, server: int, started: int | None) -> None:
        """Kill the server with that number and time of start, and all its sessions, which might write on without it.

        Raises ClusterError(``still-running``).
        """
        if started is not None and started_at(server) == started:
            # The write may never return if the disk hangs.
            marking = threading.Thread(target=self.say_stopped, args=(server,), name="stop mark", daemon=True)
            marking.start()
            marking.join(MARK_LIMIT_S)
        deadline_s = time.monotonic() + KILL_LIMIT_S
        while left := [pid for pid in postgresql_data.processes_in(self.data) if not _is_doomed(pid)]:
            if started_at(server) != started and (self.data / "standby.signal").exists():
                return  # These belong to the next one, which starts when no other process is left.
            if time.monotonic() > deadline_s:
                raise ClusterError(STILL_RUNNING, f"processes of the database server cannot be killed: {left}")
            for pid in left:
                try:
                    os.kill(pid, signal.SIGKILL)
                except ProcessLookupError:
                    continue
            time.sleep(0.002)


def _is_doomed(pid: int) -> bool:
    """Whether a process waits in the kernel with SIGKILL pending.

    It never runs its own code again, so it cannot acknowledge a commit, and it can write only to this node's disk.
    """
    try:
        status = Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return False
    masks = re.findall(r"^(?:Sig|Shd)Pnd:\s+(\w+)", status, re.MULTILINE)
    return "State:\tD" in status and any(int(mask, 16) >> (signal.SIGKILL - 1) & 1 for mask in masks)


def slot_of(node: str) -> str:
    """The replication slot of a node's copy. One connection at a time has it, so no copy is counted for two."""
    return SLOTS + re.sub("[^a-z0-9]", lambda found: f"_{ord(found[0]):x}_", node.lower())
