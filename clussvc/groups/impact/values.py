"""The impact of an operation, as previews, confirmations and the console receive it. Field names are JSON keys."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from clussvc.model.security.risks import Risk, kind_of_caution


@dataclass(frozen=True, slots=True, kw_only=True)
class Affected:
    """The resources of one group that would stop or start on a node."""

    group: str
    node: str
    resources: tuple[str, ...]
    instance: int = 0
    """The number at the end of these names, if the group is an instance of a parallel group."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Relocation:
    """A group that would change its owner. If it is ``running``, its service is interrupted during the move."""

    group: str
    source: str
    target: str
    running: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Deletion:
    """An object that would be deleted: a ``group``, ``resource``, ``node``, ``fence`` device or ``resourcetype``."""

    kind: str
    name: str
    running: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Caution:
    """A consequence that the administrator may not expect. If it is ``risky``, the operation needs a confirmation."""

    code: str
    text: str
    risky: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Impact:
    """All consequences of an operation. A resource that restarts is listed in both ``stops`` and ``starts``."""

    stops: tuple[Affected, ...] = ()
    starts: tuple[Affected, ...] = ()
    moves: tuple[Relocation, ...] = ()
    deletes: tuple[Deletion, ...] = ()
    warnings: tuple[Caution, ...] = ()
    """The risky ones come first."""
    quorum_lost: bool = False
    risky: bool = False
    risks: tuple[Risk, ...] = ()
    """What the request has to accept. Each is also among the warnings."""


def with_risks(impact: Impact, more: Sequence[Risk]) -> Impact:
    """Return the impact with a risk for each risky warning, and with further risks."""
    simulated = [
        Risk.of(kind_of_caution(caution.code), caution.code, caution.text)
        for caution in impact.warnings
        if caution.risky
    ]
    added = [Caution(code=risk.code, text=risk.text, risky=True) for risk in dict.fromkeys(more)]
    warnings = sorted(dict.fromkeys([*added, *impact.warnings]), key=lambda caution: not caution.risky)
    risks = tuple(dict.fromkeys([*more, *simulated]))
    return replace(impact, warnings=tuple(warnings), risky=bool(risks), risks=risks)
