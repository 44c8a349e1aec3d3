"""Helpers shared by the commands: common parameters, listings, and waiting for outcomes."""

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import Outcome
from clussvc.api.support.arguments import LAST_LINES_MAX
from clussvc.api.support.owners import Owner
from clussvc.model.aliases import display_name
from clussvc.model.errors import ERROR_CODE_VARIABLE, ClusterError
from clussvc.model.user_input.phrases import abbreviated
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.declaration import IGNORED, argument, flag, option, query, together
from clussvc.plugin.commands.kinds import NODE, TEXT, TIME, Number, Word
from clussvc.plugin.commands.outcomes import done, with_outcome
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import (
    CommandFailed,
    Session,
    UsageError,
    WaitState,
)
from cluster_cli import commands
from cluster_cli.output import tables

MEMBERSHIP_S = 30.0
SETTLE_S: Final = 12.0
"""Enough for two runs that are too short to prove a program."""

LIST_PARAMETERS: Final = together(
    argument("pattern", TEXT, required=False), flag("--all", "List all, which is the default.", IGNORED)
)
EXPLAIN_OPTIONS: Final = together(
    flag("--last", "Explain its last outage."),
    option("--at", TIME, "Explain its state at that time.", "at_ms"),
    flag("--changes", "Show who changed its properties."),
    flag("--refusals", "Show the changes that were refused within 24 hours, and why."),
)
LINE_COUNT: Final = Number("count", 0, LAST_LINES_MAX)
SEARCH: Final = option("--search", Word("words"), "Only lines that contain all these words, in any case.", "text")
LOG_PARAMETERS: Final = together(
    flag("--follow", "Show the last 20 lines, then keep printing new ones until interrupted.", "-f"),
    option("--since", TIME, "From this time on: '2026-12-31 23:59' (UTC), or an age such as 10m.", "since_ms"),
    option("--until", TIME, "Up to this time.", "until_ms"),
    SEARCH,
    option("--lines", LINE_COUNT, "Only the last so many lines.", "-n", "--tail"),
    option("--node", NODE, "Only the lines from this node."),
)


def declare_explain(kind: Word, help_: str) -> None:
    """Declare ``explain`` for groups, resources, nodes or networks."""
    why_not = [option("--node", NODE, "Explain why it is not on that node.")] * (kind.name in ("group", "resource"))

    @query(f"{kind.name} explain")
    @argument(kind.name, kind)
    @EXPLAIN_OPTIONS
    @together(*why_not)
    def explain(session: Session, **values: Any) -> Screen:
        return commands.insight.explain_object(session, kind.name, values.pop(kind.name), **values)

    explain.__doc__ = help_


def service_program(args: Sequence[str], *, quiet: bool = False, own_code: bool = False) -> list[str]:
    """Run ``clussvc`` for something that only this machine can do, and return its output lines.

    It writes to this terminal unless ``quiet`` is set. CLUSSVC_CONFIG overrides the path of the configuration file.
    With ``own_code``, a quiet failure has the code of the program's error.
    """
    config = None if args[0] == "trial" else os.environ.get("CLUSSVC_CONFIG")  # A trial needs no node.
    import subprocess

    finished = subprocess.run(
        [sys.executable, "-P", "-m", "clussvc.service.main", *args, *(("--config", config) if config else ())],
        check=False,
        text=True,
        capture_output=quiet,
        env={**os.environ, ERROR_CODE_VARIABLE: "1"} if own_code else None,
    )
    if finished.returncode:
        stderr = (finished.stderr or "").strip().removeprefix("clussvc: ")
        message, _, code = stderr.rpartition(f"\n{ERROR_CODE_VARIABLE}=")
        if message:
            raise CommandFailed(
                Win32.INVALID_PARAMETER if code.startswith("bad-") else Win32.INVALID_FUNCTION, message, code
            )
        raise CommandFailed(
            finished.returncode if finished.returncode > 0 else Win32.INVALID_FUNCTION,
            stderr or f"'clussvc {args[0]}' failed with exit code {finished.returncode}; see its message above.",
            f"{args[0]}-failed",
        )
    return (finished.stdout or "").splitlines()


def converted(name: str, kind: Word, text: str) -> Any:
    """Convert the value of an argument or option. Raises UsageError."""
    try:
        return kind.convert(text)
    except ValueError as error:
        raise UsageError(f"{name}: {error}.") from error


def matching(session: Session, kind: str, rows: Sequence[Mapping[str, Any]], pattern: str | None) -> Screen:
    """List the objects whose names match a shell pattern, ignoring case."""
    if pattern:
        rows = [row for row in rows if _matches(kind, row["name"], pattern.casefold())]
        if not rows:
            session.note(f"No name matches {pattern!r}. A pattern must match the whole name; * stands for any text.")
    return tables.screen(session, kind, rows)


def _matches(kind: str, name: str, pattern: str) -> bool:
    import fnmatch

    names = (name, display_name(name)) if kind == "resourcetype" else (name,)
    return any(fnmatch.fnmatchcase(one, pattern) or one == pattern for one in map(str.casefold, names))


def table(session: Session, kind: str, name: str | None) -> Screen:
    """Show the row of one object, or those of all objects of the kind."""
    return tables.screen(session, kind, session.call(Owner.of(kind, name).status()))


def instance(session: Session, kind: str, name: str, node: str | None) -> str:
    """Return the name of the instance of a group or resource on the node; without a node, the name itself."""
    request = api.group.instance if kind == "group" else api.resource.instance
    return session.call(request(name, node)) if node else name


def wait_and_show(session: Session, operation: str, name: str, limit_s: float | None) -> Screen:
    """Wait for an operation (see ``Cluster.progress``) such as ``group move``, then show its object.

    The status is 0, 997 (still in progress) or 5038 (failed).
    """
    outcome = wait_for_outcome(session, operation, name, limit_s)
    return with_outcome(*outcome, table(session, operation.split()[0], name))


def wait_for_outcome(
    session: Session, operation: str, about: str | Sequence[str], limit_s: float | None
) -> tuple[WaitState, str]:
    """Wait for an operation, and return its state with an explanation in case it is not done."""
    alone = isinstance(about, str)
    if isinstance(about, str):
        session.watch(operation, about)
    if operation.partition(" ")[0] == "group":
        session.awaited_groups += [about] if isinstance(about, str) else about
    answer = session.client.wait_for(operation, *([about] if alone else about), limit_s=limit_s)
    session.stops = answer.get("stops", session.stops)
    several = about and not alone and WaitState(answer["progress"]) is not WaitState.FAILED  # A failure has a cause.
    if several:
        return WaitState(answer["progress"]), describe_pending(operation.split()[1], answer["open"], answer["of"])
    return waits.outcome_of(answer)


def describe_pending(wanted: str, open_: Sequence[str], count: int) -> str:
    """Describe which of several groups have not reached the requested state."""
    is_, has = ("is", "has") if len(open_) == 1 else ("are", "have")
    state = f"{has} not moved" if wanted == "move" else f"{is_} not {wanted}"
    return f"{len(open_)} of {count} groups {state} yet: {abbreviated(open_, 5)}."


def wait_for_membership(session: Session) -> None:
    """If the command waits, first wait until the service has started and its node is a member."""
    if session.waits:
        session.busy("Waiting for this node to be a member...")
        session.wait(lambda: _is_member(session), session.bounded_limit_s(MEMBERSHIP_S))


def _is_member(session: Session) -> WaitState:
    with contextlib.suppress(ClusterError, CommandRefused):
        if session.call(api.node.local(), fresh=True)["state"] in ("Up", "Paused"):
            return WaitState.DONE
    return WaitState.PENDING


def after_start(session: Session, groups: Sequence[str], screen: Screen) -> Screen:
    """When waiting, fail a start whose program turns out to crash. One without checks is online once it is spawned."""
    crash = "" if screen.status else first_crash(session, groups)
    return with_outcome(WaitState.FAILED, crash, replace(screen, text="")) if crash else screen


def first_crash(session: Session, groups: Sequence[str]) -> str:
    """Watch the programs that have just started in these groups. Return the failure of one that keeps exiting."""
    if not groups or not session.watches_programs:
        return ""
    progress, reason = wait_for_outcome(session, "group settle", groups if groups[1:] else groups[0], SETTLE_S)
    return reason if progress is WaitState.FAILED else ""


def poll_for_outcome(
    session: Session, poll: Callable[[], tuple[WaitState, str]], limit_s: float | None
) -> tuple[WaitState, str]:
    """Like :func:`wait_for_outcome`, for a condition that has to be polled."""
    return session.cluster.wait(lambda: Outcome(*poll()), limit_s)


def deleted(session: Session, what: str) -> Screen:
    """Confirm a deletion, which cluster.exe does not."""
    return done(layout.text(f"Deleted {what}.") if session.linux else "", {"done": ""})
