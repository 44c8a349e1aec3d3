"""Key rotation on real directories, with real TLS and heartbeats, interrupted and interleaved at every step."""

import contextlib
import itertools
import os
import random
import shutil
import ssl
from types import SimpleNamespace

import pytest

from clussvc.consensus.transport.authority import Authority, KeyPair, new_signing_request
from clussvc.consensus.transport.key_ring import FORMER_MAX, all_secrets, member_contexts
from clussvc.model.errors import ClusterError
from clussvc.quorum.membership.key_rotation import RotationState, next_step
from clussvc.service.pki.key_rotation import KeyManager
from clussvc.setup.bootstrap import write_keys
from clussvc.system import tls
from clussvc.system.native._native import Heartbeats


@pytest.fixture
def nodes(tmp_path, monkeypatch):
    monkeypatch.setattr(os, "fsync", lambda handle: None)  # Thousands of syncs would take a minute.
    authority, made = Authority.create(cluster_id="c", cluster_name="C"), {}
    for number, name in enumerate("ABC", 1):
        made[name] = SimpleNamespace(data=tmp_path, keys=tmp_path / name, cluster_id="c", node=name, node_id=number)
        key, request = new_signing_request(name)
        own = KeyPair(certificate=authority.sign_node_request(request, node_id=number, node_name=name), key=key)
        write_keys(made[name], authority.pair, own, b"k" * 16, {})
    return made


def ask(node, **question):
    """Send a rotation request to a freshly started key manager."""
    return RotationState(*KeyManager(node, lambda ring: None).answer(question).values())


def exchange(nodes, until):
    """Drive a rotation, yielding before each request."""
    while True:
        seen = {}
        for name, node in nodes.items():
            yield True
            seen[name] = ask(node)
        to, who = next_step(seen)
        if to.steps > until:
            return
        for name in who:
            yield True
            ask(nodes[name], step=to.steps, next=to.next_keys)


def shake_hands(server, client):
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = client.wrap_bio(back, there), server.wrap_bio(there, back, server_side=True)
    for end in ends * 2:
        with contextlib.suppress(ssl.SSLWantReadError):
            end.do_handshake()
    assert all(end.getpeercert() for end in ends)


def hears(folder, other):
    ends = Heartbeats(1, 1, bytes(16)), Heartbeats(2, 1, bytes(16))
    for end, keys in zip(ends, (folder, other), strict=True):
        found = [each.read_bytes() for each in (keys / "heartbeat.key", keys / "other.key") if each.exists()]
        end.use_keys(found[0], found[-1])
    ends[0].set_peers((2,), 0)
    return ends[0].receive(ends[1].compose_will(1), 1)[0] == "received"


@pytest.mark.parametrize("seed", range(2))
def test_all_nodes_can_communicate_throughout_three_concurrent_rotations(nodes, seed):
    chance, leaders, steps = random.Random(seed), [exchange(nodes, 6) for _ in range(3)], []
    while leaders:
        if not next(leader := chance.choice(leaders), False):
            leaders.remove(leader)
        if steps != (steps := [ask(each).steps for each in nodes.values()]):
            contexts = {each.keys: member_contexts(each.keys) for each in nodes.values()}
            for one, other in itertools.permutations(contexts, 2):
                shake_hands(contexts[one][0], contexts[other][1])
                assert hears(one, other)
                assert (one / "heartbeat.key").read_bytes() in all_secrets(other / "heartbeat.key")
    assert steps == [6, 6, 6]


def test_old_keys_are_rejected_between_nodes(nodes, tmp_path):
    old, new = shutil.copytree(nodes["B"].keys, tmp_path / "stolen"), nodes["A"].keys
    list(exchange(nodes, 3))
    assert not hears(new, old)
    for server, client in ((new, old), (old, new)):
        with pytest.raises(ssl.SSLCertVerificationError):
            shake_hands(member_contexts(server)[0], member_contexts(client)[1])
    assert all(each.read_bytes() != (nodes["B"].keys / each.name).read_bytes() for each in old.iterdir())
    assert {each.stat().st_mode & 0o777 for each in new.iterdir()} == {0o600}


def test_a_client_with_the_first_ca_still_reaches_the_admin_api(nodes):
    keys, server = nodes["A"].keys, tls.server_context(require_client=True)
    first = member_contexts(keys)[1]
    for step in range(3 * FORMER_MAX):
        ask(nodes["A"], step=step + 1)
    tls.load_keys(server, keys / "ca.pem", keys / "node.pem", keys / "node.key", for_people=True)
    shake_hands(server, first)
    assert b"k" * 16 in all_secrets(keys / "heartbeat.key")


@pytest.mark.parametrize("renamed", range(21))
def test_a_crash_within_a_step_leaves_it_done_or_not_begun(nodes, monkeypatch, renamed):
    one, other, left, replace = nodes["A"], nodes["B"], iter(range(renamed)), os.replace
    ask(other, step=1, next=ask(one, step=1).next_keys)
    with monkeypatch.context() as patch:
        patch.setattr(os, "replace", lambda *names: (next(left), replace(*names)))
        with pytest.raises(StopIteration):
            ask(one, step=2)
    assert ask(one).steps == (2 if renamed > 10 else 1)
    shake_hands(member_contexts(one.keys)[0], member_contexts(other.keys)[1])
    assert hears(one.keys, other.keys) and hears(other.keys, one.keys)


def test_keys_are_not_handed_out_during_a_rotation(nodes):
    ask(nodes["A"], step=1)
    keeper = KeyManager(nodes["A"], print)
    with pytest.raises(ClusterError, match="rotate-keys") as refused, keeper.locked():
        pass
    assert keeper.problem == refused.value.message


def test_a_rotation_stops_if_nodes_have_different_new_keys():
    with pytest.raises(ClusterError, match="different new keys"):
        next_step({"A": RotationState(1, "x"), "B": RotationState(1, "y")})
