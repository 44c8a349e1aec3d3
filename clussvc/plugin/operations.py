"""What the plans and steps of a package's operations need. They reach the cluster only through requests."""

from clussvc import api
from clussvc.api.requests import Change
from clussvc.api.support.arguments import assigned
from clussvc.operations import waits
from clussvc.operations.cluster import Aborted, Cluster, Failed, Outcome, WaitState
from clussvc.operations.jobs import JobFailed, run_job
from clussvc.operations.kind import Kind, Plan, Planner, Step
from clussvc.operations.run import Run

__all__ = [
    "Aborted",
    "Change",
    "Cluster",
    "Failed",
    "JobFailed",
    "Kind",
    "Outcome",
    "Plan",
    "Planner",
    "Run",
    "Step",
    "WaitState",
    "api",
    "assigned",
    "run_job",
    "waits",
]
