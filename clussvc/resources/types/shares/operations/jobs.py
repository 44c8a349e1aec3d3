"""Runs a job of a File Server on a node, and waits for its result."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, Final

from clussvc.api.engine.cluster import Cluster, Failed
from clussvc.model.facts.resources.jobs import JobFailed, error_of
from clussvc.model.win32 import Win32
from clussvc.resources.types.shares import requests

Server = Mapping[str, Any]
"""A File Server as ``FileServer.describe`` returns it."""
POLL_INTERVAL_S: Final = 0.2
_STATUS_BY_CODE: Final = {
    "bad-argument": 87,
    "bad-property": 87,
    "wrong-password": 1326,
    "domain-not-found": 1355,
    "controller-down": 1311,
    "clock-skew": 1398,
    "name-taken": 2224,
    "account-rejected": 1789,
    "user-not-found": 1332,
}
"""The Win32 statuses that Windows reports for these errors."""


def failure(server: Server, code: str, text: str) -> Failed:
    """Return the failure for an error of a job."""
    return Failed(_STATUS_BY_CODE.get(code, Win32.INVALID_STATE), JobFailed(resource=server["name"], error=text), code)


def find_server(cluster: Cluster, name: str) -> Server:
    """Return the File Server with that name, or the only one in that group. Raises Failed."""
    servers = cluster.call(requests.describe(name)) if name else []
    if not servers:
        raise Failed(Win32.INVALID_PARAMETER, "Name a File Server or its group.", "bad-argument")
    if servers[1:]:
        names = ", ".join(server["name"] for server in servers)
        raise Failed(
            Win32.INVALID_PARAMETER, f"Group '{name}' has several File Servers. Name one of: {names}.", "bad-argument"
        )
    return servers[0]


def owner_of(server: Server) -> str:
    """Return the node that has the server's disk. Raises Failed."""
    if not server["owner"]:
        remedy = f'start its disk first: cluster resource start "{server["disk"] or server["name"]}"'
        raise failure(server, "not-online", f"its group has no owner; {remedy}")
    return str(server["owner"])


def run_job(
    cluster: Cluster,
    server: Server,
    name: str,
    job_id: str = "",
    *,
    node: str = "",
    values: Mapping[str, Any] | None = None,
    **arguments: object,
) -> Mapping[str, Any]:
    """Return the result of a job on a node, by default the owner. It runs once for each ``job_id``. Raises Failed."""
    node, job_id = node or owner_of(server), job_id or cluster.new_id()
    texts = json.dumps(arguments), json.dumps(values or {})
    state = cluster.call(requests.start_job(server["name"], node, job_id, name, *texts))
    while "progress" in state:
        cluster.sleep(POLL_INTERVAL_S)
        state = cluster.call(requests.job(node, job_id))
    if "error" in state:
        raise failure(server, state["code"], error_of(state))
    result: Mapping[str, Any] = state["result"]
    return result
