"""Runs the jobs of a database."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable, Mapping
from typing import Any

from clussvc.api.engine.cluster import Cluster, Failed
from clussvc.api.engine.jobs import await_job, job_id_of
from clussvc.api.engine.run import Run
from clussvc.api.requests import Plain, Query
from clussvc.resources.types.postgresql import requests


def run_job(
    cluster: Cluster,
    group: str,
    node: str,
    name: str,
    arguments: Mapping[str, Any],
    *,
    other: str = "",
    show: Callable[[str], None] = lambda _: None,
) -> Any:
    """Return the result of a job. Raises Failed."""

    def requests_for(job_id: str) -> tuple[Query[Plain], Query[Plain]]:
        return requests.start_job(group, node, job_id, name, json.dumps(arguments), other), requests.job(node, job_id)

    return await_job(cluster, node, name, requests_for, show=show)


def abort_job(run: Run, node: str, name: str) -> None:
    """Kill the job of the step that is being undone."""
    with contextlib.suppress(Failed):
        run.call(requests.job(node, job_id_of(run, node, name), stop=True))
