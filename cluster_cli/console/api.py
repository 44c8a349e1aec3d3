"""Request handlers of the web console. :mod:`cluster_cli.console.allowed` lists what a page may ask for."""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import connect
from clussvc.api.requests import Query
from cluster_cli import drawings
from cluster_cli.commands import validate
from cluster_cli.console import allowed, commands, fields, log_search, nlb_control, transfers
from cluster_cli.session import CommandFailed, Session

GROUPS_SHOWN: Final = 100
"""How many groups a page lists. The others are found by searching."""


def call_service(socket_path: str, method: str, *args: Any, **kwargs: Any) -> Any:
    """Call a method of the object Upkeep as the console process itself. Raises the same errors as commands."""
    with connect(socket_path=socket_path, plain=True) as client:
        return client.call_once("Upkeep", method, *args, **kwargs)


def answer(socket_path: str, session_id: str, address: str, request: Mapping[str, Any]) -> Any:
    """Answer a page's request on behalf of a session. Raises the same errors as commands."""
    session = commands.PageSession(socket_path=socket_path, json=True, on_risk="proceed")
    try:
        session.client.always = {"behalf": [session_id, address]}
        match request:
            case {"leave": _}:
                return session.call(api.upkeep.sign_out())
            case {"watch": [int(index), bool(holds_quorum), str(matching)]}:
                return _watch(session, index, holds_quorum, matching)
            case {"ask": [str(object_), str(method), *arguments]} if allowed.is_query(object_, method):
                return session.call(Query(object_, method, tuple(arguments), {}))
            case {"download": _}:
                return transfers.download(session, request)
            case {"upload": _}:
                return transfers.upload(session, request)
            case {"logs": dict(wanted)}:
                return log_search.search(session, wanted)
            case {"program": "nlb"}:
                return nlb_control.run(session, request)
            case {"words": [*words]}:
                return commands.run(session, [words], request)
            case {"lines": [*lines]}:
                return commands.run(session, lines, request)
            case {"fields": [str(kind), *name]}:
                return fields.describe(session, kind, *name)
            case {"group": str(name)}:
                return _group(session, name)
            case {"drawing": "disks"}:
                return drawings.disks(session.call(api.insight.dependencies()))
            case {"file": "report"}:
                found = [*session.call(api.insight.diagnose()), *session.call(api.insight.validate())]
                return validate.report_page(session, "Report", found)
        raise CommandFailed(87, "The console does not know this request; reload the page.", "bad-argument")
    finally:
        session.close()


def _watch(session: Session, index: int, holds_quorum: bool, matching: str) -> dict[str, Any]:
    """Wait for a change, or for a few seconds, and return the cluster's status and health."""
    cluster, start_s = session.call(api.cluster.next_status(index, holds_quorum)), time.monotonic()
    health = session.call(api.insight.health(GROUPS_SHOWN, matching))
    return {"cluster": cluster, "health": health, "cost_ms": round(1000 * (time.monotonic() - start_s))}


def _group(session: Session, name: str) -> dict[str, Any]:
    """Return a group's health, with a drawing of its dependencies."""
    group = session.call(api.group.health(name))
    rows = [{**each, "state": each["observed"], "needs": each["depends_on"]} for each in group["resources"]]
    return {**group, "drawing": drawings.dependencies(rows)}
