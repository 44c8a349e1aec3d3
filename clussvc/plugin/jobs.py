"""What a package's module ``jobs`` needs: functions that run on a node in a process of their own."""

from clussvc.model.errors import ClusterError
from clussvc.resources.sdk.jobs import Job, job

__all__ = [
    "ClusterError",
    "Job",
    "job",
]
