"""Updates for operations (:mod:`clussvc.model.operations`)."""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.model.operations import Operation, Progress
from clussvc.model.tags import tagged


@tagged("StartOperation")
@dataclass(frozen=True, slots=True, kw_only=True)
class StartOperation:
    """Give a planned operation its number and its locks."""

    operation: Operation


@tagged("SaveOperation")
@dataclass(frozen=True, slots=True, kw_only=True)
class SaveOperation:
    """Save the progress, if the record still has this version. In an atomic batch, that fences the other updates."""

    number: int
    version: int
    progress: Progress


@tagged("CancelOperation")
@dataclass(frozen=True, slots=True, kw_only=True)
class CancelOperation:
    """Make a running operation roll back or stop waiting for a node, or dismiss what a finished one has left behind."""

    number: int
    who: str
