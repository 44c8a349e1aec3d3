"""Controls a host of a load-balanced cluster, for the web console."""

from __future__ import annotations

import contextlib
import shlex
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from clussvc import api
from clussvc.plugin.commands import outcomes, preview
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import WhatIfStop
from cluster_cli.console import commands
from cluster_cli.console.session import PageSession
from cluster_cli.nlb.commands import control_hosts, describe_control


def run(session: PageSession, command: str, farm: str, host: str, request: Mapping[str, Any]) -> dict[str, Any]:
    """Run or preview a control command, such as ``drainstop``, for all port rules."""
    session.reason, session.whatif = str(request.get("reason", "")), bool(request.get("whatif") or request.get("echo"))
    session.accepted = set(map(str, request.get("accept", ())))
    cluster = outcomes.single(session.call(api.nlb.clusters(farm)))
    with contextlib.suppress(WhatIfStop):
        screen = describe_control(command, [(cluster, control_hosts(session, cluster["name"], command, host))])
    if session.collected:
        screen = _preview(session)
    address = cluster["cluster_ip"]
    scope = f"[{address}]:{host}" if ":" in address else f"{address}:{host}"
    return commands.reply(session, screen, shlex.join(["nlb", command, scope]))


def _preview(session: PageSession) -> Screen:
    """Return only the warnings. A host's state is not a setting, and it interrupts clients without stopping a group."""
    screen = preview.what_if(session)
    impact = screen.data.get("impact")
    return replace(screen, data={**screen.data, "values": [], "impact": impact if impact and impact["risky"] else None})
