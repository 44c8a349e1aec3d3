"""Exchanges of the keys on real folders, with real TLS and heartbeats, stopped and interleaved at every step."""

import contextlib
import itertools
import os
import random
import shutil
import ssl
from types import SimpleNamespace

import pytest

from clussvc import tls
from clussvc.comms.authority import Authority, KeyPair, new_signing_request
from clussvc.comms.key_ring import FORMER_MAX, member_contexts, secrets_beside
from clussvc.membership.rotation import Standing, next_step
from clussvc.model.errors import ClusterError
from clussvc.native._native import Heartbeats
from clussvc.service.key_keeper import KeyKeeper
from clussvc.setup.lifecycle import write_keys


@pytest.fixture
def nodes(tmp_path, monkeypatch):
    monkeypatch.setattr(os, "fsync", lambda handle: None)  # Thousands of them would take a minute.
    authority, made = Authority.create(cluster_id="c", cluster_name="C"), {}
    for number, name in enumerate("ABC", 1):
        made[name] = SimpleNamespace(data=tmp_path, keys=tmp_path / name, cluster_id="c", node=name, node_id=number)
        key, request = new_signing_request(name)
        own = KeyPair(certificate=authority.sign_node_request(request, node_id=number, node_name=name), key=key)
        write_keys(made[name], authority.pair, own, b"k" * 16, {})
    return made


def ask(node, **question):
    """A service that has just been started."""
    return Standing(*KeyKeeper(node, lambda ring: None).answer(question).values())


def exchange(nodes, until):
    """Pauses before each question."""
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
def test_all_understand_each_other_at_every_moment_while_three_lead(nodes, seed):
    chance, leaders, steps = random.Random(seed), [exchange(nodes, 6) for _ in range(3)], []
    while leaders:
        if not next(leader := chance.choice(leaders), False):
            leaders.remove(leader)
        if steps != (steps := [ask(each).steps for each in nodes.values()]):
            contexts = {each.keys: member_contexts(each.keys) for each in nodes.values()}
            for one, other in itertools.permutations(contexts, 2):
                shake_hands(contexts[one][0], contexts[other][1])
                assert hears(one, other)
                assert (one / "heartbeat.key").read_bytes() in secrets_beside(other / "heartbeat.key")
    assert steps == [6, 6, 6]


def test_old_keys_open_nothing_among_nodes(nodes, tmp_path):
    old, new = shutil.copytree(nodes["B"].keys, tmp_path / "stolen"), nodes["A"].keys
    list(exchange(nodes, 3))
    assert not hears(new, old)
    for server, client in ((new, old), (old, new)):
        with pytest.raises(ssl.SSLCertVerificationError):
            shake_hands(member_contexts(server)[0], member_contexts(client)[1])
    assert all(each.read_bytes() != (nodes["B"].keys / each.name).read_bytes() for each in old.iterdir())
    assert {each.stat().st_mode & 0o777 for each in new.iterdir()} == {0o600}


def test_who_knows_only_the_first_authority_still_reaches_the_administration(nodes):
    keys, server = nodes["A"].keys, tls.server_side(require_client=True)
    first = member_contexts(keys)[1]
    for step in range(3 * FORMER_MAX):
        ask(nodes["A"], step=step + 1)
    tls.load_keys(server, keys / "ca.pem", keys / "node.pem", keys / "node.key", for_people=True)
    shake_hands(server, first)
    assert b"k" * 16 in secrets_beside(keys / "heartbeat.key")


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


def test_keys_are_not_given_away_meanwhile(nodes):
    ask(nodes["A"], step=1)
    keeper = KeyKeeper(nodes["A"], print)
    with pytest.raises(ClusterError, match="/rotatekeys") as refused, keeper.at_rest():
        pass
    assert keeper.trouble == refused.value.message


def test_nobody_uses_keys_that_another_does_not_trust():
    with pytest.raises(ClusterError, match="different new keys"):
        next_step({"A": Standing(1, "x"), "B": Standing(1, "y")})
