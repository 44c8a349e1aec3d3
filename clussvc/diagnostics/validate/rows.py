"""The rows of a validation report, which are also the format in which a machine sends its host findings."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

from clussvc.api.requests import encoded
from clussvc.model.problems import Level, Problem, Subject

if TYPE_CHECKING:
    from clussvc.api.results.history import DeclaredSteps, FindingRow

ROWS_MAX: Final = 2_000


def finding_row(problem: Problem) -> FindingRow:
    """Convert one problem."""
    return {
        "level": problem.level.value,
        "area": problem.area,
        "text": problem.sentence,
        "remedy": problem.next_step,
        "code": problem.code,
        "kind": problem.kind,
        "object": problem.object,
        "group": problem.group,
        "node": problem.node,
        "cause": problem.cause,
        **declared_steps(problem),
    }


def declared_steps(problem: Problem) -> DeclaredSteps:
    """Return the commands of a problem's next step, for a row that has only some of its fields."""
    if problem.next_action is None:
        return {}
    return {"next_action": encoded(problem.next_action), "steps": [*map(encoded, problem.steps)]}


def worst_first(problems: Iterable[Problem]) -> list[Problem]:
    """Sort problems by level and area, and cut the list to the size of a report."""
    ordered = sorted(problems, key=lambda problem: (problem.level is Level.PASS, problem.level, problem.area))
    return cut_to(ordered, ROWS_MAX, "Validate the groups one at a time.")


def cut_to(problems: list[Problem], count_max: int, remedy: str) -> list[Problem]:
    """Return at most so many findings. If there are more, the last one says so, at the worst level of those."""
    if len(problems) <= count_max:
        return problems
    omitted = problems[count_max - 1 :]
    levels = {problem.level for problem in omitted}
    level = next(level for level in (Level.FAIL, Level.WARNING, Level.PASS) if level in levels)
    subject = Subject(omitted[0].area, "cluster", "")
    note = subject.result(level, "findings-omitted", f"{len(omitted)} more findings are not listed", remedy)
    return [*problems[: count_max - 1], note]
