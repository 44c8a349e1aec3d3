"""Continuous detection of second copies."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.model.levels import LEVEL_MAX
from clussvc.model.resources.probes import Activity, Evidence
from clussvc.model.states import ResourceState
from clussvc.service.resource_types.second_copies import PROBES_MAX, CopyDetector
from clussvc.state.result import with_resources
from clussvc.state.updates import AssignGroup, CreateResource
from tests.unit.state.apply.test_resource_types import newest
from tests.unit.state.world import N1, N2, SQL


class Scene:
    """NODE2 runs the resources r0, r1 and so on, and ``node`` has a detector."""

    def __init__(self, *, count=1, node=N1, confirmed=False):
        common = {"type": "Generic Application", "group": SQL, "private": {"CommandLine": "serve"}}
        world = self.world = newest().do(
            *(CreateResource(resource=f"r{n}", name=f"R{n}", **common) for n in range(count)),
            AssignGroup(group=SQL, epoch=0, to=N2, because="a test"),
        )
        online = [replace(each, state=ResourceState.ONLINE) for each in world.config.resources_of(SQL)]
        world.config = replace(with_resources(world.config, online), level=LEVEL_MAX)
        self.events, self.probed, self.during_probe = [], [], lambda: None
        self.detector = CopyDetector(
            node, config=lambda: world.config, probe=self.probe, confirm=lambda _: confirmed, execute=self.execute
        )

    def probe(self, probes):
        self.probed.append(len(probes))
        self.during_probe()
        return {each.resource: Activity(text="it runs", evidence=self.evidence) for each in probes if self.evidence}

    def execute(self, update):
        self.events.append([record.name for record in self.world.send(update).records])

    def rounds(self, *results):
        for result in results:
            self.evidence = result
            self.detector.run_round()
        return self.events


def test_a_copy_is_reported_once_and_until_a_probe_shows_its_end():
    scene = Scene()
    assert [["resource.second_copy"]] == scene.rounds(None, Evidence.CERTAIN, Evidence.CERTAIN, Evidence.UNKNOWN)
    assert ["resource.second_copy_ended"] == scene.rounds(None)[1]


@pytest.mark.parametrize("confirmed", [False, True])
@pytest.mark.parametrize("evidence", Evidence)
def test_weak_evidence_needs_the_other_nodes(evidence, confirmed):
    counts = evidence is Evidence.CERTAIN or (confirmed and evidence in (Evidence.REPORTED, Evidence.CLAIMED))
    assert counts == bool(Scene(confirmed=confirmed).rounds(evidence))


def test_nothing_is_proposed_by_the_owner():
    assert [] == Scene(node=N2).rounds(Evidence.CERTAIN)


def test_a_group_that_is_assigned_during_the_probe_is_not_reported():
    scene = Scene()
    config = scene.world.config
    moved = replace(config, groups={**config.groups, SQL: replace(config.groups[SQL], epoch=9)})
    scene.during_probe = lambda: setattr(scene.world, "config", moved)
    assert [] == scene.rounds(Evidence.CERTAIN)


def test_many_resources_are_probed_in_turns():
    scene = Scene(count=PROBES_MAX + 3)
    scene.rounds(None, None, None)
    assert [PROBES_MAX, 3, PROBES_MAX] == scene.probed
