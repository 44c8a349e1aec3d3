"""File share witness access, in one thread that may hang for as long as the share does.

The thread answers the core's latest request, and otherwise checks every few seconds that the share is reachable.
Results go into the inbox; the thread decides nothing.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection

from clussvc.core.events import Event, WitnessChecked
from clussvc.model.errors import ClusterError
from clussvc.model.witness import Witness
from clussvc.quorum.devices.file_share_witness import FileShareWitness, WitnessWriter
from clussvc.quorum.devices.file_share_witness import prepare as prepare_witness
from clussvc.quorum.virtual_voter import WitnessDecision
from clussvc.quorum.witness import QueryWitness, WitnessAnswered

CHECK_S = 5.0
"""Interval between checks, and how long a stop waits for a hung share."""


PREPARE_S = 10.0
"""How long an administrator waits for an unresponsive share."""


def prepare_with_timeout(
    path: str, token: str, *, cluster: str, name: str, nodes: Collection[str], writer: WitnessWriter, force: bool
) -> None:
    """Call ``prepare_witness`` with a timeout. A hung share also raises ClusterError(``witness-refused``)."""
    outcome: list[ClusterError | None] = []

    def prepare() -> None:
        try:
            prepare_witness(path, token, cluster=cluster, name=name, nodes=nodes, writer=writer, force=force)
            outcome.append(None)
        except ClusterError as error:
            outcome.append(error)

    thread = threading.Thread(target=prepare, name="witness-new", daemon=True)
    thread.start()
    thread.join(PREPARE_S)
    if not outcome:
        raise ClusterError("witness-refused", f"{path} has not responded for {PREPARE_S:.0f} s; check the share first")
    if outcome[0] is not None:
        raise outcome[0]


class WitnessManager:
    """The witness thread of one service. The methods are thread-safe and do not access the share themselves."""

    def __init__(self, cluster: str, writer: WitnessWriter, notify: Callable[[Event], None]) -> None:
        self._cluster = cluster
        self._writer = writer
        self._notify = notify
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
        with self._wake:
            self._stopping = True
            self._wake.notify()
        if self._thread.ident is not None:
            self._thread.join(CHECK_S)

    def _run(self) -> None:
        while True:
            with self._wake:
                if not (self._stopping or self._request or self._check_now):
                    self._wake.wait(CHECK_S)
                if self._stopping:
                    return
                request, self._request, self._check_now = self._request, None, False
                witness = self._witness
            if request is not None:
                self._answer(request)
            elif witness is not None:
                self._notify(WitnessChecked(problem=self._check(witness)))

    def _answer(self, question: QueryWitness) -> None:
        share = FileShareWitness(question.witness, self._cluster, self._writer)
        decision, problem = None, ""
        try:
            if question.drop is None:
                decision = share.read(question.version)
            else:
                wanted = WitnessDecision(version=question.version, voters=question.voters, dropped=question.drop)
                decision = share.decide(wanted)
        except ClusterError as error:
            problem = error.message
        if decision is not None:
            self._known = question.witness.token, decision
        self._notify(WitnessAnswered(version=question.version, decision=decision, problem=problem))

    def _check(self, witness: Witness) -> str:
        # A dead file server may block this thread for minutes, and the witness must not be shown as reachable
        # meanwhile.
        late = WitnessChecked(problem=f"{witness.path} has not responded for {CHECK_S:.0f} s")
        alarm = threading.Timer(CHECK_S, self._notify, (late,))
        alarm.daemon = True
        alarm.start()
        try:
            share = FileShareWitness(witness, self._cluster, self._writer)
            share.check()
            if self._known is not None and self._known[0] == witness.token and share.restore(self._known[1]):
                return "it was restored from a backup and had lost a decision, which this node has written again"
        except ClusterError as error:
            return error.message
        finally:
            alarm.cancel()
        return ""
