"""What ``cluster operation`` tells about a running operation."""

import pytest

from clussvc import api
from clussvc.admin.server import AdminServer
from clussvc.plugin.commands.operations import how_to_continue
from tests.operations.harness import run_command
from tests.operations.scenarios.rolling_restart import ParallelGroup


@pytest.fixture
def world(tmp_path):
    world = ParallelGroup()
    world.send(world.start())
    with AdminServer(world.access, tmp_path / "s"):
        yield world


def test_the_current_step_is_named(world, tmp_path):
    output = " ".join(run_command(tmp_path, "operation", "show", "1").output.split())

    assert "Steps: 0/2 Current step: restart instance on NODE1" in output
    assert "restart instance NODE2 pending" in output


def test_wait_takes_seconds(world, tmp_path):
    assert "Operation 1 continues" in run_command(tmp_path, "operation", "1", "/wait:1").output


def test_a_number_that_never_existed_was_not_forgotten(world, tmp_path):
    assert "There is no operation 99. List" in run_command(tmp_path, "operation", "show", "99").output


def test_a_cancellation_is_offered_only_while_it_is_possible(world):
    row = world.send(api.operation.show(1))

    assert "operation cancel 1" in how_to_continue(row)
    assert "cancel" not in how_to_continue(row | {"can_cancel": False})


@pytest.mark.parametrize(
    ("words", "dry_run", "force"),
    [(("operation", "abandon", "1"), "--dry-run", "--force"), (("operation", "1", "/abandon"), "/whatif", "/yes")],
)
def test_abandon_lists_the_leftovers_and_needs_a_confirmation(world, tmp_path, words, dry_run, force):
    preview = run_command(tmp_path, *words, dry_run)
    refused = run_command(tmp_path, *words)
    assert not world.send(api.operation.show(1))["ended"]
    done = run_command(tmp_path, *words, force)

    assert [result.exit_code == 0 for result in (preview, refused, done)] == [True, False, True]
    assert all("partly done: restart instance" in result.output for result in (preview, refused, done))
    assert "is incomplete" in run_command(tmp_path, "status").output
