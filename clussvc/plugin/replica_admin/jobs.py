"""The jobs that work on a replica's data, through the class methods of its type."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any

from clussvc.model.errors import ClusterError
from clussvc.plugin.jobs import Job, job
from clussvc.plugin.replica_admin.restore_tests import scratch
from clussvc.plugin.replication.rebuild_mark import rebuild_mark
from clussvc.plugin.replication.replica_type import RebuildableType
from clussvc.plugin.replication.restore_test import RestoreTestable


def _class_of(context: Job) -> type:
    assert context.find_type is not None
    return context.find_type(context.type)


def _type_of(context: Job) -> type[RebuildableType]:
    kind = _class_of(context)
    if not issubclass(kind, RebuildableType):
        raise ClusterError("not-supported", f"the type {context.type} does not say where a replica keeps its data")
    return kind


@job()
def inspect_directory(context: Job) -> str:
    """Return the data directory."""
    return str(_type_of(context).data_directory(context.values))


@job()
def inspect_kept(context: Job) -> list[dict[str, Any]]:
    """Return the kept data."""
    return [asdict(kept) for kept in _type_of(context).kept_data(context.values)]


@job(exclusive=True)
def set_aside(context: Job, label: str) -> None:
    """Keep the data of the stopped replica, and let it rebuild them on the present volume."""
    kind = _type_of(context)
    kind.set_data_aside(context.values, label)
    try:
        mark = rebuild_mark(kind.data_directory(context.values))
    except ClusterError:
        return  # Its data are in several places, whose volumes are not recorded.
    mark.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
    mark.touch()


@job(exclusive=True, limit_s=0)
def discard(context: Job, label: str) -> None:
    """Delete kept data."""
    _type_of(context).delete_kept_data(context.values, label)


def _testable_type_of(context: Job) -> type[RestoreTestable]:
    kind = _class_of(context)
    if not issubclass(kind, RestoreTestable):
        raise ClusterError("not-supported", f"the type {context.type} has no restore tests")
    return kind


@job()
def inspect_archived(context: Job) -> Any:
    """Return how far the local primary has archived."""
    return _testable_type_of(context).archived_position(context)


@job(exclusive=True, limit_s=0, context=scratch.ScratchJob)
def test_restore(context: scratch.ScratchJob, archived: Any) -> dict[str, Any]:
    """Run a restore test."""
    kind = _testable_type_of(context)
    scratch.lower_priority()
    return asdict(scratch.run_test(kind, context, archived))


@job(exclusive=True, context=scratch.ScratchJob)
def remove_scratch(context: scratch.ScratchJob) -> None:
    """Remove what an interrupted restore test has left."""
    scratch.remove_scratch(_testable_type_of(context), context)
