"""Access to the witness, in a thread that may hang for as long as a share does.

The thread answers the core's latest request, and otherwise checks every few seconds that the witness is reachable.
Results go into the inbox; the thread decides nothing. A witness with a URL is checked in a second thread, so that a
decision never waits for a slow check.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from clussvc.consensus.devices.file_share_witness import FileShareWitness, WitnessWriter
from clussvc.consensus.devices.file_share_witness import prepare as prepare_witness
from clussvc.consensus.devices.witness_access import measure_decision_ms, open_witness
from clussvc.core.events import Event, WitnessChecked
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.facts.nodes.devices import WitnessHangs, WitnessLostDecision
from clussvc.model.voting.witness import Witness
from clussvc.model.voting.witness_url import is_daemon_url, is_store_url
from clussvc.quorum.virtual_voter import WitnessDecision
from clussvc.quorum.witness import QueryWitness, WitnessAnswered
from clussvc.service.workers.witness_pinger import WitnessPinger
from clussvc.system.threads import in_thread

if TYPE_CHECKING:
    from clussvc.consensus.devices.stores.witness import StoreWitness

CHECK_S = 5.0
"""Interval between checks, and how long a stop waits for a hung share."""

SILENT_MS = 2_000
"""A check that fails after this long has got no answer, as opposed to a refusal."""

CLAIM_S = 1.0
"""How long after a request a share is not checked, because a claim may follow and would have to wait."""

TRIAL_S = 120.0
"""Interval between trial decisions of a witness daemon. Unlike a check, they include the syncs of its disk."""
TRIAL_MARKERS = 100
"""The markers of each node's trials. They are always the same, so a trial removes what an interrupted one has left."""

PREPARE_S = 10.0
"""How long an administrator waits for an unresponsive share."""


def prepare_with_timeout(
    path: str,
    token: str,
    *,
    cluster: str,
    name: str,
    nodes: Collection[str],
    writer: WitnessWriter,
    force: bool,
    credential: str = "",
) -> None:
    """Create and test a witness of any kind. Raises ClusterError if it is unsuitable or hangs."""
    if is_store_url(path):
        from clussvc.consensus.devices.stores.preparation import prepare_store

        # Each of its requests has a timeout.
        prepare_store(Witness(path=path, token=token), credential, cluster=cluster, nodes=nodes, force=force)
        return
    prepare = partial(prepare_witness, path, token, cluster=cluster, name=name, nodes=nodes, writer=writer, force=force)
    try:
        in_thread("witness-new", prepare).result(PREPARE_S)
    except TimeoutError:
        message = f"{path} has not responded for {PREPARE_S:.0f} s; check the share first"
        raise ClusterError("witness-refused", message) from None


class WitnessManager:
    """The witness thread of one service. The methods are thread-safe and do not access the witness themselves."""

    def __init__(
        self,
        cluster: str,
        writer: WitnessWriter,
        notify: Callable[[Event], None],
        config: Callable[[], Config | None] = lambda: None,
    ) -> None:
        """``config`` returns the current configuration, which has the credential."""
        self._config = config
        self._opening = threading.RLock()
        self._opened: tuple[tuple[str, str, str], FileShareWitness | StoreWitness] | None = None
        """The access in use, with its path, token and credential."""
        self._is_checking = False
        self._trial: tuple[str, float, int] = "", 0.0, 0
        """The token of the witness of the latest trial decision, when the next one is due, and its duration."""
        self._cluster = cluster
        self._writer = writer
        self._notify = notify
        self.pinger = WitnessPinger(notify)
        self._wake = threading.Condition()
        self._witness: Witness | None = None
        self._request: QueryWitness | None = None
        self._known: tuple[str, WitnessDecision] | None = None
        """The newest decision that this node has read, with the token of its witness."""
        self._check_now = False
        self._stopping = False
        self._thread = threading.Thread(target=self._run, name="witness", daemon=True)

    def watch(self, witness: Witness | None) -> None:
        """Set the witness to check; see ``WatchWitness``."""
        with self._wake:
            self._witness, self._check_now = witness, True
            if witness is not None and self._thread.ident is None and not self._stopping:
                self._thread.start()
            self._wake.notify()

    def submit(self, question: QueryWitness) -> None:
        """Queue a request, replacing any that is still waiting; see ``QueryWitness``."""
        with self._wake:
            self._request = question
            self._wake.notify()

    def stop(self) -> None:
        """Stop the thread. If it hangs on the share, it is abandoned until the process exits."""
        self.pinger.ping(None)
        with self._wake:
            self._stopping = True
            self._wake.notify()
        if self._thread.ident is not None:
            self._thread.join(CHECK_S)
        self._close()

    def _run(self) -> None:
        due_s = 0.0
        while True:
            with self._wake:
                if not (self._stopping or self._request or self._check_now):
                    self._wake.wait(min(CHECK_S, max(CLAIM_S, due_s - time.monotonic())))
                if self._stopping:
                    return
                request, self._request, self._check_now = self._request, None, False
                witness = self._witness
            if request is not None:
                with self._reporting_delay(request.witness):
                    self._answer(request)
            if witness is None:
                due_s = time.monotonic() + CHECK_S
                self._close()
            elif not is_store_url(witness.path):
                if request is None:
                    self._notify(self._timed_check(witness))
                    due_s = time.monotonic() + CHECK_S
            elif request is None or time.monotonic() >= due_s:
                # A node without quorum keeps querying, and must still report why the witness does not help.
                due_s = time.monotonic() + CHECK_S
                self._start_store_check(witness)

    def _open(self, witness: Witness) -> FileShareWitness | StoreWitness:
        """Return the access to a witness. It is kept, with its connections, until the witness or credential changes."""
        config = self._config()
        with self._opening:
            key, access = self._opened or (None, None)
            if config is not None and (config.witness.path, config.witness.token) == (witness.path, witness.token):
                credential = config.witness_credential
            else:
                # The witness is being replaced. The credential of one server must never be sent to another.
                credential = key[2] if key is not None and key[:2] == (witness.path, witness.token) else ""
            if access is None or key != (witness.path, witness.token, credential):
                self._close()
                access = open_witness(witness, self._cluster, self._writer, credential)
                self._opened = (witness.path, witness.token, credential), access
            return access

    def _close(self) -> None:
        with self._opening:
            if self._opened is not None:
                self._opened[1].close()
            self._opened = None

    def _answer(self, question: QueryWitness) -> None:
        decision, problem = None, ""
        try:
            access = self._open(question.witness)
            if question.drop is None:
                decision = access.read(question.version)
            else:
                wanted = WitnessDecision(version=question.version, voters=question.voters, dropped=question.drop)
                decision = access.decide(wanted)
        except ClusterError as error:
            problem = error.message
        if decision is not None:
            self._known = question.witness.token, decision
        self._notify(WitnessAnswered(version=question.version, decision=decision, problem=problem))

    def _start_store_check(self, witness: Witness) -> None:
        def check() -> None:
            checked = self._timed_check(witness)
            if not checked.problem and is_daemon_url(witness.path):
                checked = replace(checked, decision_ms=self._trial_decision_ms(witness))
            with self._wake:
                self._is_checking = False
                if self._witness is witness:
                    self._notify(checked)
                else:
                    self._check_now = True
                    self._wake.notify()

        with self._wake:
            if not self._is_checking:
                self._is_checking = True
                threading.Thread(target=check, name="witness-check", daemon=True).start()

    def _trial_decision_ms(self, witness: Witness) -> int:
        """Return the duration of the latest trial decision, after making one if it is due."""
        token, due_s, decision_ms = self._trial
        if token != witness.token or time.monotonic() >= due_s:
            with suppress(ClusterError):  # The checks report a witness that fails.
                decision_ms = measure_decision_ms(self._open(witness), TRIAL_MARKERS * self._writer.node)
                self._trial = witness.token, time.monotonic() + TRIAL_S, decision_ms
        return decision_ms

    def _timed_check(self, witness: Witness) -> WitnessChecked:
        began_s = time.monotonic()
        problem = self._check(witness)
        taken_ms = round(1000 * (time.monotonic() - began_s))
        if not problem:
            return WitnessChecked(problem="", response_ms=taken_ms)
        return WitnessChecked(problem=problem, silent_ms=taken_ms if taken_ms >= SILENT_MS else 0)

    @contextmanager
    def _reporting_delay(self, witness: Witness) -> Iterator[None]:
        """Report the witness as unreachable if the block hangs, as it may for minutes on a dead file server."""
        late = WitnessChecked(
            problem=WitnessHangs(path=witness.path, waited_ms=round(1_000 * CHECK_S)), silent_ms=round(1000 * CHECK_S)
        )
        alarm = threading.Timer(CHECK_S, self._notify, (late,))
        alarm.daemon = True
        alarm.start()
        try:
            yield
        finally:
            alarm.cancel()

    def _check(self, witness: Witness) -> str:
        try:
            with self._reporting_delay(witness):
                access = self._open(witness)
                access.check()
                if self._known is not None and self._known[0] == witness.token and access.restore(self._known[1]):
                    return WitnessLostDecision()
        except ClusterError as error:
            return error.message
        return ""
