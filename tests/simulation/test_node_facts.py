"""The events of nodes carry what was measured as fields."""

import pytest

from clussvc.model.facts.fact import Fact
from clussvc.model.facts.nodes.down import AnnouncedStop, Silence
from clussvc.model.facts.nodes.outages import NodeOutageEnded
from clussvc.model.facts.nodes.releasing import VotesMissing
from clussvc.model.states import NodePhase
from tests.simulation.test_node_health import online
from tests.simulation.world import World

pytestmark = pytest.mark.suite("unit")


def records(world, name=""):
    return [entry.record for entry in world.status.events if name in ("", entry.record.name)]


def test_a_partition_is_described_by_the_facts_of_both_sides():
    with World(nodes=3) as world:
        world.form()
        online(world, "n1")
        world.partition({"n1"}, {"n2", "n3"})
        world.run_until(lambda: bool(records(world, "node.down")))
        machine = world.node("n1")
        view = machine.core.view(machine.clock.now_ms)
        world.heal()
        world.run_until(lambda: bool(records(world, "node.outage")))

        (down,) = records(world, "node.down")
        silence = Silence.within(down.because)
        assert silence.silent_ms >= world.config.timing.silence_ms()
        assert not silence.may_have_begun_earlier and not AnnouncedStop.occurs_in(down.because)
        assert view.phase is not NodePhase.MEMBER and VotesMissing.occurs_in(view.note)
        outage = NodeOutageEnded.within(records(world, "node.outage")[0].message)
        assert [name for name, _ in VotesMissing.within(outage.because).silent_ms] == ["n2", "n3"]
        of_nodes = [record for record in records(world) if record.kind in ("node", "network")]
        assert [record for record in of_nodes if not isinstance(record.message, Fact)] == []


def test_a_last_will_is_an_announced_stop():
    with World(nodes=3) as world:
        world.form()
        online(world, "n1")
        world.crash_service("n1", noticed=True)
        world.run_until(lambda: bool(records(world, "node.down")))

        assert AnnouncedStop.occurs_in(records(world, "node.down")[0].because)
