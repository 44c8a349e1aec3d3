"""Why a group runs where it does, and which failures the cluster tolerates."""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.model.resources.data.locations import DataLocation
from clussvc.quorum.recovery.outage import ExpectedOutage


@dataclass(frozen=True, slots=True, kw_only=True)
class Candidate:
    """One node, assessed as a possible owner of the group."""

    node: str
    able: bool
    """Whether the node owns the group or could take it now."""
    words: str
    """The assessment as a sentence. The field name is a public JSON key."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Explanation:
    """The explanation of one group. ``because`` is the reason recorded when it was last assigned or released."""

    group: str
    owner: str
    because: str
    candidates: tuple[Candidate, ...]
    """All nodes, in the order of the group's node list."""
    next: str
    """Where the group goes if it has no owner, or where it would fail over to if it has one."""
    policies: tuple[str, ...]
    outage: ExpectedOutage | None = None
    """None if the group does not run, or if other instances of it would go on serving."""
    description: str = ""
    data: tuple[DataLocation, ...] = ()
    """Its own data, and those of the groups on which it depends."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Resilience:
    """Whether the failure is tolerated, and if not, one sentence for each affected node and group."""

    safe: bool
    because: tuple[str, ...] = ()
    unchecked: tuple[str, ...] = ()
    """One sentence for each node that did not answer the readiness check, so that its last report was used."""
    outages: tuple[ExpectedOutage, ...] = ()
    """In a simulation of any node's failure, the expected outage of each group."""
    data: tuple[DataLocation, ...] = ()
    """In that simulation, the data of which a crash of their group's owner may lose something."""
