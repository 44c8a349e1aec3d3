"""Updates for the quorum model and the witness."""

from __future__ import annotations

from dataclasses import dataclass, field

from clussvc.model.facts.fact import Text
from clussvc.model.ids import NodeId
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.model.tags import tagged


@tagged("SetQuorum")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetQuorum:
    """Change the quorum model or its settings. Fields that are not given keep their value."""

    kind: QuorumKind | None = None
    max_log_kb: int = 0
    hold_ms: int = 0
    """The disk lease: how long the owner keeps the quorum disk after writing its slot. -1 uses the timing profile."""
    quorum: Quorum | None = None
    """A complete quorum of the next generation, with a new log. The update is then the final entry of the current log
    (docs/decisions/change-of-quorum.md) and must not be part of a batch.
    """
    voters_version: int = 0
    """With ``quorum``, the version of the voters that every up node has confirmed."""
    anew: bool = False
    """With ``quorum``, start a new log without changing the quorum model. Used after a node has lost its Raft log."""


@tagged("ReportQuorumAccess")
@dataclass(frozen=True, slots=True, kw_only=True)
class ReportQuorumAccess:
    """A node reports why it cannot use the quorum disk or the witness; empty if it can."""

    node: NodeId
    trouble: Text
    paths: Text = ""
    """What is wrong with its paths to a multipath quorum disk."""


@tagged("SetWitness")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetWitness:
    """Set a witness that has been prepared. An empty path removes the witness."""

    path: str
    token: str
    credential: str = field(default="", repr=False)
    """The secret, if the path is a URL."""


@tagged("SetWitnessCredential")
@dataclass(frozen=True, slots=True, kw_only=True)
class SetWitnessCredential:
    """Replace the credential of the witness that has this token."""

    token: str
    credential: str = field(repr=False)


@tagged("OpenWitness")
@dataclass(frozen=True, slots=True, kw_only=True)
class OpenWitness:
    """Allow the witness to drop the vote of one of the current voters, once."""

    voters_version: int


@tagged("CloseWitness")
@dataclass(frozen=True, slots=True, kw_only=True)
class CloseWitness:
    """Withdraw the witness's permission and void its decision. The voters are unchanged."""

    voters_version: int


@tagged("DropVote")
@dataclass(frozen=True, slots=True, kw_only=True)
class DropVote:
    """Record that the witness has dropped this node's vote for this ``voters_version``."""

    node: NodeId
    voters_version: int
