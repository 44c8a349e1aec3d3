"""Data that a move or a stop would lose: the commands are refused, and a loss stays until it is cleared."""

from __future__ import annotations

import pytest

from tests.cli.next_steps.user import NOT_CONFIRMED, SERVER, covers

MOVES = ("cluster group move {app} n2", "cluster node drain n1", "cluster node stop n1")
STOPS = ("cluster group stop {app}", "cluster resource restart {server}")


def codes(user):
    return {problem["code"] for problem in user.problems()}


@covers("move-loses-data", "stop-loses-data")
def test_a_risk_is_a_problem(user):
    user.create()
    for code in ("move-loses-data", "stop-loses-data"):
        user.access.warn(SERVER, f"{code}:cache", f"The cause of {code}.")
        user.inspect(code, f"The cause of {code}")


@pytest.mark.parametrize(("code", "refused"), [("move-loses-data", MOVES), ("stop-loses-data", MOVES + STOPS)])
def test_planned_losses_need_force(user, code, refused):
    user.create()
    user.access.warn(SERVER, f"{code}:cache", "the cache is not saved")

    for line in refused:
        user.run(line, exits=(NOT_CONFIRMED,))
        assert "would lose data: the cache is not saved" in " ".join(user.run(f"{line} --dry-run").split())
    assert user.online_on() == "n1"


def test_a_restart_keeps_what_only_a_move_loses(user):
    user.create()
    user.access.warn(SERVER, "move-loses-data:cache", "the cache is not saved")

    user.run("cluster resource restart {server}")

    assert "data-lost" not in codes(user)


@covers("data-lost")
def test_a_loss_follows_the_resource_until_it_is_cleared(user):
    user.create()
    user.access.warn(SERVER, "move-loses-data:cache", "the cache is not saved")

    user.run("cluster group move {app} n2 --force", "cluster group move {app} n3", "cluster group stop {app}")

    assert "move-loses-data" not in codes(user)
    user.fix("data-lost")


def test_a_failover_records_the_loss(user):
    user.create(node="n2")
    user.access.warn(SERVER, "move-loses-data:cache", "the cache is not saved")

    user.world.crash("n2")
    user.wait()

    assert user.online_on() in ("n1", "n3")
    assert "data-lost" in codes(user)
