"""Data that a move or a stop would lose: the commands are refused, and a loss stays until it is cleared."""

from __future__ import annotations

import pytest

from clussvc.state.resources.checkpoints import checkpoint_id
from clussvc.state.updates import SetCheckpoints
from tests.cli.next_steps.user import APP, NOT_CONFIRMED, SERVER, covers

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


def with_unsaved_checkpoint(user):
    user.create(node="n2")
    resource = user.world.resource(SERVER)
    user.access.report(SetCheckpoints(resource=resource, add=("/etc/app",)))
    user.access.warn(SERVER, checkpoint_id(resource, "/etc/app"), "/etc/app is not saved")


def test_a_group_waits_for_the_node_whose_checkpoint_is_not_saved(user):
    with_unsaved_checkpoint(user)

    user.world.crash("n2")
    user.wait()

    assert not user.online_on()
    assert "only n2 has the newest data" in " ".join(user.run("cluster status", exits=None).split())
    user.run("cluster group move {app} n3", exits=(NOT_CONFIRMED,))
    user.run("cluster group move {app} n3 --force")
    assert (user.online_on(), "data-lost" in codes(user)) == ("n3", True)


def test_a_forced_drain_moves_an_unsaved_checkpoint(user):
    with_unsaved_checkpoint(user)

    user.run("cluster node drain n2", exits=(NOT_CONFIRMED,))
    user.run("cluster node drain n2 --force")
    user.wait()

    assert (user.online_on() in ("n1", "n3"), "data-lost" in codes(user)) == (True, True)


def test_no_failback_loses_data(user):
    user.create("AutoFailbackType=1", node="n3")
    user.run("cluster group set-owners {app} n3 n2")
    user.world.crash("n3")
    user.wait()
    user.access.warn(SERVER, "move-loses-data:cache", "the cache is not saved")
    epoch = user.world.config.group_named(APP).epoch

    user.world.start("n3")
    user.wait(600_000)

    assert (user.online_on(), user.world.config.group_named(APP).epoch) == ("n2", epoch)
