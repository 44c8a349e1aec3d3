"""A witness in object storage, against a store that misbehaves. tests/sites/witness uses real servers."""

import itertools
import queue
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import replace

import pytest

from clussvc.consensus.devices.file_share_witness import WitnessWriter
from clussvc.consensus.devices.stores import objects, preparation, transport
from clussvc.consensus.devices.stores import witness as witness_module
from clussvc.consensus.devices.stores.witness import StoreWitness
from clussvc.core.events import WitnessChecked
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.voting.witness import Witness
from clussvc.quorum.virtual_voter import WitnessDecision
from clussvc.quorum.witness import QueryWitness
from clussvc.service.workers.witness import WitnessManager
from clussvc.system.http_server import Response
from tests.adapters.consensus.devices.stores.fake_store import FakeStore, error
from tests.waiting import wait_until

KEY = "identifier:very-secret"
TOKEN = "0123456789abcdef"
DROP_1, DROP_2 = (WitnessDecision(version=7, voters=frozenset({1, 2}), dropped=node) for node in (1, 2))


@pytest.fixture(autouse=True)
def _patient(monkeypatch):
    """No request times out or is repeated because the computer is busy, and fewer races are run."""
    monkeypatch.setattr(transport, "TIMEOUT_S", 60.0)
    monkeypatch.setattr(transport, "SECOND_ATTEMPT_S_MIN", 30.0)
    monkeypatch.setattr(objects, "RETRY_PAUSES_S", (0, 0))
    monkeypatch.setattr(preparation, "RACES", preparation.RACES_MIN)
    monkeypatch.setattr(preparation, "RACING_S", 60.0)
    monkeypatch.setattr(preparation, "LANES", 2)


@pytest.fixture
def store(tmp_path):
    with closing(FakeStore(tmp_path)) as made:
        yield made


def prepare(url, *, force=True):
    preparation.prepare_store(Witness(path=url, token=TOKEN), KEY, cluster="c", nodes=(), force=force)


def refusal(call, *arguments, **options):
    with pytest.raises(ClusterError) as raised:
        call(*arguments, **options)
    assert "very-secret" not in raised.value.message
    return raised.value.message


@pytest.fixture
def witness(store):
    """A node's access to a prepared witness, with an open connection."""
    store.objects[f"/bucket/prefix/clussvc-witness/{TOKEN}/cluster"] = witness_module.identity_record("c", TOKEN)
    with closing(StoreWitness(Witness(path=store.url, token=TOKEN), "c", KEY)) as made:
        made.check()
        yield made


def once(action):
    """Return an interceptor that applies to the next PUT only."""
    count = itertools.count()
    return lambda request: action(request) if request.method == "PUT" and next(count) == 0 else None


# --- set-up -----------------------------------------------------------------------------------------------------------


def test_a_correct_store_is_raced_over_several_connections_and_keeps_only_the_identity(store):
    prepare(store.url)

    trials = [each for each in store.requests if each.method == "PUT" and "trial-" in each.target]
    assert preparation.WRITERS * preparation.RACES == len(trials)
    assert preparation.WRITERS * preparation.LANES == len({id(each.connection) for each in trials})
    assert [f"/bucket/prefix/clussvc-witness/{TOKEN}/cluster"] == list(store.objects)


def test_the_races_do_not_depend_on_how_many_threads_a_pool_starts(store, monkeypatch):
    """A pool can take a busy thread for an idle one, and the writers of a race wait for each other."""
    create_pool, barrier = ThreadPoolExecutor.__init__, threading.Barrier
    monkeypatch.setattr(ThreadPoolExecutor, "__init__", lambda pool, *_: create_pool(pool, preparation.WRITERS - 1))
    monkeypatch.setattr(threading, "Barrier", lambda parties: barrier(parties, timeout=30))

    prepare(store.url)

    trials = [each for each in store.requests if each.method == "PUT" and "trial-" in each.target]
    assert preparation.WRITERS * preparation.RACES == len(trials)


def test_the_right_to_delete_is_not_needed(store):
    store.intercept = lambda request: error(403, "AccessDenied") if request.method == "DELETE" else None

    prepare(store.url)

    assert preparation.LANES == sum(each.method == "DELETE" for each in store.requests)


def test_a_store_that_ignores_the_condition_is_refused(store):
    store.intercept = store.overwrite

    assert "ignores the condition" in refusal(prepare, store.url)


def test_a_store_that_fails_only_in_one_late_race_is_refused(store):
    together, lock, names = threading.Barrier(preparation.WRITERS), threading.Lock(), {}

    def check_then_write(request):
        if request.method != "PUT" or "trial-" not in request.target:
            return None
        with lock:
            if names.setdefault(request.target, len(names)) < preparation.RACES - 1:
                return None
        together.wait(30)  # Every writer has found the name free.
        return store.overwrite(request)

    store.intercept = check_then_write

    assert "let 4 of 4 concurrent conditional writes succeed" in refusal(prepare, store.url)


def test_a_store_that_keeps_the_content_of_a_loser_is_refused(store):
    def store_anyway(request):
        if request.method == "PUT" and "trial-" in request.target:
            response = store.respond(request)
            return response if response.status == 200 else store.overwrite(request) and response
        return None

    store.intercept = store_anyway

    assert "does not show all writers the same result" in refusal(prepare, store.url)


@pytest.mark.parametrize(
    ("response", "cause"),
    [
        (error(501, "NotImplemented"), "rejects conditional writes"),
        (error(400, "UnsupportedHeader"), "rejects conditional writes"),
        (error(403, "SignatureDoesNotMatch"), "rejects the credential (HTTP 403 SignatureDoesNotMatch)"),
        (error(400, "ExpiredToken"), "has expired"),
        (error(403, "RequestTimeTooSkewed"), "set the clock"),
        (error(403, "AuthenticationFailed", Date="Thu, 01 Jan 2015 00:00:00 GMT"), "set the clock"),
        (error(404, "NoSuchBucket"), "has no such bucket"),
        (error(301, "PermanentRedirect"), "another region"),
        (error(503, "SlowDown"), "is throttling"),
        (error(412, "PreconditionFailed"), "failed to read"),
        (Response(status=200, body=b"<html>Welcome</html>"), "does not show what was just written"),
        (Response(status=200, body=bytes(100_000)), "invalid HTTP response"),
        (Response(status=403, body=b"<Message>very-secret</Message>"), "rejects the credential"),
    ],
)
def test_the_cause_of_a_refusal_is_named(store, response, cause):
    store.intercept = lambda request: response

    assert cause in refusal(prepare, store.url)


def test_a_key_that_cannot_tell_a_missing_object_from_a_forbidden_one_is_refused(store):
    store.intercept = lambda one: error(403, "AccessDenied") if one.target.endswith("absent") else None

    assert "s3:ListBucket" in refusal(prepare, store.url)


def test_nothing_is_sent_to_an_untrusted_server_or_without_force(store, tmp_path):
    assert "untrusted certificate" in refusal(prepare, store.untrusted_url)
    assert "cannot be loaded" in refusal(prepare, f"{store.untrusted_url}&ca={tmp_path}/none")
    assert "without TLS" in refusal(prepare, store.url.replace("https", "http"), force=False)
    assert "served by this node itself" in refusal(prepare, store.url, force=False)
    assert [] == store.requests


def test_a_hanging_or_slow_store_is_refused(store, monkeypatch):
    monkeypatch.setattr(preparation, "RACING_S", 0.0)
    assert "is too slow" in refusal(prepare, store.url)

    monkeypatch.setattr(preparation, "REQUEST_TIMEOUT_S", 0.2)
    store.intercept = store.hang
    assert "has not responded" in refusal(prepare, store.url)


# --- decisions --------------------------------------------------------------------------------------------------------


def test_a_decision_is_one_put_on_the_open_connection_and_the_first_wins(store, witness):
    before = len(store.requests)

    assert DROP_2 == witness.decide(DROP_2)

    sent = [(each.method, each.target.rpartition("/")[2]) for each in store.requests[before:]]
    assert [("PUT", "decision-7"), ("GET", "cluster")] == sent
    assert (DROP_2, DROP_2, None) == (witness.decide(DROP_1), witness.read(7), witness.read(8))
    assert 1 == len({id(each.connection) for each in store.requests})


def test_a_connection_that_the_store_has_closed_is_replaced(store, witness):
    store.drop_connections()

    assert DROP_2 == witness.decide(DROP_2)


def test_a_put_whose_response_is_lost_still_decides(store, witness):
    store.intercept = once(lambda request: (store.respond(request), store.drop_connections())[0])

    assert DROP_2 == witness.decide(DROP_2)
    assert 2 == sum(each.method == "PUT" and "decision" in each.target for each in store.requests)


def test_a_store_that_is_slower_than_the_deadline_is_given_longer(store, witness, monkeypatch):
    monkeypatch.setattr(transport, "TIMEOUT_S", 0.2)
    store.intercept = lambda request: time.sleep(0.3)

    def decides():
        with suppress(ClusterError):
            return DROP_2 == impatient.decide(DROP_2)

    with closing(StoreWitness(Witness(path=store.url, token=TOKEN), "c", KEY)) as impatient:
        wait_until(decides, "the decision is collected")


def test_a_silently_dead_connection_is_not_waited_for(store, witness, monkeypatch):
    monkeypatch.setattr(transport, "SECOND_ATTEMPT_S_MIN", 0.01)
    dead = store.requests[0].connection
    store.intercept = lambda request: store.hang() if request.connection is dead else None

    assert DROP_2 == witness.decide(DROP_2)


@pytest.mark.parametrize("response", [error(409, "ConditionalRequestConflict"), error(503, "SlowDown")])
def test_a_conflict_or_throttling_is_neither_a_win_nor_a_loss(store, witness, response):
    store.intercept = lambda request: response
    refusal(witness.decide, DROP_1)

    store.intercept = once(lambda request: response)
    assert DROP_2 == witness.decide(DROP_2)


def test_a_store_that_is_emptied_at_the_last_moment_does_not_decide_again(store, witness):
    witness.decide(DROP_2)
    store.intercept = once(lambda request: store.objects.clear())

    for call in (lambda: witness.decide(DROP_1), lambda: witness.decide(DROP_1), lambda: witness.read(7)):
        assert "was emptied" in refusal(call)
    assert "was emptied" in refusal(witness.check)


def test_the_witness_of_another_cluster_is_not_used(store, witness):
    with closing(StoreWitness(Witness(path=store.url, token=TOKEN), "other", KEY)) as other:
        assert "is another store" in refusal(other.check)


def test_a_store_that_begins_to_ignore_conditions_decides_nothing(store, witness, monkeypatch):
    store.intercept = store.overwrite
    monkeypatch.setattr(witness, "_next_probe_s", 0.0)

    assert "ignores the condition" in refusal(witness.check)
    assert "ignores the condition" in refusal(witness.decide, DROP_1)

    store.intercept = lambda request: None
    witness.check()
    assert DROP_1 == witness.decide(DROP_1)


def test_a_lost_decision_is_restored_and_a_damaged_one_is_reported(store, witness):
    assert (True, False) == (witness.restore(DROP_2), witness.restore(DROP_2))
    assert "split brain" in refusal(witness.restore, DROP_1)

    store.objects[f"/bucket/prefix/clussvc-witness/{TOKEN}/decision-7"] = b"junk"
    assert "damaged" in refusal(witness.decide, DROP_2)


def test_a_node_that_sees_a_copy_of_the_store_misses_the_marker(witness):
    witness.write_marker(1)
    witness.find_marker(1)

    assert "it is a copy" in refusal(witness.find_marker, 2)


# --- the worker -------------------------------------------------------------------------------------------------------


def test_a_decision_does_not_wait_for_a_check_and_uses_the_newest_credential(store, witness):
    configured, inbox, checking = Witness(path=store.url, token=TOKEN), queue.SimpleQueue(), threading.Event()
    configs = [Config(cluster="c", name="C", level=LEVEL_MAX, witness=configured, witness_credential=KEY)]
    manager = WitnessManager("c", WitnessWriter(node=1, boot=1), inbox.put, lambda: configs[-1])

    def hang_first(request):
        if checking.is_set():
            return None
        checking.set()
        return store.hang()

    store.intercept = hang_first
    try:
        manager.watch(configured)
        assert checking.wait(30)
        configs.append(replace(configs[0], witness_credential="newer:secret"))
        manager.submit(QueryWitness(witness=configured, version=7, voters=DROP_2.voters, drop=2))
        while isinstance(answer := inbox.get(timeout=30), WitnessChecked):
            pass
    finally:
        manager.stop()

    assert DROP_2 == answer.decision
    assert "Credential=newer/" in store.requests[-1].headers["authorization"]


def test_the_credential_of_a_new_witness_is_not_sent_to_the_old_one(store):
    old, inbox = Witness(path=store.url, token=TOKEN), queue.SimpleQueue()
    config = Config(
        cluster="c", name="C", level=LEVEL_MAX, witness=replace(old, token="f" * 16), witness_credential=KEY
    )
    manager = WitnessManager("c", WitnessWriter(node=1, boot=1), inbox.put, lambda: config)
    try:
        manager.watch(old)
        assert inbox.get(timeout=30).problem
    finally:
        manager.stop()

    assert [] == store.requests
