"""Keeps the commands, operations and jobs of a package to the resources of its own types."""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterator
from contextvars import ContextVar
from typing import Final

from clussvc.admin.packages.discovery import Packages
from clussvc.admin.packages.manifest import Manifest
from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.jobs import only_reads
from clussvc.api.requests import Query, R
from clussvc.model.win32 import Win32

_CALLER: Final = ContextVar("calling_package", default="")


@contextlib.contextmanager
def jobs_of(word: str) -> Iterator[None]:
    """Make the jobs that this thread starts those of that package. With "", the resource's type selects it."""
    token = _CALLER.set(word)
    try:
        yield
    finally:
        _CALLER.reset(token)


def with_own_job(query: Query[R]) -> Query[R]:
    """Return the query, with the word of the calling package before the name of a job that it starts."""
    if query[:2] != ("Resource", "start_job") or not _CALLER.get() or len(query.args) < 4:
        return query
    resource, node, job_id, job, *rest = query.args
    return query if ":" in job else query._replace(args=(resource, node, job_id, f"{_CALLER.get()}:{job}", *rest))


def job_only_reads(packages: Packages, name: str) -> bool:
    """Return whether the job ``WORD:JOB``, or ``JOB`` of the calling package, changes nothing."""
    word = name.rpartition(":")[0] or _CALLER.get()
    manifest = packages.manifest_of(word) if word else None
    return only_reads(name, manifest.read_only_jobs if manifest else None)


def require_own(manifest: Manifest, kind: str, name: str, types: Collection[str]) -> None:
    """Raise Failed if the group or resource, which has these types, has none of the package's.

    A package without types applies to everything, and an empty or unknown group is left to the package.
    """
    if manifest.types and types and not any(map(manifest.has_type, types)):
        wanted = " or ".join(manifest.types)
        message = f"The plug-in {manifest.word!r} does not apply to {kind} {name!r}. Name one with the type {wanted}."
        raise Failed(Win32.INVALID_PARAMETER, message, "plugin-does-not-apply")
