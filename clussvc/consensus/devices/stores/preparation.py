"""Set-up of a witness in a store, with a test that the store lets exactly one of several concurrent writers win.

Some stores ignore ``If-None-Match``, and some check it before they write without holding a lock. The second kind passes
every sequential test, so writers are raced against each other, each on its own connection.
"""

from __future__ import annotations

import secrets
import threading
import time
from collections.abc import Callable, Collection, Sequence
from concurrent import futures
from contextlib import ExitStack, closing
from functools import partial
from typing import Final

from clussvc.consensus.devices.file_share_witness import served_by_node
from clussvc.consensus.devices.stores.objects import IDENTITY, TRIAL_PREFIX, ObjectStore, StoreError
from clussvc.consensus.devices.stores.witness import IGNORES_CONDITIONS, identity_record
from clussvc.model.errors import ClusterError
from clussvc.model.voting.witness import WITNESS_DOUBTFUL, Witness
from clussvc.model.voting.witness_url import StoreKind, parse_store_url
from clussvc.system.threads import in_thread

WRITERS: Final = 4
LANES: Final = 5
"""Races that run at the same time. Some stores make each loser wait about a second for a lock."""
REQUEST_TIMEOUT_S: Final = 15.0
"""Long enough for all losers of a race. The nodes then test the store with their usual timeout."""
RACES: Final = 50
RACES_MIN: Final = 10
RACING_S: Final = 20.0
"""No race begins after this time. A store that has finished fewer than RACES_MIN by then is refused."""


def prepare_store(witness: Witness, credential: str, *, cluster: str, nodes: Collection[str], force: bool) -> None:
    """Create the witness in its store and test the store. Raises ClusterError with the reason if it is unsuitable.

    ``force`` accepts a store without TLS, or on one of the ``nodes``. It never skips the test.
    """
    location = parse_store_url(witness.path)
    with ExitStack() as stack:
        stores = [
            stack.enter_context(closing(ObjectStore(location, credential, witness.token, REQUEST_TIMEOUT_S)))
            for _ in range(LANES * WRITERS)
        ]
        doubts = [] if location.tls else ["is reached without TLS; use https"]
        if not force and (reason := served_by_node(location.host, nodes)):
            doubts.append(f"{reason}; choose a third machine")
        if doubts and not force:
            raise ClusterError(WITNESS_DOUBTFUL, _refused(stores[0], ". It also ".join(doubts)).message)
        _create_identity(stores[0], identity_record(cluster, witness.token))
        _race_repeatedly(stores)


def _create_identity(store: ObjectStore, identity: bytes) -> None:
    try:
        store.create(IDENTITY, identity)
    except StoreError as denied:
        # A store that creates buckets on demand reports a missing one as a missing right, except to a reader.
        try:
            store.read(IDENTITY)
        except StoreError as error:
            if error.status == 404:
                raise error from denied
        raise
    if store.read(IDENTITY) != identity:
        raise _refused(store, "does not show what was just written there; choose another store")
    if store.create(IDENTITY, identity):
        raise _refused(store, IGNORES_CONDITIONS)
    try:
        absent = store.read("absent")
    except StoreError as error:
        if store.location.kind is StoreKind.S3 and error.status == 403:
            raise _refused(store, "does not report that an object is missing; also allow s3:ListBucket") from error
        raise
    if absent is not None:
        raise _refused(store, "returns an object that was never written; check the URL")


def _race_repeatedly(stores: Sequence[ObjectStore]) -> None:
    deadline_s, failed = time.monotonic() + RACING_S, threading.Event()

    def run_lane(number: int) -> int:
        """Run this lane's share of the races, and return how many were finished."""
        writers = stores[number * WRITERS : (number + 1) * WRITERS]
        done, may_delete = 0, True
        try:
            # Connect first, so that the writes of the first race also leave together.
            _call_together([partial(store.read, IDENTITY) for store in writers])
            while done < RACES // LANES and time.monotonic() < deadline_s and not failed.is_set():
                name = f"{TRIAL_PREFIX}{secrets.token_hex(8)}"
                _race(writers, name)
                may_delete = may_delete and writers[0].discard(name)
                done += 1
        except ClusterError:
            failed.set()
            raise
        return done

    total = sum(_call_together([partial(run_lane, number) for number in range(LANES)]))
    if total < RACES_MIN:
        raise _refused(stores[0], f"is too slow: it finished only {total} test decisions in {RACING_S:.0f} s")


def _call_together[T](calls: Sequence[Callable[[], T]]) -> list[T]:
    """Make each call in its own thread. A thread pool may start too few threads for calls that wait for each other."""
    outcomes = [in_thread("witness-race", call) for call in calls]
    futures.wait(outcomes)
    return [outcome.result() for outcome in outcomes]


def _race(stores: Sequence[ObjectStore], name: str) -> None:
    start = threading.Barrier(len(stores))
    contents = [b"writer %d" % number for number in range(len(stores))]

    def write(store: ObjectStore, content: bytes) -> tuple[bool, bytes | None]:
        """Return whether the writer won, and the content on which it would act."""
        start.wait()
        won = store.create(name, content, repeat_if_late=False)
        return won, content if won else store.read(name)

    results = _call_together([partial(write, store, content) for store, content in zip(stores, contents, strict=True)])
    if (winners := sum(won for won, _ in results)) > 1:
        raise _refused(
            stores[0],
            f"let {winners} of {len(stores)} concurrent conditional writes succeed, so it could decide for both "
            "halves; upgrade it, or choose another store",
        )
    stored = stores[0].read(name)
    if stored not in contents or any(seen != stored for _, seen in results):
        raise _refused(
            stores[0], "does not show all writers the same result of a concurrent write; choose another store"
        )


def _refused(store: ObjectStore, problem: str) -> ClusterError:
    return ClusterError("witness-refused", f"{store.location.authority} {problem}")
