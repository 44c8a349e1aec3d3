"""Runs the ``nlb`` commands that control the hosts of a load-balanced cluster, for the web console."""

from __future__ import annotations

import contextlib
import shlex
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from cluster_cli.commands import preview
from cluster_cli.console import commands
from cluster_cli.nlb import commands as nlb_commands
from cluster_cli.nlb.syntax import parse
from cluster_cli.render import Screen
from cluster_cli.session import CommandFailed, Session, WhatIfStop

COMMANDS: Final = ("start", "stop", "drainstop", "suspend", "resume")


def run(session: Session, request: Mapping[str, Any]) -> dict[str, Any]:
    """Run or preview a command of the form ``COMMAND CLUSTER:HOST``, which may be followed by a reason."""
    ((command, host, *reason),) = request["lines"]
    invocation = parse([str(command), str(host)])
    if invocation.command not in COMMANDS or invocation.options:
        raise CommandFailed(5, "This command is only available in a terminal.", "access-denied")
    session.reason, session.whatif = "".join(reason).removeprefix("/reason:"), bool(request.get("whatif"))
    with contextlib.suppress(WhatIfStop):
        screen = nlb_commands.run(invocation, session)
    if session.collected:
        screen = _preview(session)
    return commands.reply(session, screen, shlex.join(["nlb", command, host]))


def _preview(session: Session) -> Screen:
    """Return only the warnings. A host's state is not a setting, and it interrupts clients without stopping a group."""
    screen = preview.what_if(session)
    impact = screen.data.get("impact")
    return replace(screen, data={**screen.data, "values": [], "impact": impact if impact and impact["risky"] else None})
