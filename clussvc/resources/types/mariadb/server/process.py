"""One run of the local server, from its start to its exit."""

from __future__ import annotations

import contextlib
import secrets
import signal
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Final

from clussvc.plugin import masking
from clussvc.plugin.paths import remember_secret_files
from clussvc.plugin.replication import ReplicationTls
from clussvc.plugin.types import ClusterError, Resource
from clussvc.resources.types.mariadb.server import engines, settings
from clussvc.resources.types.mariadb.server.accounts import Accounts, admin_statements
from clussvc.resources.types.mariadb.server.certificate import install_certificate, own_authority
from clussvc.resources.types.mariadb.server.gtid import Gtid, History
from clussvc.resources.types.mariadb.server.layout import Layout, sync_path
from clussvc.resources.types.mariadb.server.reply_gate import ReplyGate
from clussvc.resources.types.mariadb.server.session import ADMIN, Session, SqlError
from clussvc.resources.types.mariadb.server.variables import Variables

CLONED_HISTORY: Final = "clussvc-history"
"""The file in a fresh clone that holds its history until the server has stored it."""
NO_LIMIT_MS: Final = 7 * 24 * 3_600_000
_HISTORY: Final = "SELECT @@global.gtid_binlog_state AS logged, @@global.gtid_slave_pos AS applied"
_UNUSED_DOMAIN: Final = (1 << 32) - 1
_FIRST_SERVER_ID: Final = 1 << 16
"""Lower ids are left to servers outside the cluster."""


def write_files(layout: Layout) -> None:
    """Write the option files of the server and of mariadb-backup, and the statements that run before any login."""
    client = {"user": ADMIN, "password": layout.password(ADMIN), "socket": layout.socket}
    lines = [settings.option_line(name, value) for name, value in client.items()]
    statements = ["SET sql_log_bin = 0", *admin_statements(layout), "SET GLOBAL TRANSACTION READ ONLY"]
    layout.write(layout.config, settings.option_file(layout))
    layout.write(layout.folder / "backup.cnf", "\n".join(["[client]", *lines, ""]))
    layout.write(layout.folder / "start.sql", "".join(f"{statement};\n" for statement in statements))


def create_database(resource: Resource, layout: Layout) -> None:
    """Create an empty database. An interruption leaves no data directory."""
    layout.incoming.remove_tree(ignore_errors=True)
    layout.make_directory(layout.incoming)
    options = [f"--{name}={value}" for name, value in settings.fixed_at_creation(layout).items()]
    words = [layout.program("mariadb-install-db"), "--no-defaults", f"--datadir={layout.incoming}", *options]
    words += ["--skip-test-db", "--skip-name-resolve", f"--auth-root-socket-user={layout.user}"]
    words.append(f"--tmpdir={layout.run}")  # In /tmp, it would delete the temporary tables of other servers.
    done = resource.run(words, user=layout.user, limit_ms=150_000)
    if done.status:
        output = masking.head(done.output, 600)
        raise ClusterError("no-data", f"no database could be created in {layout.folder}: {output}")
    engines.mark_new(layout, layout.incoming)
    layout.incoming.rename(layout.data)
    sync_path(layout.folder)


class Server:
    """The process, and the cluster's two sessions with it."""

    def __init__(self, resource: Resource, layout: Layout, on_exit: Callable[[], None], *, truncate: bool) -> None:
        """Start the server. With ``truncate``, its crash recovery drops the transactions that it had not committed."""
        remember_secret_files(resource, layout.certificate, layout.folder / "backup.cnf", layout.folder / "start.sql")
        install_certificate(resource, layout)
        write_files(layout)
        self.tls = settings.tls_of(layout, has_certificate=layout.certificate.exists())
        """What its settings allow replicas, whatever the address. Only a restart changes that."""
        # These files are not crash-safe. The relay log is read without them.
        for name in ("master.info", "relay-log.info"):
            (layout.data / name).unlink(missing_ok=True)
        self.layout = layout
        """Replaced when the properties are reloaded."""
        self.id = _FIRST_SERVER_ID + secrets.randbelow((1 << 31) - _FIRST_SERVER_ID)
        self.control = self.new_session()
        """For changes, which may have to wait."""
        self.probe = self.new_session()
        """For reports and health checks."""
        self.accounts = Accounts(self.control)
        self.variables = Variables()
        self.gate = ReplyGate(layout)
        self._options = settings.wanted(layout)
        self._first_settings = settings.plain(layout)
        self._static: set[str] = set()
        words = [layout.program("mariadbd"), f"--defaults-file={layout.config}", f"--server-id={self.id}"]
        words += [f"--init-file={layout.folder / 'start.sql'}", *(["--init-rpl-role=SLAVE"] if truncate else [])]
        words.append("--plugin-load-add=metadata_lock_info")  # It shows which session holds a lock.
        self.process = resource.start_process(
            words, user=layout.user, essential=False, environment=self.gate.environment
        )
        threading.Thread(target=self._await_exit, args=(on_exit,), name="mariadb exit", daemon=True).start()

    def tls_offer(self, address: str) -> dict[str, str]:
        """Tell a replica how to connect to this address. An ``authority`` takes the place of the cluster's."""
        if authority := own_authority(self.layout, self._first_settings, address):
            return {"tls": ReplicationTls.VERIFIED, "authority": authority}
        return {"tls": self.tls}

    def new_session(self) -> Session:
        """Return a further session, which the caller closes."""
        return Session(self.layout.socket, self._password, owner=self.layout.user)

    def _password(self) -> str:
        return self.layout.password(ADMIN)

    def _await_exit(self, on_exit: Callable[[], None]) -> None:
        while self.process.wait(3_600_000) is None:
            continue
        on_exit()
        self.control.close()
        self.probe.close()

    @property
    def runs(self) -> bool:
        """Whether the process exists."""
        return self.process.ended is None

    @property
    def is_frozen(self) -> bool:
        """Whether a signal such as SIGSTOP has stopped the process."""
        try:
            return b"\nState:\tT" in Path(f"/proc/{self.process.pid}/status").read_bytes()
        except OSError:
            return False

    def answers(self) -> bool:
        """Return whether the crash recovery is over. A refusal of the cluster's login is an answer too."""
        try:
            self.control.query("DO 1")
            self.probe.query("DO 1")
        except SqlError as error:
            return error.is_answer
        return True

    def settle(self) -> None:
        """Give new data their history, and create the accounts."""
        self.gate.detect()
        cloned = self.layout.data / CLONED_HISTORY
        if cloned.exists():
            history = History.parse(cloned.read_text(encoding="ascii"))
            self.control.query("RESET MASTER")
            self.control.query("SET GLOBAL gtid_binlog_state = %s", str(history))
            self.control.query("SET GLOBAL gtid_slave_pos = %s", str(history.position))
            self.control.query("FLUSH LOCAL ENGINE LOGS")
            cloned.unlink()
            sync_path(self.layout.data)
        elif not self.logged(self.control):
            # Adopted or restored data have no binary log. The position in their tables is that of another life.
            self.control.query("SET GLOBAL gtid_slave_pos = ''")
        self.accounts.repair(self.layout)
        self.variables.record(self.control)

    def reconfigure(self, layout: Layout) -> list[str]:
        """Apply a new password and new settings. Return the settings that differ from those in effect."""
        old, new, self.layout = settings.wanted(self.layout), settings.wanted(layout), layout
        changed = {name.removeprefix("loose_") for name, _ in old.items() ^ new.items()}
        with self.variables.changing(self.control, changed):
            self._static.update(settings.apply_changes(self.control, old, new))
        self.accounts.repair(layout)
        write_files(layout)
        return sorted(name for name in self._static if new.get(name) != self._options.get(name))

    def history(self, session: Session) -> History:
        """Return the transactions that the server has applied or written."""
        return History.parse(*session.row(_HISTORY).values())

    def comparable_position(self, session: Session) -> History:
        """Return the position, or a GTID that no other server has if the history does not describe the data.

        Adopted or restored data may have none, and RESET MASTER erases it. They must not pass for empty or older ones.
        """
        history = self.history(session)
        return history.position if history and not self.layout.reset_mark.exists() else self._unique_position

    def has_position(self, session: Session, position: History) -> bool:
        """Return whether the data include another server's ``comparable_position``, or an earlier one of their own."""
        mark = self.layout.reset_mark
        erased = History.parse(mark.read_text(encoding="ascii")) if mark.exists() else History()
        return (self.history(session) | erased | self._unique_position).contains(position)

    @property
    def _unique_position(self) -> History:
        return History((Gtid(_UNUSED_DOMAIN, self.id, 1),))

    def logged(self, session: Session) -> History:
        """Return the history of the binary log alone."""
        return History.parse(session.row(_HISTORY)["logged"])

    def shut_down(self) -> None:
        """Begin a clean shutdown."""
        self.process.send_signal(signal.SIGTERM)

    def kill(self) -> None:
        """Kill the server. Unlike a shutdown, that cannot complete a commit that waits for a replica."""
        with contextlib.suppress(ProcessLookupError):
            self.process.send_signal(signal.SIGKILL)
