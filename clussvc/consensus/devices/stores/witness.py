"""A witness in a store that can create an object only if it is absent.

Layout::

    PREFIX/clussvc-witness/TOKEN/cluster       the identity, written once when the witness is configured
    PREFIX/clussvc-witness/TOKEN/decision-17   whose vote was dropped for version 17
    PREFIX/clussvc-witness/TOKEN/probe         exists, so that a conditional write of it must be refused

A decision is one conditional PUT. The first one wins and is permanent, so late and repeated requests are harmless
(docs/decisions/tie-breakers.md).

An emptied store would accept a second decision for the same version. The witness daemon refuses every request for a
witness whose identity is missing. Object storage cannot do that, so the identity is read *after* the decision, and the
decision is used only if the identity is still there.
"""

from __future__ import annotations

import time
from typing import Final

from clussvc.consensus.devices.stores.objects import EMPTIED, IDENTITY, TRIAL_PREFIX, ObjectStore
from clussvc.consensus.devices.witness_records import (
    decision_name,
    decision_of,
    decode_record,
    encode_decision,
    encode_record,
)
from clussvc.model.errors import ClusterError
from clussvc.model.voting.witness import Witness
from clussvc.model.voting.witness_url import StoreKind, parse_store_url
from clussvc.quorum.virtual_voter import WitnessDecision

PROBE: Final = "probe"
PROBE_S: Final = 60.0
"""Interval between checks that also write. Cloud providers charge much more for a write than for a read."""
IGNORES_CONDITIONS: Final = "ignores the condition of a write, so it could decide for both halves; choose another store"


def identity_record(cluster: str, token: str) -> bytes:
    """Return the content of the identity object."""
    return encode_record({"cluster": cluster, "token": token})


class StoreWitness:
    """Access to one witness from this node, with the methods of ``FileShareWitness``. Thread-safe."""

    def __init__(self, witness: Witness, cluster: str, credential: str) -> None:
        self._store = ObjectStore(parse_store_url(witness.path), credential, witness.token)
        self._identity = identity_record(cluster, witness.token)
        self._next_probe_s = 0.0
        self._ignores_conditions = False

    def check(self) -> None:
        """Verify that the store is the configured one, and from time to time that it accepts writes and honours their
        condition. This also keeps the connection open. Raises ClusterError(``witness-lost``).
        """
        self._require_identity()
        if time.monotonic() >= self._next_probe_s:
            # The first write succeeds if the probe does not exist yet.
            self._ignores_conditions = self._store.create(PROBE, b"probe") and self._store.create(PROBE, b"probe")
            self._require_conditions()
            self._next_probe_s = time.monotonic() + PROBE_S

    def read(self, version: int) -> WitnessDecision | None:
        """Return the decision for a version, if any. Raises ClusterError(``witness-lost``, ``witness-damaged``)."""
        self._require_conditions()
        content = self._store.read(decision_name(version))
        if content is None:
            return None
        self._confirm()
        decision = decision_of(decode_record(content))
        if decision is None or decision.version != version:
            raise self._error(
                f"has a damaged {decision_name(version)}, so this tie cannot be broken. Start a majority of the nodes, "
                "and set the witness again",
                "witness-damaged",
            )
        return decision

    def decide(self, wanted: WitnessDecision) -> WitnessDecision:
        """Record ``wanted`` unless its version is already decided, and return the decision in force.

        Raises like :meth:`read`. After an error it is unknown whether the decision was or will be recorded.
        """
        self._require_conditions()
        if self._store.create(decision_name(wanted.version), encode_decision(wanted)):
            self._confirm()
            return wanted
        found = self.read(wanted.version)
        if found is None:
            raise self._error("does not show what was written there")
        return found

    def restore(self, known: WitnessDecision) -> bool:
        """Rewrite a decision that the store has lost, and return whether that was necessary.

        Raises like :meth:`read`, with ``witness-damaged`` if the store now has a different decision.
        """
        if self.read(known.version) == known:
            return False
        if self.decide(known) != known:
            raise self._error(
                "was restored from a copy and has decided one tie in two ways, so both halves may be running (split "
                "brain); stop one of them, and set the witness again",
                "witness-damaged",
            )
        return True

    def write_marker(self, marker: int) -> None:
        """Create an object with which other nodes can verify that they use the same store."""
        self._require_identity()
        self._store.create(f"{TRIAL_PREFIX}{marker}", b"marker")

    def find_marker(self, marker: int) -> None:
        """Verify that this node sees the marker that another has just created, and that it cannot overwrite it."""
        self._require_identity()
        if self._store.read(f"{TRIAL_PREFIX}{marker}") is None:
            raise self._error("does not show what another node has written there, so it is a copy; use one store")
        if self._store.create(f"{TRIAL_PREFIX}{marker}", b"marker"):
            raise self._error(IGNORES_CONDITIONS)

    def remove_marker(self, marker: int) -> None:
        """Delete a marker, if the credential allows that."""
        self._store.discard(f"{TRIAL_PREFIX}{marker}")

    def rehearse(self, marker: int) -> None:
        """Send the requests of a decision, but for a marker, so that their duration can be measured."""
        self._store.create(f"{TRIAL_PREFIX}{marker}", b"marker")
        self._confirm()

    def close(self) -> None:
        """Close the connections."""
        self._store.close()

    def _confirm(self) -> None:
        """Verify that the preceding response came from the configured witness."""
        if self._store.location.kind is not StoreKind.DAEMON:
            self._require_identity()

    def _require_identity(self) -> None:
        if self._store.read(IDENTITY) != self._identity:
            raise self._error(EMPTIED)

    def _require_conditions(self) -> None:
        if self._ignores_conditions:
            raise self._error(IGNORES_CONDITIONS)

    def _error(self, problem: str, code: str = "witness-lost") -> ClusterError:
        return ClusterError(code, f"{self._store.location.authority} {problem}")
