"""Runs a job of a File Server on a node, and waits for its result."""

from __future__ import annotations

import json
import os
import time
from collections.abc import Mapping
from typing import Any, Final

from clussvc import api
from cluster_cli.session import CommandFailed, Session

Server = Mapping[str, Any]
"""A File Server as ``FileServer.describe`` returns it."""
POLL_INTERVAL_S: Final = 0.2
STATUS_INVALID_STATE: Final = 5023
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


def failure(server: Server, code: str, text: str) -> CommandFailed:
    """Return the failure for an error of a job."""
    return CommandFailed(_STATUS_BY_CODE.get(code, STATUS_INVALID_STATE), f"{server['name']}: {text}.", code)


def run_job(
    session: Session,
    server: Server,
    name: str,
    *,
    node: str = "",
    values: Mapping[str, Any] | None = None,
    **arguments: object,
) -> Mapping[str, Any]:
    """Return the result of a job on a node, by default the owner. Raises CommandFailed."""
    if not (node := node or server["owner"]):
        remedy = f'start its disk first: cluster resource start "{server["disk"] or server["name"]}"'
        raise failure(server, "not-online", f"its group has no owner; {remedy}")
    job_id, texts = os.urandom(12).hex(), (json.dumps(arguments), json.dumps(values or {}))
    state = session.call(api.file_server.start_job(server["name"], node, job_id, name, *texts))
    while "progress" in state:
        time.sleep(POLL_INTERVAL_S)
        state = session.call(api.file_server.job(node, job_id))
    if "error" in state:
        raise failure(server, state["code"], state["error"])
    result: Mapping[str, Any] = state["result"]
    return result
