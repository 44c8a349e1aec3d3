"""The leader as a copy reaches it over the network: where it gets a place, its data, and a rewind."""

from __future__ import annotations

import re
import shutil
import socket
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

from clussvc.model.copies import Position
from clussvc.model.errors import ClusterError
from clussvc.resources.types import postgresql_data as data
from clussvc.resources.types.base import Resource, text_property
from clussvc.resources.types.postgresql_home import ROLE, Home, slot_of
from clussvc.resources.types.postgresql_keeper import FORCED_START, known_as, make_slot
from clussvc.resources.types.postgresql_origin import Origin, discard_code, may_replace, origin_of, record_origin
from clussvc.resources.types.postgresql_replay import Replay
from clussvc.resources.types.postgresql_talk import NO_LIMIT_MS, literal
from clussvc.resources.types.postgresql_timelines import Lineage, history_name, parse_history

CHECKPOINT_LIMIT_MS: Final = 600_000
QUESTION_LIMIT_MS: Final = 5_000
RETRY_S: Final = 1.0
RETRY_MAX_S: Final = 120.0
"""The pause after a failed base backup doubles up to this limit: each attempt costs the primary a WAL segment."""
SESSION: Final = {"PGOPTIONS": "-c statement_timeout=0"}
LINEAGE: Final = """
select system_identifier, pg_current_wal_flush_lsn() - '0/0'::pg_lsn, encode(pg_read_binary_file({}), 'hex')
from pg_control_system()
"""
IDENTITY: Final = (
    "select current_setting('server_version_num')::int / 10000, system_identifier from pg_control_system()"
)


class Headway:
    """Whether what a copy is sent gets it anywhere.

    One that has what the leader never had asks for its old timeline again and again. On a busy machine it is being sent
    that nearly all the time, like one that follows; but it replays nothing, and the leader is on another timeline.
    """

    def __init__(self) -> None:
        self._replayed = ""
        self._interrupted = self._left = False

    def see(self, replayed: str, *, sent: bool) -> None:
        """At each look."""
        if replayed != self._replayed:
            self._replayed, self._interrupted, self._left = replayed, False, False
        self._interrupted |= not sent

    def in_vain(self, timeline: str, of_leader: Callable[[], int]) -> bool:
        """While it is sent that timeline. The leader is asked only after an interruption that no progress followed."""
        if self._interrupted:
            self._interrupted = False
            self._left = of_leader() != int(timeline)
        return self._left


class Source:
    """Of one copy. Raises ClusterError(``leader-refuses``)."""

    def __init__(self, resource: Resource, home: Home, programs: Callable[[], Path]) -> None:
        self._resource = resource
        self._home = home
        self._programs = programs
        self._complaint = ""
        self._pause_s = RETRY_S
        self._retry_at_s = 0.0

    @property
    def may_copy(self) -> bool:
        """Whether the pause after a failed base backup is over."""
        return time.monotonic() >= self._retry_at_s

    def take_place(self) -> str:
        """Have a place at the leader; for whom its commits wait, by its setting."""
        slot = literal(slot_of(self._resource.node_name))
        lost = f"from pg_replication_slots where slot_name = {slot} and wal_status = 'lost' and not active"
        return self._ask(
            f"select pg_drop_replication_slot(slot_name) {lost}",
            make_slot(self._resource.node_name),
            "show synchronous_standby_names",
        )

    def refuse_other_database(self, identifier: str) -> None:
        """Raises ClusterError(``data-unusable``) unless the data here, of that system, are the leader's."""
        version, _, theirs = self._ask(IDENTITY).partition("|")
        own = data.version_of(self._home.data)
        if (version, theirs) != (own, identifier):
            raise self.kept(
                f"are another database (PostgreSQL {own}, system {identifier}) than the leader's"
                f" (PostgreSQL {version}, system {theirs})",
                may_lead=True,
            )

    def kept(self, problem: str, *, may_lead: bool = False) -> ClusterError:
        """The error for data that cannot become a replica unless an administrator gives them up."""
        code = discard_code(self._home)
        promote = "promote them with /forceleader, or " if may_lead else ""
        discard = f'replace them: cluster res "{self._resource.base_name}" /priv Discard={code}'
        remedy = promote + (discard if code else "move them away")
        message = f"the data in {self._home.data} {problem}. They are kept; {remedy}"
        self._resource.log_error(message)  # The text of a failure is cut off if the names are long.
        return ClusterError("data-unusable", message)

    def protect_later_commits(self) -> None:
        """Before a rewind: raise ClusterError(``data-unusable``) if it could discard acknowledged commits.

        That is so for data from before a forced start, unless an administrator has chosen the primary.
        """
        with self._home.talk() as talk:
            ((mark,),) = talk.ask(FORCED_START)
            if self._ask(FORCED_START, limit_ms=QUESTION_LIMIT_MS) in ("", mark):
                return
            ours = Replay(self._home).wait(self._resource, talk).lineage
        if not self.lineage().continues(ours):
            raise self.kept("have changes from before a forced quorum that the primary lacks", may_lead=True)

    def refuse_restore(self) -> None:
        """Raise ClusterError(``data-unusable``) before a restored backup starts while a primary runs elsewhere."""
        if origin_of(self._home) is not Origin.RESTORE or not self.answers():
            return
        try:
            self.timeline()
        except ClusterError:
            return  # Only a standby listens there.
        raise self.kept("are a restored backup, and another node is the primary", may_lead=True)

    def adopt(self, identifier: str) -> bool:
        """Take over data of that system which the cluster did not create, if they are an earlier state of the primary.

        Returns False if this node is the primary. Raises ClusterError(``data-unusable``) for any other data.
        """
        home = self._home
        self.timeline()  # This fails unless a primary answers.
        with home.talk() as talk:
            if talk.ask("select pg_is_in_recovery()") != [("t",)]:
                return False
            self.refuse_other_database(identifier)
            if origin_of(home) is Origin.RESTORE:
                raise self.kept("are a restored backup, and another node is the primary", may_lead=True)
            ours = Replay(home).wait(self._resource, talk).lineage
        if not self.lineage().continues(ours):
            raise self.kept("were not created by the cluster, and have changes that the primary lacks", may_lead=True)
        self._resource.log_information(f"the data in {home.data} are an earlier state of the primary and now follow it")
        record_origin(home, Origin.ADOPTED)
        return True

    def lineage(self) -> Lineage:
        """The end of the primary's WAL and its history."""
        timeline = self.timeline()
        path = literal(f"pg_wal/{history_name(timeline)}")
        system, offset, history = self._ask(LINEAGE.format(path), limit_ms=QUESTION_LIMIT_MS).split("|")
        ancestors = parse_history(bytes.fromhex(history).decode(errors="replace"))
        return Lineage(end=Position(system=system, timeline=timeline, offset=int(offset)), ancestors=ancestors)

    def timeline(self) -> int:
        """The one on which it writes."""
        return int(self._ask("select pg_walfile_name(pg_current_wal_insert_lsn())", limit_ms=QUESTION_LIMIT_MS)[:8], 16)

    def _ask(self, *queries: str, limit_ms: int = CHECKPOINT_LIMIT_MS) -> str:
        """The last line of the answers."""
        words = [str(self._programs() / "psql"), "-XAtqw", "-d", f"{self.place()} dbname=postgres"]
        words += [word for query in queries for word in ("-c", query)]
        done = self._resource.run(words, user=self._home.user, limit_ms=limit_ms, environment=SESSION)
        if done.status:
            raise ClusterError("leader-refuses", f"the leader does not let this copy in: {done.output}")
        return done.output.split("\n")[-1]

    def rewind(self) -> bool:
        """Take back what the leader never had; whether that could be done."""
        origin = origin_of(self._home)
        if not origin.is_own:
            raise self.kept("were not created by the cluster and cannot follow the primary")
        self._resource.report_event(
            f"the data in {self._home.data} cannot follow the primary and are rewound, which discards any changes that"
            " the primary lacks"
        )
        source = f"--source-server={self.place()} dbname=postgres"
        self._home.cease_to_follow()
        self._home.write("rewinding", "", durable=True)
        failed = self._to_its_end("pg_rewind", f"--target-pgdata={self._home.data}", source)
        record_origin(self._home, origin)  # pg_rewind removes the token and writes a backup_label.
        if failed:
            self._resource.log_warning(f"it cannot be rewound: {data.last_words(self._resource.last_output())}")
            return False
        (self._home.folder / "rewinding").unlink()
        return True

    def copy(self, *, discard: bool = False) -> None:
        """Get all data anew; a failure is logged. Raises ClusterError(``data-unusable``).

        ``discard``: an administrator has given up the present data. They are removed once the new ones are complete.
        """
        home, new = self._home, self._home.folder / "new"
        if not discard:
            self._refuse_to_replace()
        replaced = not data.is_empty(home.data)
        shutil.rmtree(new, ignore_errors=True)
        try:
            self.take_place()
            self._resource.log_information(f"the data are copied from the leader to {home.data}")
            ended = self._to_its_end("pg_basebackup", "-D", str(new), "-c", "fast", "-d", self.place())
            if ended:
                raise ClusterError("not-copied", data.last_words(self._resource.last_output()))
        except ClusterError as error:
            if error.code == "not-permitted":
                raise
            self._copy_failed(error)
            return
        self._pause_s, self._complaint = RETRY_S, ""
        self._resource.clear_warning("base-backup")
        if not discard:
            self._refuse_to_replace()  # Somebody may have put data there meanwhile.
        home.install(new, lambda made: record_origin(home, Origin.MADE, made))
        if replaced:
            self._resource.report_event(f"the data in {home.data} were replaced by a base backup of the primary")

    def _copy_failed(self, error: ClusterError) -> None:
        """Report the cause, and set the time of the next attempt."""
        started = error.code == "not-copied"
        if started or error.message == self._complaint:  # A new primary refuses replicas for a moment.
            cause = error.message
            if found := re.search(r'directory "(.*)" exists but is not empty', cause):
                cause = f"the tablespace directory {found[1]} is not empty. Move its contents away on this node"
            self._resource.raise_warning("base-backup", f"the base backup failed and will be retried: {cause}")
        self._complaint = error.message
        self._retry_at_s = time.monotonic() + (self._pause_s if started else RETRY_S)
        if started:
            self._pause_s = min(2 * self._pause_s, RETRY_MAX_S)

    def _refuse_to_replace(self) -> None:
        if not may_replace(self._home):
            raise self.kept("were not created by the cluster and cannot follow the primary")

    def _to_its_end(self, program: str, *words: str) -> int | None:
        """However long it takes."""
        process = self._resource.start_process(
            [str(self._programs() / program), *words], user=self._home.user, essential=False, environment=SESSION
        )
        self._resource.wait_until(lambda: process.ended is not None, limit_ms=NO_LIMIT_MS, every_ms=50)
        return process.ended

    def answers(self) -> bool:
        """Whether anybody listens at its address."""
        address = text_property(self._resource, "LeaderAddress")
        try:
            socket.create_connection((address, self._home.port), timeout=1.0).close()
        except OSError:
            return False
        return True

    def place(self, timeline: int = 0) -> str:
        """How libpq finds the leader, and who it says that it is."""
        words = {
            "host": text_property(self._resource, "LeaderAddress"),
            "port": self._home.port,
            "user": ROLE,
            "passfile": self._home.folder / "password",
            "application_name": known_as(self._resource.node_name, timeline),
            "connect_timeout": 2,
        }
        escaped = {name: str(value).replace("\\", "\\\\").replace("'", "\\'") for name, value in words.items()}
        return " ".join(f"{name}='{value}'" for name, value in escaped.items())
