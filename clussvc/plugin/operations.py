"""What the plans and steps of a package's operations need. They reach the cluster only through requests."""

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import Aborted, Cluster, Failed, Outcome, WaitState
from clussvc.api.engine.jobs import JobFailed, run_job
from clussvc.api.engine.kind import Kind, Plan, Planner, Step
from clussvc.api.engine.run import Run
from clussvc.api.requests import Change
from clussvc.api.support.arguments import assigned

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
