"""The lease of an in-place restart follows the timing profile and the load of the node."""

import pytest

from clussvc import api
from clussvc.api.support.arguments import assigned
from clussvc.model.settings import PROFILES
from tests.operations.scenarios.service_restart import FixedProfile

START_MS = 5_000


def lease_during_restart_ms(world, **reply):
    """Restart a node whose replies have these fields as well, and check that the timing is as before."""
    restart, before = world.access._restart, world.timing()
    world.access._restart = lambda name, process: restart(name, process) | reply

    row = world.finish(world.send(world.start())["number"])

    assert (row["status"], world.timing()) == ("succeeded", before)
    (lease_ms,) = world.leases_ms
    return lease_ms


@pytest.mark.parametrize("profile", PROFILES)
def test_the_lease_outlasts_the_start_and_a_tolerated_pause(profile):
    assert lease_during_restart_ms(FixedProfile(profile)) > PROFILES[profile].waits.outlasting_ms(START_MS + 500)


def test_the_lease_follows_the_present_lease_of_auto():
    world = FixedProfile("auto")
    world.send(api.cluster.set_properties([assigned("MinimumLease", 6_000)], []))
    waits = world.access.config().timing.waits

    assert lease_during_restart_ms(world) > waits.outlasting_ms(START_MS)


@pytest.mark.parametrize("profile", ["lan", "auto"])
@pytest.mark.parametrize(("probe_ms", "lease_ms"), [(500, 6_000), (4_000, 13_000), (20_000, 60_000)])
def test_a_node_that_starts_programs_slowly_gets_a_longer_lease(profile, probe_ms, lease_ms):
    assert lease_during_restart_ms(FixedProfile(profile), probe_ms=probe_ms) == lease_ms
