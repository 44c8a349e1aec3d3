"""PySyncObj defects in elections and membership (S8, S11, S13, two leaders), and how our wrapper avoids them.

:mod:`tests.adapters.consensus.raft.test_library_replication` explains the structure of these tests.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

from clussvc.consensus.raft import wire
from clussvc.consensus.raft.values import Outcome, OutcomeKind
from tests.adapters.consensus.raft.pair import Cluster, StockCluster, acknowledged, commands, message_kind, ours, stock


def others(cluster: Cluster, *nodes: int) -> list[int]:
    """Return the initial members except these."""
    return sorted(cluster.founders - set(nodes))


# --- S11 -------------------------------------------------------------------------------------------------------------


def one_vote_arrives_twice(cluster: Cluster) -> bool:
    """Return whether one of five nodes becomes the leader with its own vote and one other."""

    def only_pre_votes(sender: int, receiver: int, frame: Any) -> bool:
        return message_kind(frame) in ("PreVote", "PreVoteReply")

    cluster.tap = only_pre_votes
    cluster.settle(lambda: any(cluster.term(node_id) > 0 for node_id in cluster.founders))
    candidate = next(node_id for node_id in sorted(cluster.founders) if cluster.term(node_id) > 0)
    voter = others(cluster, candidate)[0]
    cluster.tap = lambda sender, receiver, frame: False
    for _ in range(2):
        if isinstance(cluster, StockCluster):
            cluster.inject(voter, candidate, {"type": "response_vote", "term": cluster.term(candidate)})
        else:
            cluster.inject(voter, candidate, wire.encode(wire.VoteReply(cluster.term(candidate))))
    cluster.run(0.01)
    return cluster.claims(candidate)


def test_s11_stock_library_fails(tmp_path: Path) -> None:
    """The library counts votes instead of voters, so two of five nodes elect a leader."""
    with stock(tmp_path, 5) as cluster:
        assert one_vote_arrives_twice(cluster)


def test_s11_ours(tmp_path: Path) -> None:
    """A voter counts once."""
    with ours(tmp_path, 5) as cluster:
        assert not one_vote_arrives_twice(cluster)


# --- S8, S13: members -------------------------------------------------------------------------------------------------


def boot_new(cluster: Cluster, node_id: int, members: frozenset[int]) -> None:
    """Start a machine that is to be added to these members."""
    if isinstance(cluster, StockCluster):
        cluster.boot(node_id, members | {node_id})
    else:
        cluster.boot(node_id, members | {node_id}, joining=True)


def ask(cluster: Cluster, leader: int, node_id: int, *, adding: bool = True) -> list[Outcome]:
    """Ask the leader to add or remove a node. The outcome is appended to the returned list."""
    answers: list[Outcome] = []
    if isinstance(cluster, StockCluster):

        def answered(result: object, reason: int) -> None:
            del result
            kind = OutcomeKind.COMMITTED if reason == 0 else OutcomeKind.REFUSED
            answers.append(Outcome(kind=kind, detail=str(reason)))

        node = cluster.node(leader)
        (node.addNodeToCluster if adding else node.removeNodeFromCluster)(str(node_id), callback=answered)
    else:
        ours_node = cluster.node(leader)
        (ours_node.add_member if adding else ours_node.remove_member)(node_id, answers.append)
        cluster.machines[leader].wake_s = cluster.now_s
    return answers


def change(cluster: Cluster, leader: int, node_id: int) -> None:
    """Add a node and wait until that is committed."""
    answers = ask(cluster, leader, node_id)
    cluster.settle(lambda: bool(answers))
    assert [OutcomeKind.COMMITTED] == [answer.kind for answer in answers]


def two_nodes_are_added_at_once(cluster: Cluster) -> frozenset[int]:
    """Return the leader's members while no other node has received either change."""
    leader = cluster.lead()
    cluster.commit(leader, b"x")
    for node_id in (4, 5):
        boot_new(cluster, node_id, cluster.founders)
    cluster.run(0.2)
    cluster.tap = lambda sender, receiver, frame: False
    for node_id in (4, 5):
        ask(cluster, leader, node_id)
    cluster.run(0.1)
    return cluster.members(leader)


def test_s8_stock_library_fails(tmp_path: Path) -> None:
    """Both uncommitted changes take effect at once, although majorities of three and of five need not overlap."""
    with stock(tmp_path, 3) as cluster:
        assert frozenset({1, 2, 3, 4, 5}) == two_nodes_are_added_at_once(cluster)


def test_s8_ours(tmp_path: Path) -> None:
    """Only one change is accepted at a time."""
    with ours(tmp_path, 3) as cluster:
        assert frozenset({1, 2, 3, 4}) == two_nodes_are_added_at_once(cluster)


def the_leader_is_asked_to_remove_itself(cluster: Cluster) -> str:
    """Return the text of the refusal."""
    leader = cluster.lead()
    answers = ask(cluster, leader, leader, adding=False)
    cluster.settle(lambda: bool(answers))
    assert OutcomeKind.REFUSED is answers[0].kind
    assert cluster.founders == cluster.members(leader)
    return answers[0].detail


def test_s8_own_removal_stock_library_fails(tmp_path: Path) -> None:
    """The library refuses with a bare number."""
    with stock(tmp_path, 3) as cluster:
        assert "6" == the_leader_is_asked_to_remove_itself(cluster)


def test_s8_own_removal_ours(tmp_path: Path) -> None:
    """Our wrapper also refuses, and gives the remedy."""
    with ours(tmp_path, 3) as cluster:
        assert "stop it first, then ask the next leader" in the_leader_is_asked_to_remove_itself(cluster)


def a_node_restarts_with_members_of_long_ago(cluster: Cluster) -> tuple[bool, list[bytes]]:
    """Return whether two sides have a leader and acknowledge at once, and the acknowledged commands that end up
    missing.

    ``voter`` helps to commit the addition of node 4 and is restarted before it learns of the commit. ``stale`` is
    offline throughout. Then node 5 is added. Of five members, ``voter`` and ``stale`` are not a majority.
    """
    leader = cluster.lead()
    cluster.commit(leader, b"x")
    cluster.run(1.5)
    voter, stale = others(cluster, leader)
    cluster.crash(stale)
    boot_new(cluster, 4, cluster.founders)
    boot_new(cluster, 5, cluster.founders | {4})
    cluster.run(0.6)
    change(cluster, leader, 4)
    held = cluster.log_last(leader)
    cluster.settle(lambda: cluster.log_last(voter) == held)
    cluster.crash(voter)
    change(cluster, leader, 5)
    # Both restart with the original members from their command lines, on the other side of a partition.
    for old in (voter, stale):
        for new in (leader, 4, 5):
            cluster.cut(old, new)
    for old in (voter, stale):
        cluster.boot(old)
    cluster.commit(leader, b"majority")
    split = cluster.run_until(lambda: cluster.claims(voter) or cluster.claims(stale), 10.0)
    if split:
        minority = voter if cluster.claims(voter) else stale
        cluster.propose(minority, b"minority")
        cluster.run_until(lambda: bool(acknowledged(cluster, [b"minority"])), 5.0)
    cluster.heal()
    cluster.run(20.0)
    told = acknowledged(cluster, [b"majority", b"minority"])
    return split, [command for command in told if any(command not in cluster.history(n) for n in (1, 2, 3, 4, 5))]


def test_s13_stock_library_fails(tmp_path: Path) -> None:
    """Two of five nodes elect a leader. Each side acknowledges commands that the other lacks, and one side's
    are lost.
    """
    with stock(tmp_path, 3) as cluster:
        split, gone = a_node_restarts_with_members_of_long_ago(cluster)
    assert split
    assert gone


def test_s13_ours(tmp_path: Path) -> None:
    """The newest members in the journal are in effect, whether committed or not."""
    with ours(tmp_path, 3) as cluster:
        assert (False, []) == a_node_restarts_with_members_of_long_ago(cluster)


# --- Two leaders, and unstable leadership -----------------------------------------------------------------------------


def seconds_with(cluster: Cluster, condition: Callable[[], bool], limit_s: float) -> float:
    """Return for how many seconds the condition holds, sampled every 20 ms."""
    turns = round(limit_s / 0.02)
    held = 0
    for _ in range(turns):
        cluster.run(0.02)
        held += condition()
    return held * 0.02


def two_claim(cluster: Cluster) -> bool:
    """Return whether two nodes regard themselves as the leader."""
    return sum(cluster.claims(node_id) for node_id in cluster.founders) > 1


def one_of_three_links_is_cut(cluster: Cluster) -> tuple[float, int]:
    """Return for how much of ten seconds two nodes claim to be the leader, and how many terms pass."""
    leader = cluster.lead()
    cluster.commit(leader, b"x")
    cluster.run(0.5)
    term = cluster.term(leader)
    cluster.cut(leader, others(cluster, leader)[0])
    both_s = seconds_with(cluster, lambda: two_claim(cluster), 10.0)
    return both_s, max(cluster.term(node_id) for node_id in cluster.founders) - term


def test_one_cut_link_stock_library_fails(tmp_path: Path) -> None:
    """Two nodes claim to be the leader nearly all the time."""
    with stock(tmp_path, 3) as cluster:
        both_s, terms = one_of_three_links_is_cut(cluster)
    assert both_s > 5.0
    assert terms >= 1


def test_one_cut_link_ours(tmp_path: Path) -> None:
    """Nothing changes, because a node that receives the leader's messages supports no other candidate."""
    with ours(tmp_path, 3) as cluster:
        assert (0.0, 0) == one_of_three_links_is_cut(cluster)


def the_leader_is_cut_off(cluster: Cluster) -> float:
    """Return for how many of forty seconds the isolated node still claims to be the leader."""
    leader = cluster.lead()
    cluster.commit(leader, b"x")
    cluster.isolate(leader)
    return seconds_with(cluster, lambda: cluster.claims(leader), 40.0)


def test_isolated_leader_stock_library_fails(tmp_path: Path) -> None:
    """With the library's defaults, the isolated leader stays in office for half a minute."""
    with stock(tmp_path, 3) as cluster:
        assert the_leader_is_cut_off(cluster) > 25.0


def test_isolated_leader_ours(tmp_path: Path) -> None:
    """The isolated leader steps down after an election timeout, and its lease expires even earlier."""
    with ours(tmp_path, 3) as cluster:
        assert the_leader_is_cut_off(cluster) < 1.0


def a_follower_is_cut_off_and_returns(cluster: Cluster) -> int:
    """Return how many terms pass."""
    leader = cluster.lead()
    cluster.commit(leader, *commands("x", 3))
    cluster.run(0.5)
    term = cluster.term(leader)
    cluster.isolate(others(cluster, leader)[0])
    cluster.run(3.0)
    cluster.heal()
    cluster.run(3.0)
    return max(cluster.term(node_id) for node_id in cluster.founders) - term


def test_no_pre_vote_stock_library_fails(tmp_path: Path) -> None:
    """The isolated follower keeps starting elections, and its higher term later deposes a working leader."""
    with stock(tmp_path, 3) as cluster:
        assert a_follower_is_cut_off_and_returns(cluster) >= 1


def test_no_pre_vote_ours(tmp_path: Path) -> None:
    """The follower's pre-vote fails, so it rejoins without changing the term."""
    with ours(tmp_path, 3) as cluster:
        assert 0 == a_follower_is_cut_off_and_returns(cluster)
