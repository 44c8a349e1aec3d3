"""Jobs that report on the replica of a node."""

from __future__ import annotations

from clussvc.resources.types.postgresql.jobs.job import Job, job
from clussvc.resources.types.postgresql.server import data_sets
from clussvc.resources.types.postgresql.server.origin import Origin, discard_code, origin_of


@job(exclusive=False)
def inspect(context: Job) -> dict[str, object]:
    """Return the data directory, the code that discards it, and what keeps it from being replaced."""
    layout = context.layout
    return {
        "data": str(layout.data),
        "code": discard_code(layout),
        "obstacle": data_sets.obstacle(layout),
        "is_restored": layout.has_data and origin_of(layout) is Origin.RESTORE,
    }
