"""Stops that do not end cleanly: they are bounded, and their reports are fit to be shown."""

from clussvc.admin.views.stored_output import without_printed_secrets
from clussvc.model.security.redaction import Redactor
from clussvc.model.states import ResourceState
from clussvc.state import updates
from tests.simulation.groups import test_planned_stops

world = test_planned_stops.world


def test_a_handover_ends_if_the_log_fails_while_another_node_stops_a_dependent(world):
    world.stop_service("n1")
    world.run_until(lambda: world.config.resources[world.order[0]].state is ResourceState.OFFLINE_PENDING)
    world.run_for(500)
    for name in ("n1", "n2", "n3"):
        world.close_port(name)

    world.run_until(lambda: not world.node("n1").alive)


def test_a_node_fences_itself_with_the_name_of_the_resource_that_it_cannot_terminate(world):
    assert world.do(updates.Rename(kind="resource", id=world.order[0], name="Shop")) is None
    world.run_for(500)
    world.behaviour.unkillable.add(world.order[0])
    world.partition({"n2"}, {"n1", "n3"})
    world.run_until(lambda: bool(world.fenced))

    assert world.fenced[0][1].endswith(": Shop")


def test_the_reason_of_a_kill_hides_a_value_that_became_secret_later(world):
    assert world.do(updates.ReportStops(node=1, killed={world.order[0]: "it rejects hunter-2-b"})) is None

    (kill,) = without_printed_secrets(world.config, Redactor(["hunter-2-b"])).kills
    assert "hunter" not in kill.message
