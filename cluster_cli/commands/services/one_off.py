"""``cluster resource run``: starts a command on a node, and follows its output."""

from __future__ import annotations

import contextlib
import math
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from clussvc import api
from clussvc.api.engine.typed_state import from_json
from clussvc.model.programs.hooks import CommandState
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import FAILURES, Session, UsageError
from cluster_cli import streams

POLL_S: Final = 0.1
UNREACHABLE_S: Final = 30.0


def run(session: Session, resource: str, command: Sequence[str], node: str | None) -> Screen:
    """Run the command, and return its exit status with the output that the session has not shown yet."""
    if session.timeout_s == 0:
        raise UsageError("A command runs only while it is waited for. Use a Scheduled Task for work in the background.")
    if streams.has_input():
        session.print_warning("Note: Standard input is ignored. Give the command an argument, or a file on its node.")
    if session.whatif:
        name = session.call(api.resource.status(resource))[0]["name"]
        text = f"The command would run with the settings of '{name}', on {node or 'its owner'}."
        return Screen(text=text, data={"done": text})
    command_id = session.cluster.new_id()
    timeout_s = None if session.timeout_s is None else math.ceil(session.timeout_s)
    start = api.deployment.start_command(resource, [*command], command_id, node, timeout_s)
    state = from_json(CommandState, session.call(start))
    kept = []
    try:
        for part in _follow(session, command_id, state):
            state = part
            if (part.stdout or part.stderr) and not session.relay_output(part.stdout, part.stderr):
                kept.append(part)
    finally:
        if state.phase in ("running", "unreachable"):
            with contextlib.suppress(*FAILURES):  # Its node then stops it for lack of polls.
                session.call(api.deployment.command_state(state.node, command_id, state.offset, True))
    return _screen(state, kept)


def _follow(session: Session, command_id: str, state: CommandState) -> Iterator[CommandState]:
    answered_s = session.cluster.now_s()
    while True:
        yield state
        if state.phase == "running":
            answered_s = session.cluster.now_s()
        elif state.phase != "unreachable" or session.cluster.now_s() - answered_s > UNREACHABLE_S:
            return
        if not (state.stdout or state.stderr):
            session.cluster.sleep(POLL_S)
        poll = api.deployment.command_state(state.node, command_id, state.offset)
        try:
            state = from_json(CommandState, session.call(poll))
        except FAILURES:  # The service may be restarting, which the command survives.
            session.close()
            state = CommandState(phase="unreachable", node=state.node, offset=state.offset)


def _screen(state: CommandState, output: Sequence[CommandState]) -> Screen:
    data = {
        "node": state.node,
        "exit_status": state.exit_status,
        "stdout": "".join(part.stdout for part in output),
        "stderr": "".join(part.stderr for part in output),
    }
    screen = Screen(text="".join(part.stdout + part.stderr for part in output).removesuffix("\n"), data=data)
    if state.phase == "succeeded":
        return screen
    if state.phase in ("lost", "unreachable"):
        reason = f"it {state.reason}" if state.phase == "lost" else "the node does not answer"
        failure = f"The outcome of the command on {state.node} is unknown: {reason}."
        return replace(screen, status=Win32.TIMEOUT, failure=failure)
    failure = f"The command on {state.node} {state.reason.rstrip('.')}."
    return replace(screen, status=Win32.RESOURCE_FAILED, failure=failure, exit_code=state.exit_status)
