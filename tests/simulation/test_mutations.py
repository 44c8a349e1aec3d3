"""Some mutations of each rule, each told first with the seed that shows it; ``script/soak --mutations`` tries all.

Each story is told with the product as it is as well: a mutation whose story fails anyway would prove nothing.
"""

from __future__ import annotations

import pytest

from tests.simulation.mutations import MUTATIONS, hunt, named
from tests.simulation.story import tell

TRIED = {
    "lease from reception": 1,
    "lease that comes back": 1,
    "no deadman": 2,
    "no fence": 1,
    "will before the end": 1,
    "fenced without a device": 1,
    "one device for its level": 1,
    "down after the lease": 1,
    "judged by the newest profile": 1,
    "start without provider": 1,
    "start on what a dead monitor ran": 1,
    "requests not remembered": 1,
    "snapshot without requests": 4,
    "done when proposed": 1,
    "vote forgotten": 1,
    "snapshot moves the commit": 1,
    "two instances on a node": 1,
    "failures without pauses": 1,
    "half a hold is waited for": 3,
    "restored disk not noticed": 1,
    "a copy is taken over": 3,
    "a rival owner is followed": 1,
    "a stand-in that is never asked": 11,
    "heard is fit": 1,
    "assigned though owned": 1,
    "given up, still in step": 1,
    "any copy may lead": 1,
}
"""The seeds that show them. Whatever changes what a seed draws may change them; then the hunt finds another one."""


@pytest.mark.parametrize(("name", "seed"), TRIED.items(), ids=TRIED)
def test_a_mutation_is_caught_and_its_story_ends_well_without_it(name: str, seed: int) -> None:
    caught = hunt(name, first=seed)

    assert caught.seed, "the referee saw nothing"
    assert tell(named(name).plot(caught.seed)).rule == ""


def test_something_of_every_rule_is_tried() -> None:
    assert {named(name).breaks for name in TRIED} == {mutation.breaks for mutation in MUTATIONS}
