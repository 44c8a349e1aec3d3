"""The choice of ``script/test oldest``: the suites that have waited longest for a pass, and fit into the time."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence

from tests.tiers.passes import Pass
from tests.tiers.suites import Suite


def expected_s(suite: Suite, passes: Mapping[str, Pass]) -> float:
    if suite.name in passes and not suite.is_sweep:
        return passes[suite.name].duration_s
    return suite.minutes * 60


def choose(suites: Sequence[Suite], passes: Mapping[str, Pass], remaining_s: Callable[[], float]) -> Iterator[Suite]:
    """Yield each suite that fits when its turn comes. Suites without a pass come first."""
    dates = {name: entry.date for name, entry in passes.items()}
    for suite in sorted(suites, key=lambda suite: dates.get(suite.name, "")):
        if expected_s(suite, passes) <= remaining_s():
            yield suite
