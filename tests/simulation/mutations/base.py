"""Mutation testing: the definition of a deliberate bug and of the scenarios that must expose it."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass
from unittest.mock import patch

from clussvc.state.apply.handlers import HANDLERS, TIMED_HANDLERS
from tests.simulation.faults.targeted_plans import ScenarioFactory


@dataclass(frozen=True, slots=True, kw_only=True)
class Mutation:
    """A deliberate bug in the product."""

    name: str
    breaks: str
    """The rule that depends on the removed safeguard."""
    description: str
    """One sentence that describes the bug."""
    caught_as: frozenset[str]
    """The checker rules whose violation counts as detection. ``liveness`` counts only for bugs in recovery."""
    broken: Callable[[], AbstractContextManager[None]]
    """A context manager inside which the bug is active."""
    scenario: ScenarioFactory
    """The factory of scenarios whose faults expose the bug."""
    seeds_max: int
    """The number of seeds, starting at 1, within which the bug must be detected."""


def broken_by(*changes: tuple[object, str, object]) -> Callable[[], AbstractContextManager[None]]:
    """Return a context manager factory that patches these attributes, including their entries in ``apply``'s tables."""

    @contextmanager
    def breaking() -> Iterator[None]:
        with ExitStack() as stack:
            for owner, name, value in changes:
                for table in (HANDLERS, TIMED_HANDLERS):
                    listed = {update: value for update, each in table.items() if each is getattr(owner, name)}
                    stack.enter_context(patch.dict(table, listed))
                stack.enter_context(patch.object(owner, name, value))
            yield

    return breaking
