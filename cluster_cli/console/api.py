"""Request handlers of the web console."""

from __future__ import annotations

import base64
import contextlib
import shlex
import time
from collections.abc import Mapping
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import connect
from clussvc.plugin.commands.session import Session, UsageError
from cluster_cli.commands.administration import configuration
from cluster_cli.commands.diagnosis import validate
from cluster_cli.console import (
    commands,
    database_servers,
    details,
    event_list,
    log_search,
    next_steps,
    nlb_control,
    roles,
)
from cluster_cli.console.following import Following
from cluster_cli.console.forms import fields
from cluster_cli.console.session import PageSession, unknown_request
from cluster_cli.output import drawings

GROUPS_SHOWN: Final = 100
"""How many groups a page lists. The others are found by searching."""
_following: Final = Following()


def call_service(socket_path: str, method: str, *args: Any, **kwargs: Any) -> Any:
    """Call a method of the object Upkeep as the console process itself. Raises the same errors as commands."""
    with connect(socket_path=socket_path, plain=True) as client:
        return client.call_once("Upkeep", method, *args, **kwargs)


def sign_out(socket_path: str, session_id: str, address: str) -> None:
    """End a session. Raises the same errors as commands."""
    with contextlib.closing(PageSession(socket_path, session_id, address)) as session:
        session.call(api.upkeep.sign_out())


def answer(socket_path: str, session_id: str, address: str, request: Mapping[str, Any]) -> Any:
    """Answer a page's request on behalf of a session. Raises the same errors as commands."""
    session = PageSession(socket_path, session_id, address)
    try:
        match request:
            case {"watch": [int(index), bool(holds_quorum), str(matching)]}:
                return next_steps.with_offers(_watch(session, index, holds_quorum, matching))
            case {"ask": [str(object_), str(method), *arguments]}:
                return next_steps.with_offers(session.ask(object_, method, *arguments))
            case {"logs": dict(wanted)}:
                return log_search.search(session, wanted)
            case {"events": dict(wanted)}:
                return event_list.list_events(session, wanted)
            case {"events_csv": dict(wanted)}:
                return event_list.export_events(session, wanted)
            case {"output": dict(wanted)}:
                return log_search.search_output(session, wanted)
            case {"commands": [{"nlb": str(command), "values": {"farm": str(farm), "host": str(host)}}]}:
                return nlb_control.run(session, command, farm, host, request)
            case {"commands": list()} if request.get("whatif") or request.get("echo"):
                return commands.run(session, request)
            case {"commands": list()}:
                return _following.run(session.identity, lambda own: commands.run(own, request))
            case {"result": str(key)}:
                return _following.result(session_id, key)
            case {"run": [str(resource), str(line), str(command_id), str(node)]}:
                return session.call(api.deployment.start_command(resource, _words(line), command_id, node or None))
            case {"yaml": {"name": str(name), "content": str(content)}}:
                return _yaml_text(name, content)
            case {"yaml": {"group": str(name)}}:
                return configuration.group_as_yaml(session, name)
            case {"fields": [str(kind), *name]}:
                return fields.describe(session, kind, *name)
            case {"details": [str(kind), str(name), list(types)]}:
                return details.describe(session, kind, name, [*map(str, types)])
            case {"group": str(name)}:
                return next_steps.with_offers(_group(session, name))
            case {"database_servers": True}:
                return database_servers.server_groups(session)
            case {"drawing": "disks"}:
                return drawings.disks(session.call(api.insight.dependencies()))
            case {"report": str(group)}:
                return _report(session, group)
        raise unknown_request()
    finally:
        session.close()


def _report(session: Session, group: str) -> str:
    """Return the Validation page as an HTML file, for one group or for the whole cluster."""
    if group:
        return validate.report_page(session, "Report", session.call(api.insight.validate([group])), [group])
    findings = [*session.call(api.insight.diagnose()), *session.call(api.insight.validate())]
    return validate.report_page(session, "Report", findings)


def _yaml_text(name: str, content: str) -> str:
    """Return the text of a chosen file for the page's editor, decoded from base64 and then as a command would."""
    from cluster_cli.inputs.documents import decode_yaml

    try:
        data = base64.b64decode(content)
    except ValueError:
        raise unknown_request() from None
    return decode_yaml(data, name)


def _words(line: str) -> list[str]:
    try:
        return shlex.split(line)
    except ValueError:
        raise UsageError("The command has an open quotation, or ends with a backslash.") from None


def _watch(session: Session, index: int, holds_quorum: bool, matching: str) -> dict[str, Any]:
    """Wait for a change, or for a few seconds, and return the cluster's status and health."""
    cluster, start_s = session.call(api.cluster.next_status(index, holds_quorum)), time.monotonic()
    health = session.call(api.insight.health(GROUPS_SHOWN, matching))
    cost_ms = round(1000 * (time.monotonic() - start_s))
    return {"cluster": cluster, "health": health, "cost_ms": cost_ms, "roles": roles.declared_roles()}


def _group(session: Session, name: str) -> dict[str, Any]:
    """Return a group's health, with a drawing of its dependencies, and the port of its database server."""
    group = session.call(api.group.health(name))
    rows = [
        {**each, "state": each["observed"], "needs": [*each["depends_on"], *each.get("implied_dependencies", ())]}
        for each in group["resources"]
    ]
    port = database_servers.server_port(session, group)
    return {**group, "drawing": drawings.dependencies(rows), "database_port": port}
