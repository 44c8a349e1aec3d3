"""A sample of mutations for each rule, each with a seed known to detect it. ``script/soak --mutations`` runs all.

Each scenario also runs without the mutation, because a scenario that fails anyway would prove nothing.
"""

from __future__ import annotations

import pytest

from tests.simulation.mutations.catalog import MUTATIONS, detect, mutation_named
from tests.simulation.run import run_scenario

KNOWN_SEEDS = {
    "lease from reception": 1,
    "expired lease resumed": 1,
    "lease gap during admission": 1,
    "no deadman": 2,
    "no self-fencing": 1,
    "last will before termination": 1,
    "fenced when ordered": 1,
    "disk does not wait": 1,
    "one power feed is enough": 1,
    "down after the lease": 1,
    "silence until reception": 1,
    "silence of the newest profile": 1,
    "start without provider": 1,
    "provider in a dead monitor": 1,
    "requests not remembered": 1,
    "snapshot without requests": 11,
    "acknowledged when proposed": 1,
    "vote forgotten": 1,
    "snapshot chunk commits": 1,
    "two instances on a node": 1,
    "no backoff": 1,
    "takeover after half a lease": 3,
    "restored disk not detected": 1,
    "cloned disk taken over": 1,
    "rival owner followed": 1,
    "virtual voter confirms all": 11,
    "claim without a round trip": 1,
    "rebooted node breaks the tie": 1,
    "tie open for a new process": 1,
    "unhealthy node stays": 1,
    "assigned while owned": 1,
    "dropped but still promotable": 1,
    "any replica promotable": 1,
    "promoted without catching up": 1,
    "final position ignored": 1,
    "read quorum lowered early": 1,
    "resumed after it ran elsewhere": 7,
    "status from the log alone": 4,
    "outage begins when recorded": 1,
    "stall is no outage": 1,
    "outage ends late": 1,
    "vague planned outage": 2,
    "invented outage": 1,
    "missing outage": 1,
    "provider stops first": 1,
    "room is free when promised": 1,
    "manual failover is automatic": 1,
    "non-voters grant leases": 1,
}
"""The seed that detects each mutation. If scenario generation changes, ``detect`` searches for another."""


@pytest.mark.parametrize(("name", "seed"), KNOWN_SEEDS.items(), ids=KNOWN_SEEDS)
def test_mutation_is_detected_and_its_scenario_passes_without_it(name: str, seed: int) -> None:
    caught = detect(name, first=seed)

    assert caught.seed, "the mutation was not detected"
    assert run_scenario(mutation_named(name).scenario(caught.seed)).rule == ""


@pytest.mark.suite("unit")
@pytest.mark.parametrize(
    ("name", "seed"),
    [("release of any epoch", 1), ("proposal not retried", 3)],
    ids=["release is proposed again", "resource is added before the release"],
)
def test_outage_bounds_are_narrow_while_releases_are_late(name: str, seed: int) -> None:
    result = run_scenario(mutation_named(name).scenario(seed))

    assert result.rule == "", result.what


def test_sample_covers_every_rule() -> None:
    assert {mutation_named(name).breaks for name in KNOWN_SEEDS} == {mutation.breaks for mutation in MUTATIONS}
