"""Jobs that report on the replica of a node."""

from __future__ import annotations

from clussvc.resources.types.postgresql.jobs.job import Job, job
from clussvc.resources.types.postgresql.server.origin import discard_code


@job(exclusive=False)
def inspect(context: Job) -> dict[str, object]:
    """Return the data directory, and the code that discards it."""
    return {"data": str(context.layout.data), "code": discard_code(context.layout)}
