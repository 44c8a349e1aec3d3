"""The one type in which status, explain, validate and history report what is wrong.

The field names are public JSON keys, and :mod:`clussvc.diagnostics.problem_codes` lists the codes.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, StrEnum, unique
from typing import Any

from clussvc.model.facts.fact import Text
from clussvc.model.suggestions import Action, Advice


@unique
class Health(Enum):
    """Whether an object does its job. The members are ordered from best to worst."""

    OK = "ok"
    DEGRADED = "degraded"
    """It serves, but something needs attention."""
    UNKNOWN = "unknown"
    """The answering node cannot tell, or a start or move has no result yet."""
    FAILED = "failed"

    @property
    def rank(self) -> int:
        """0 for ok, and higher for worse."""
        return _RANKS[self]


_RANKS = {health: rank for rank, health in enumerate(Health)}


def worst(found: Iterable[Health]) -> Health:
    """Return the worst of these, or ok if there are none."""
    return max(found, key=_RANKS.__getitem__, default=Health.OK)


@unique
class Level(StrEnum):
    """The severity of a problem. One with the level FAIL fails validation."""

    PASS = "pass"  # noqa: S105 -- not a password
    WARNING = "warning"
    FAIL = "fail"


@dataclass(frozen=True, slots=True, kw_only=True)
class Problem:
    """One thing that is wrong, in one place. Validation also lists the checks that pass, with the level PASS."""

    code: str
    health: Health
    """The effect on its group, or on the cluster if it has no group. Status omits a problem that has none (OK)."""
    kind: str
    """The kind of ``object``: cluster, node, group, resource, network or link."""
    object: str
    cause: str
    """The root cause as a clause, without a full stop."""
    next_step: str
    group: str = ""
    """The group whose health it determines. For an instance, this is the parallel group."""
    node: str = ""
    operation: str = ""
    """For a failure: start, monitor, stop, resume or replicate."""
    since_ms: int = 0
    """The wall-clock time at which it began; 0 if unknown."""
    count: int = 0
    """For a failure, how often it has occurred on that node."""
    summary: str = ""
    """What is wrong, as a short clause that names the object. The default names the object and the node.

    It continues the status headline, so it begins in lower case, unless it begins with a name.
    """
    next_action: Action | None = None
    """The command in which the next step ends, if it does. It is taken from a ``next_step`` that is an Advice."""
    steps: tuple[Action, ...] = ()
    """If the next step has several commands, each with the words before it."""
    level: Level = Level.WARNING
    """The severity. It is always FAIL if the health is FAILED."""
    area: str = "health"
    """The section of a validation report."""
    error: Text = ""
    """For the failure of a resource: ``cause`` without the program's output."""
    output: str = ""
    result: Text = ""
    """What has come of that failure, as a sentence."""
    facts: Mapping[str, Any] = field(default_factory=dict, compare=False)
    """In JSON, the codes and the fields of ``cause`` and ``summary``, if they are facts."""

    def __post_init__(self) -> None:
        if self.health is Health.FAILED:
            object.__setattr__(self, "level", Level.FAIL)
        if isinstance(self.next_step, Advice):
            object.__setattr__(self, "next_action", self.next_step.action)
            object.__setattr__(self, "steps", self.next_step.steps)
            object.__setattr__(self, "next_step", str(self.next_step))
        if not self.summary:
            where = f" on {self.node}" if self.node not in ("", self.object) else ""
            object.__setattr__(self, "summary", f"{self.object}{where}")

    @property
    def sentence(self) -> str:
        """The summary and the cause."""
        if self.cause == self.summary:
            return f"{self.summary}."
        return f"{self.summary}: {self.cause.rstrip('.')}."

    @property
    def with_next_step(self) -> str:
        """The sentence, followed by the next step."""
        return " ".join(filter(None, (self.sentence, self.result, self.next_step)))

    def degraded(self) -> Problem:
        """Return the same problem for a group that serves in spite of it."""
        return replace(self, health=Health.DEGRADED, level=Level.WARNING)


@dataclass(frozen=True, slots=True)
class Subject:
    """The object of a check. Its methods return the results, none of which affects the object's health now.

    Each takes the summary, and a ``cause`` if more is known than the summary says.
    """

    area: str
    kind: str
    name: str
    group: str = ""
    node: str = ""

    def passed(self, code: str, summary: str, next_step: str = "") -> Problem:
        """Return the record of a check that has passed."""
        return self.result(Level.PASS, code, summary, next_step)

    def warning(self, code: str, summary: str, next_step: str, *, cause: str = "") -> Problem:
        """Return a weakness."""
        return self.result(Level.WARNING, code, summary, next_step, cause=cause)

    def failure(self, code: str, summary: str, next_step: str, *, cause: str = "") -> Problem:
        """Return a fault that fails validation."""
        return self.result(Level.FAIL, code, summary, next_step, cause=cause)

    def result(self, level: Level, code: str, summary: str, next_step: str, *, cause: str = "") -> Problem:
        """Return a result of any level."""
        return Problem(
            code=code,
            health=Health.OK,
            level=level,
            area=self.area,
            kind=self.kind,
            object=self.name,
            group=self.group,
            node=self.name if self.kind == "node" else self.node,
            summary=summary.rstrip("."),
            cause=(cause or summary).rstrip("."),
            next_step=next_step,
        )
