"""The campaign's write load, and its record of what every server accepted.

Clients write through the floating address. On every node, two probes write to that node's own server, so that a primary
which no client reaches is still observed. One commits. The other rolls back, which needs no replica's acknowledgement.
A third writer there has a query timeout: it cancels a slow commit, and believes the answer, as drivers do.
"""

from __future__ import annotations

import contextlib
import itertools
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Final

from benchmarks.campaign import transactions
from benchmarks.campaign.dialects import Dialect, ReadOnly, Session
from benchmarks.faults.servers import Span
from cluster_cli.lab.lab import NETWORK, Holder, Lab

NUMBERS_PER_WRITER: Final = 10_000_000
MACHINE_ADDRESS: Final = f"{NETWORK}.101"
QUERY_TIMEOUT_S: Final = 0.25
IMPATIENT_S: Final = 0.5
PATIENT_S: Final = 30.0
"""The timeout of writers that outwait a failover, to catch a commit that is acknowledged late and then lost."""
PATIENT_RATES_HZ: Final = {
    transactions.small: 10,
    transactions.large: 10,
    transactions.two_phase: 10,
    transactions.long_running: 0.5,
    transactions.schema_change: 1,
}


@dataclass(kw_only=True)
class Writer:
    """A loop that inserts consecutive numbers over one connection."""

    name: str
    machine: Callable[[], Holder | None]
    address: str
    rate_hz: float
    timeout_s: float
    dialect: Dialect
    transaction: Callable[[Dialect, int], transactions.Transaction] = transactions.small
    commits: bool = True
    is_probe: bool = False
    """A probe stays connected to a read-only server. A client reconnects, because the address may have moved."""
    acknowledged: list[tuple[int, float, float]] = field(default_factory=list)
    """Each committed number with the times of its request and response."""
    spans: list[Span] = field(default_factory=list)
    """The periods in which every attempt succeeded."""
    _connection: Session | None = None

    def run(self, first: int, running: threading.Event, stopped: threading.Event) -> None:
        """Write until ``stopped`` is set. A writer that commits pauses while ``running`` is clear."""
        span = None
        numbers = itertools.count(first)
        while not stopped.is_set():
            if self.commits:
                running.wait()
            number, begun_s = next(numbers), time.monotonic()
            transaction = self.transaction(self.dialect, number)
            if self._execute(transaction.statements):
                ended_s = time.monotonic()
                if span is None:
                    span = Span(self.name, ended_s, begun_s)
                    self.spans.append(span)
                span.to_s = begun_s
                if self.commits:
                    self.acknowledged.append((number, begun_s, ended_s))
                self._execute(transaction.afterwards)
                if transaction.disconnects:
                    self._disconnect()
            else:
                span = None
            stopped.wait(begun_s + 1 / self.rate_hz - time.monotonic())
        self._disconnect()

    def _execute(self, statements: Sequence[str]) -> bool:
        try:
            self._connection = self._connection or self._connect()
            for statement in statements:
                self._connection.execute(statement)
        except OSError as error:
            if not (self.is_probe and isinstance(error, ReadOnly)):
                self._disconnect()
            return False
        return True

    def _connect(self) -> Session:
        return self.dialect.connect(self.machine(), self.address, self.timeout_s)

    def _disconnect(self) -> None:
        if self._connection is not None:
            self._connection.close()
        self._connection = None


@dataclass(kw_only=True)
class CancellingWriter(Writer):
    """A writer that cancels each statement after QUERY_TIMEOUT_S, through a second connection."""

    _cancellation: str = ""

    def _execute(self, statements: Sequence[str]) -> bool:
        timer = threading.Timer(QUERY_TIMEOUT_S, self._cancel)
        timer.start()
        try:
            return super()._execute(statements)
        finally:
            timer.cancel()
            timer.join()

    def _connect(self) -> Session:
        self._cancellation = ""
        session = super()._connect()
        self._cancellation = self.dialect.cancellation(session)
        return session

    def _cancel(self) -> None:
        with contextlib.suppress(OSError):
            if self._cancellation:
                with contextlib.closing(super()._connect()) as session:
                    session.execute(self._cancellation)


class Load:
    """All writers of one database."""

    def __init__(self, lab: Lab, address: str, dialect: Dialect) -> None:
        machine = lab.add_machine("writers")
        lab.plug("pw", machine, address=MACHINE_ADDRESS, mac="02:77:00:00:00:fe")
        remote = {"machine": lambda: machine, "address": address, "dialect": dialect}
        self.client = Writer(name="client", rate_hz=50, timeout_s=IMPATIENT_S, **remote)
        """The writer whose commits define the outage."""
        patient = [
            Writer(name=kind.__name__, rate_hz=rate_hz, timeout_s=PATIENT_S, transaction=kind, **remote)
            for kind, rate_hz in PATIENT_RATES_HZ.items()
        ]
        self.commit_probes: list[Writer] = []
        self.rollback_probes: list[Writer] = []
        for node in lab.nodes:
            local = {"name": node.name, "machine": lambda node=node: node.holder, "address": node.address}
            local |= {"dialect": dialect, "is_probe": True}
            self.commit_probes.append(Writer(rate_hz=10, timeout_s=PATIENT_S, **local))
            self.commit_probes.append(CancellingWriter(rate_hz=10, timeout_s=PATIENT_S, **local))
            self.rollback_probes.append(
                Writer(rate_hz=20, timeout_s=IMPATIENT_S, commits=False, transaction=transactions.rolled_back, **local)
            )
        self.clients = [self.client, *patient]
        self.committers = [*self.clients, *self.commit_probes]
        self._running = threading.Event()
        self._loops: list[Future[None]] = []

    @contextlib.contextmanager
    def started(self) -> Iterator[Load]:
        """Run the writers during a ``with`` block."""
        writers = [*self.committers, *self.rollback_probes]
        stopped = threading.Event()
        self._running.set()
        with ThreadPoolExecutor(len(writers)) as threads:
            self._loops = [
                threads.submit(writer.run, index * NUMBERS_PER_WRITER, self._running, stopped)
                for index, writer in enumerate(writers)
            ]
            try:
                yield self
            finally:
                stopped.set()
                self._running.set()

    def check_alive(self) -> None:
        """Raise the exception that ended a writer, if any. A dead probe would observe no violation."""
        for loop in self._loops:
            if loop.done():
                loop.result()

    @contextlib.contextmanager
    def paused(self, after_s: float = 0) -> Iterator[None]:
        """Begin no commit from ``after_s`` into a ``with`` block until its end."""
        timer = threading.Timer(after_s, self._running.clear)
        timer.start()
        try:
            yield
        finally:
            timer.cancel()
            timer.join()
            self._running.set()
