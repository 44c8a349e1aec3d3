"""The state of one command run: the connection, notes, ``/whatif``, confirmations, and waiting for outcomes."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from clussvc import api
from clussvc.admin.client import ClusterClient, CommandRefused, connect
from clussvc.api.engine.cluster import Cluster, Failed, Outcome
from clussvc.api.engine.cluster import WaitState as WaitState
from clussvc.api.requests import Change, Query, R, declaration_of
from clussvc.api.support.arguments import Shown
from clussvc.model.errors import ClusterError
from clussvc.model.reports import Report, needs_level
from clussvc.model.security.risks import ALL, Risk, RiskKind, risks_in, risks_report, unaccepted
from clussvc.model.user_input import units
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.output import impact

if TYPE_CHECKING:
    from clussvc.admin.packages.discovery import Packages
    from clussvc.api.results.operations import OperationPreview

STATUS_PENDING = Win32.IO_PENDING
"""The wait ended but the operation continues (ERROR_IO_PENDING)."""
STATUS_RESOURCE_FAILED = Win32.RESOURCE_FAILED
STATUS_CANCELLED = Win32.CANCELLED
STATUS_UNHEALTHY = 3
"""The result of --check."""

CHANGES_AT_ONCE = 500
"""The service's limit for one request."""
BATCH_SIZE = 100
"""Batch size when the changes need several requests anyway. Batches are small, because each blocks the Raft log."""

ACCEPTED_BY_WINDOWS = frozenset(RiskKind) - {RiskKind.LOSES_DATA, RiskKind.LOSES_QUORUM}
"""The kinds of risk with which a script for cluster.exe or nlb.exe goes on, because it cannot confirm them."""
CONSENT_ROUNDS_MAX = 5
"""How often a request is repeated because its risks have changed since they were accepted."""


CommandFailed = Failed
"""A command failed for a reason that the client detected itself, or in code that it shares with operations."""


class WhatIfStop(Exception):
    """Ends a ``/whatif`` command at the point where it would read the results of its changes."""


class UsageError(CommandFailed):
    """The arguments of a command do not fit together."""

    def __init__(self, message: str) -> None:
        super().__init__(87, message, "bad-argument")


@dataclass(kw_only=True, eq=False, repr=False)  # Each generated method slows down the start of every command.
class Session:
    """One run of a command. A front end subclasses it, to print and to ask."""

    packages: Packages
    target: str | None = None
    socket_path: str | None = None
    json: bool = False
    reason: str = ""
    """The reason for this command, for the event history."""
    request: str = ""
    """The request id of the last change, with which its outcome can be looked up."""
    linux: bool = False
    """The output has the tables, units and option names of the Linux style, and not those of cluster.exe."""
    force: bool = False
    """--force was given."""
    watches_programs: bool = False
    """Whether a start also waits for new programs to keep running, which takes seconds."""
    waits: bool = False
    """The command waits for its result: for ``timeout_s``, or without limit if that is None."""
    waits_by_default: bool = False
    """It waits because it was typed at a terminal, and not because of an option."""
    timeout_s: float | None = None
    whatif: bool = False
    """This is a dry run: changes are only collected, not made."""
    asks: bool = True
    """Risks lead to a warning and, at a terminal, to a question. Otherwise they are refused unless ``accepted``."""
    confirmed: bool = False
    """/yes or --force was given."""
    accepted: set[str] = field(default_factory=set)
    """The argument ``accept`` of every request."""
    implied: frozenset[RiskKind] = frozenset()
    """The kinds of risk that a script accepts without /yes, because it was written for a program that did not ask."""
    collected: list[Change] = field(default_factory=list)
    """The collected changes, for ``Configuration.suppose``."""
    based_on: Sequence[Shown] = ()
    """The values that a form of the web console showed. Its change is refused if they have changed since."""
    print_progress: Callable[[str], None]
    """Prints a progress line. It is not used with JSON output."""
    print_warning: Callable[[str], None]
    """Prints a warning at once, before the change is made."""
    sent: list[Change] = field(default_factory=list)
    """The changes that were made."""
    awaited_groups: list[str] = field(default_factory=list)
    """The groups that the command has waited for. Their problems explain its failure."""
    stops: Mapping[str, Any] = field(default_factory=dict)
    """The latest answer of ``Cluster.stops``."""
    stops_before: Mapping[str, Any] | None = None
    """That answer before the command's first change."""
    tolerates_kills: bool = False
    """A kill during a planned stop is a warning, because a failure of this command would mean something else."""
    _client: ClusterClient | None = field(default=None)
    _notes: list[str] = field(default_factory=list)

    @property
    def client(self) -> ClusterClient:
        """The connection, which is opened on first use."""
        if self.collected:
            raise WhatIfStop
        if self._client is None:
            self._client = connect(self.target, socket_path=self.socket_path, plain=True)
        return self._client

    def call(self, query: Query[R], *, fresh: bool = False) -> R:
        """Run a query."""
        if query[:2] == ("Resource", "start_job"):
            from clussvc.admin.packages.scope import with_own_job

            if self.whatif:
                _refuse_changing_job(self.packages, query)
            query = with_own_job(query)
        try:
            if declaration_of(query).risks:
                return self.with_consent(lambda: self.client.send(query, fresh=fresh, accept=self.accepted))
            return self.client.send(query, fresh=fresh)
        except AttributeError as missing:
            raise _not_supported() from missing

    @property
    def level(self) -> int:
        """The cluster's functional level."""
        return self.call(api.cluster.version())["level"]

    def limit_s(self, default_s: float | None = None) -> float | None:
        """Return how long the command waits; None is without limit."""
        return self.timeout_s if self.waits else self._with_tolerated_pause_s(default_s)

    def _with_tolerated_pause_s(self, default_s: float | None) -> float | None:
        """Extend a default limit, so that a stall which the timing profile tolerates does not end the wait."""
        if not default_s or self.whatif:
            return default_s
        try:
            return self.cluster.waits().outlasting_s(default_s)
        except Failed, ClusterError:
            return default_s  # The wait itself reports a lost connection.

    def bounded_limit_s(self, default_s: float) -> float | None:
        """Return a limit that only an option lifts: of an operation's step, or of a wait that may never end."""
        return self.timeout_s if self.waits and not self.waits_by_default else default_s

    def option(self, name: str) -> str:
        """Spell a Linux-style option in the user's syntax, for a message."""
        return f"--{name}" if self.linux else f"/{'yes' if name == 'force' else name.replace('-', '')}"

    def require_terminal(self) -> None:
        """Announce that the command runs for long, or without end. The web console refuses that."""

    def require_level(self, wanted: int) -> None:
        """Raise CommandRefused if the cluster is below that functional level."""
        if (level := self.level) < wanted:
            raise CommandRefused(needs_level(wanted, level))

    def change(self, change: Change) -> Sequence[str]:
        """Make a change and return the service's notes on it, or in a dry run collect it."""
        if self.whatif:
            self.collected.append(change)
            return ()
        return self._send(change)

    def with_consent[T](self, send: Callable[[], T]) -> T:
        """Send a request. If the service refuses its risks, collect the consent and send it again."""
        for _ in range(CONSENT_ROUNDS_MAX):
            try:
                return send()
            except CommandRefused as refused:
                risks = unaccepted(risks_in(refused.report), self.accepted)
                if not risks:
                    raise
            self.accept_risks(risks)
        return send()

    def accept_risks(self, risks: Sequence[Risk]) -> None:
        """Collect the consent for risks, and add them to ``accepted``. Raises CommandFailed without it."""
        risks = unaccepted(risks, self.accepted)
        if not risks or self.whatif:
            return
        may_ask = self.asks and not self.confirmed and not self.json and self.can_ask()
        if not (self.confirmed or may_ask) and unaccepted(risks, self.implied):
            remedy = f"add {self.option('force')}"
            refusal = risks_report(risks, remedy, "not-confirmed") if self.asks else risks_report(risks, remedy)
            raise CommandFailed(refusal.status, refusal.message, refusal.code)
        for sentence in impact.cut([risk.text for risk in risks]):
            self.print_warning(f"Warning: {sentence}")
        if may_ask and not self.confirm("Continue?"):
            message = "Nothing was changed. Add /yes to skip the question."
            raise CommandFailed(STATUS_CANCELLED, message, "not-confirmed")
        self.accepted.update(risk.id for risk in risks)

    def can_ask(self) -> bool:
        """Return whether a person can be asked."""
        return False

    def confirm(self, question: str) -> bool:
        """Return a person's answer to a question."""
        return False

    def refuse_instead_of_asking(self) -> None:
        """Treat risks as the Linux style does: ``confirmed`` accepts them all, and nothing else does."""
        self.asks, self.implied = False, frozenset()
        self.accepted = {ALL} if self.confirmed else set()

    def guard_previous_release(self, change: Change) -> None:
        """During a rolling upgrade, stand in for the guard of a node that has none yet."""

    def change_many(self, changes: Sequence[Change]) -> None:
        """Make several changes, atomically if they fit into one request."""
        if self.whatif:
            self.collected += changes
            return
        size = CHANGES_AT_ONCE if len(changes) <= CHANGES_AT_ONCE else BATCH_SIZE
        for start in range(0, len(changes), size):
            self._send(api.cluster.change_many([*changes[start : start + size]]))

    def change_all(self, changes: Sequence[Change]) -> None:
        """Make one change as it is, and several atomically."""
        if len(changes) == 1:
            self.change(changes[0])
        else:
            self.change_many(changes)

    def preview(self) -> Any:
        """Return what the collected changes would change, and their consequences."""
        gathered, self.collected = self.collected, []
        return self.call(api.configuration.suppose(gathered))

    def query_stops(self) -> Mapping[str, Any]:
        """Update and return ``stops``. The result is empty if the node has stopped."""
        if self._client is None:
            return {}
        notes = [*self._client.notes]
        try:
            self.stops = self._client.send(api.cluster.stops())
        except ClusterError, CommandRefused:
            return {}
        finally:
            self._client.notes[:] = notes
        return dict(self.stops)

    def begin_change(self) -> None:
        """Choose the request id of the next change, and remember which stops were known before the first."""
        if self.stops_before is None:
            self.stops_before = self.query_stops()
        self.request = os.urandom(12).hex()

    def _send(self, change: Change) -> Sequence[str]:
        """Make a change with the reason and the consent. Return the notes on it."""
        self.guard_previous_release(change)
        self.sent += change.argument("changes") if change.is_a(api.cluster.change_many) else [change]
        self.begin_change()
        known = len(self.client.notes)
        self.with_consent(
            lambda: self.client.send(change, request_id=self.request, reason=self.reason, accept=self.accepted)
        )
        notes = self.client.notes[known:]
        if self.waits:  # A note may explain the wait, such as for the run of a task.
            for note in notes:
                self.announce(note)
        return notes

    def progress(self, line: str) -> None:
        """Print a progress line, except with JSON output or /whatif."""
        if not self.json and not self.whatif:
            self.print_progress(line)

    def relay_output(self, stdout: str, stderr: str) -> bool:
        """Show the output of a user's program at once. Return False if it belongs into the screen instead."""
        return False

    def operation_planned(self, planned: OperationPreview) -> None:
        """Take note of the plan that the command has queried. The web console shows it in its dialog."""

    def operation_is_cancelled(self, number: int) -> None:
        """Take note of an accepted cancellation. The web console ends the command, and follows the rollback itself."""

    def operation_runs(self, number: int) -> None:
        """Announce that the command is about to wait for the operation it has started. The web console ends it here."""

    def busy(self, label: str) -> None:
        """Show at a terminal what the command is doing, while it prints nothing else."""

    def watch(self, operation: str, name: str) -> None:
        """Add to that line what this operation of ``Cluster.progress`` is waiting for."""

    def paint(self, text: str, tone: str) -> str:
        """Return the text in the colour of a state or health."""
        return text

    def note(self, sentence: str) -> None:
        """Add a note to the text output. With JSON output, the information is in the data."""
        if not self.json:
            self._notes.append(sentence)

    def announce(self, sentence: str) -> None:
        """Show a note before a wait instead of with the result, if the front end can."""

    def advise(self, sentence: str) -> None:
        """Add a note that names the command to run next. The web console has buttons instead, and leaves it out."""
        self.note(sentence)

    @property
    def notes(self) -> list[str]:
        """The notes from the answers and from the command. They are printed to standard error."""
        return [*(self._client.notes if self._client else ()), *self._notes]

    def close(self) -> None:
        """Close the connection."""
        if self._client is not None:
            self._client.close()
            self._client = None

    @property
    def cluster(self) -> Cluster:
        """The cluster as ``run_job`` and ``waits`` take it."""
        return Cluster(_SessionConnection(self))

    def wait(self, poll: Callable[[], WaitState], limit_s: float | None) -> WaitState:
        """Poll until done, permanently failed, or timed out (PENDING). A limit of None waits indefinitely."""
        return self.cluster.wait(lambda: Outcome(poll()), limit_s).state


class _SessionConnection:
    """Runs queries through a session, and raises refusals as shared code expects them."""

    def __init__(self, session: Session) -> None:
        self._session = session

    def call(self, query: Query[R]) -> R:
        try:
            return self._session.call(query)
        except CommandRefused as refused:
            raise Failed(refused.report.status, refused.report.message, refused.report.code) from refused

    def now_s(self) -> float:
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def new_id(self) -> str:
        return os.urandom(12).hex()


def _refuse_changing_job(packages: Packages, start: Query[Any]) -> None:
    """End a dry run at a job that would change something."""
    from clussvc.admin.packages.scope import job_only_reads

    if not job_only_reads(packages, Change(*start).argument("job")):
        raise WhatIfStop


def _not_supported() -> CommandFailed:
    return CommandFailed(
        Win32.NOT_SUPPORTED,
        "The contacted node runs an earlier release, which does not support this command.",
        "not-supported",
    )


def wait_limit(argument: str | None, *, given: bool, default_s: float | None) -> float | None:
    """Return the timeout of ``/wait[:s]``, or ``default_s`` if the option was not given."""
    if not given:
        return default_s
    if not argument:
        return None
    limit_s = amount_of("/wait", argument, "s")
    if limit_s > 86_400:
        raise CommandFailed(
            Win32.INVALID_PARAMETER,
            f"/wait:{argument} is longer than a day; use /wait alone for no limit.",
            "bad-argument",
        )
    return float(limit_s)


def amount_of(option: str, argument: str, unit: str) -> int:
    """Convert an option's duration or size to a whole number of ``unit``. Raises CommandFailed."""
    try:
        amount = units.parse(argument, unit)
    except ValueError as error:
        raise CommandFailed(Win32.INVALID_PARAMETER, f"{option}: {error}.", "bad-argument") from error
    if amount < 0:
        raise CommandFailed(
            Win32.INVALID_PARAMETER, f"{option}: {argument} is negative; give 0 or more.", "bad-argument"
        )
    return amount


STATUS_BY_ERROR = {
    "service-not-running": 1753,
    "cannot-connect": 1753,
    "connection-lost": 1726,
    "access-denied": 5,
    "no-certificate": 5,
    "unknown-cluster": 1753,
    "too-large": 87,
    "bad-backup": 13,
    "bad-passphrase-file": 87,
    "passphrase-needed": 87,
    "wrong-passphrase": 86,
    "bad-request": 1783,
}
"""Win32 statuses for connection errors: no endpoint, call failed, access denied, bad stub data."""


FAILURES = (CommandRefused, CommandFailed, ClusterError)
"""What a command raises: a refusal of the service, one of its own, or a connection error."""


def report_of(error: CommandRefused | CommandFailed | ClusterError) -> Report:
    """Convert one of FAILURES to a report."""
    if isinstance(error, ClusterError):
        return Report(code=error.code, status=STATUS_BY_ERROR.get(error.code, 1), message=error.message)
    return error.report
