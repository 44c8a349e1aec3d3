"""The records by which replicas prove that their promotion loses no data (docs/decisions/primary-election.md).

They are stored as JSON in internal node attributes, which are named after the primary resource.
"""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, field
from typing import Any, Final

POSITION_LENGTH_MAX: Final = 400
PROBLEM_LENGTH_MAX: Final = 160
SPARES_MAX: Final = 6
"""With longer lists of nodes, a PrimaryRecord might not fit into an attribute."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FinalPosition:
    """Where a primary stopped in a planned demotion. It is a permanent attribute, and void once a new term begins."""

    term: int = 0
    position: str = ""
    """Text that only the replica's type interprets; empty until the demotion has succeeded."""
    binding: bool = False
    """Whether it also applies while the old primary is unavailable, so that the group waits for that node."""
    forced: bool = False
    """An administrator has declared this node's data to be the newest."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicaReport:
    """What one run of a replica reports about its data. It is a transient attribute."""

    starting: str = ""
    """Identifies the start while that is in progress."""
    seen_starts: tuple[str, ...] = ()
    """The starts of other replicas for which this one is prepared."""
    restarted: bool = False
    """It started after the first promotion."""
    current: bool = False
    """In this run it has been the primary, has replicated from one, or has had one's final position."""
    has_positions: bool = False
    reached_term: int = 0
    """The term whose final position it has."""
    missed_term: int = 0
    """The term whose final position it has stopped approaching."""
    problem: str = ""
    """Why it does not replicate."""
    position: str = ""
    """Its position when its primary restarted."""
    covers: tuple[str, ...] = ()
    """The nodes whose ``position`` it had after its own start."""
    unproven: str = ""
    """Identifies the start as long as the replica may lack commits that it acknowledged before."""
    proof: str = ""
    """On the primary: its position after it had seen the starts in ``proof_for``."""
    proof_for: tuple[str, ...] = ()
    is_testable: bool = False
    """Whether its type tests new connections."""
    unreachable: str = ""
    """Why a new connection to it fails."""
    passed_test: str = ""
    """The last ``ReplicaView.test`` that it has passed."""
    backlog: str = ""
    """What it has yet to apply. It is reported only while that is old, or while a promotion is delayed."""
    backlog_bytes: int = 0
    backlog_ms: int = 0
    tls: str = ""
    """A value of ``ReplicationTls``. It is empty if the replica gets no certificate, as in 0.5.0."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PrimaryRecord:
    """What a Leadership resource with a synchronous set records before its first commit. It is a permanent attribute.

    The record with the highest term is that of the last primary.
    """

    term: int = 0
    position: str = ""
    """The position right after the promotion. In that node's own view, a final position replaces it."""
    limit: int = 0
    """How many replicas can acknowledge; 0 if all can."""
    acknowledgers: tuple[str, ...] = ()
    spares: tuple[str, ...] = ()
    """The nodes whose replicas keep up, and are out of sync only because of the limit."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DataReport:
    """What a replica reports while the data of all replicas are compared. It is a transient attribute."""

    is_empty: bool = False
    is_settled: bool = False
    """Whether it has applied everything on its disk, so that ``position`` is final."""
    position: str = ""
    has: tuple[str, ...] = ()
    """The digests of the other replicas' positions that it has."""
    lacks: tuple[str, ...] = ()


def encode_record(record: FinalPosition | ReplicaReport | PrimaryRecord | DataReport) -> str:
    """Return the value of the attribute."""
    given = {name: value for name, value in asdict(record).items() if value}
    return json.dumps(given, ensure_ascii=False, separators=(",", ":"))


def decode_record[Record: (FinalPosition, ReplicaReport, PrimaryRecord, DataReport)](
    text: str, kind: type[Record]
) -> Record | None:
    """Return the record without the fields that this release does not know, or None if the text is no record."""
    try:
        items = json.loads(text).items()
    except ValueError, AttributeError, RecursionError:
        return None
    default = kind()
    given: dict[str, Any] = {name: tuple(value) if isinstance(value, list) else value for name, value in items}
    known = (name for name in kind.__dataclass_fields__ if type(given.get(name)) is type(getattr(default, name)))
    return kind(**{name: given[name] for name in known})


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicaView:
    """What a replica needs to know for its report. Nodes are given by name."""

    attribute: str
    term: int
    recorded: ReplicaReport | None
    final_position: str = ""
    """That of another node in this term."""
    starts: dict[str, str] = field(default_factory=dict)
    """The other replicas that are starting."""
    awaited: bool = False
    """Whether a running replica has yet to see this one's start."""
    positions: dict[str, str] = field(default_factory=dict)
    in_sync: bool = False
    last_primary: PrimaryRecord | None = None
    was_primary: bool = False
    """Whether that record is this node's."""
    unproven: tuple[str, ...] = ()
    """The starts of the other replicas that need a proof."""
    proofs: dict[str, str] = field(default_factory=dict)
    """For each such start, a position that includes every commit that was acknowledged before it."""
    test: str = ""
    """Identifies the switchover or delayed promotion for which the replica is to show that it could take over."""
    is_promotion_delayed: bool = False
    is_serving: bool = False
    """Whether the primary resource is online or stopping on this node."""
    is_compared: bool = False
    """Whether the next promotion needs a DataReport."""
    data_attribute: str = ""
    data_report: DataReport | None = None
    compared_positions: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class PrimaryView:
    """What a primary resource needs to know before a promotion and during a demotion."""

    attribute: str
    term: int
    obstacle: str
    """Why this node's replica must not be promoted."""
    planned: bool
    """Whether the resource is to stop for another reason than a failure."""
    awaited: bool
    """Whether a possible successor has yet to compare its data with the final position."""
    forced: bool = False
    """Whether an administrator has chosen this node for the next promotion, whatever its data are."""
    record_attribute: str = ""
    """The attribute for the PrimaryRecord."""
    successor: str = ""
    """The target of the move, if it is out of sync but has the final position."""
    has_sync_set: bool = False
    delay: str = ""
    """What the comparison of the replicas waits for before this node can be promoted."""
    spares: tuple[str, ...] = ()
    """The other nodes whose replicas run, and were spares of the last primary."""
