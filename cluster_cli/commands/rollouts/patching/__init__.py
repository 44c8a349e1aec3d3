"""``cluster patch``: update and reboot the nodes, one at a time."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from datetime import timedelta
from functools import partial
from typing import TYPE_CHECKING, Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.admin.operations import client
from clussvc.api.requests import Start
from clussvc.api.support.arguments import assigned
from clussvc.model.patching.schedule import parse_schedule
from clussvc.model.patching.settings import PARSERS
from clussvc.model.properties.constants import REBOOT_POLICIES
from clussvc.model.user_input import units
from clussvc.model.win32 import Win32
from clussvc.plugin.commands import operations, outcomes
from clussvc.plugin.commands.declaration import argument, change, option, query, together
from clussvc.plugin.commands.kinds import NODE, SECONDS, Anything, Choice, Number, Word
from clussvc.plugin.commands.lists import split_list
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import STATUS_PENDING, CommandFailed, Session, UsageError
from cluster_cli.commands.administration import operation
from cluster_cli.commands.rollouts.patching import screens as patching
from cluster_cli.output.terminal import is_terminal

if TYPE_CHECKING:
    from clussvc.api.results.operations import OperationRow

START_POLL_S: Final = 0.5
LONG_WINDOW: Final = timedelta(hours=12)
"""A longer window that passes midnight probably has its times reversed."""


class _Setting(Anything):
    """The text of a setting. An empty one stands for the default."""

    def __init__(self, name: str, parse: Callable[[str], object]) -> None:
        super().__init__(name)
        self._parse = parse

    def convert(self, text: str) -> str:
        if text:
            self._parse(text)
        return text


_COMMAND: Final = _Setting("command", PARSERS["shell-command"])
_LIMIT: Final = _Setting("duration", PARSERS["timeout"])
_NODES: Final = option("--nodes", NODE, "Patch only these nodes, separated by commas.", many=True)
_SETTINGS: Final = together(
    option("--command", _COMMAND, "Update each node with this shell command, instead of apt, dnf or zypper."),
    option("--before", _COMMAND, "Run this shell command on each drained node before its update."),
    option("--after", _COMMAND, "Run this shell command on each node before it is resumed."),
    option("--reboot", Choice(*REBOOT_POLICIES), "When to reboot a node; if-needed by default."),
    option("--update-timeout", _LIMIT, "The limit for the download, the update and each hook; 1h by default."),
    option("--lock-timeout", _LIMIT, "How long to wait for a locked package manager; 5min by default."),
    option("--reboot-timeout", _LIMIT, "How long to wait for a node to return; 30min by default."),
    option("--health-timeout", _LIMIT, "The limit for a drain, and for replicas to catch up; 30min by default."),
)


def _given(options: Mapping[str, str | None]) -> dict[str, str]:
    """Return the options that were given, under the names of their properties."""
    return {f"Patch{name.title().replace('_', '')}": text for name, text in options.items() if text is not None}


@change("patch run", needs=api.patch.run)
@_NODES
@_SETTINGS
def run(session: Session, nodes: Sequence[str], **options: str | None) -> Screen:
    """Update the nodes one at a time, and reboot them if needed.

    'cluster patch' does the same. An administrator's options override the stored settings for this run.
    --force accepts the outages that --dry-run shows.
    """
    settings = _given(options)
    names = _node_names(nodes)
    return _start(session, api.patch.run_with(settings, names) if settings else api.patch.run(names))


@change("patch continue", needs=api.patch.run)
@argument("number", Number("operation", 1), required=False)
@_NODES
@_SETTINGS
def continue_(session: Session, number: int | None, nodes: Sequence[str], **options: str | None) -> Screen:
    """Patch the nodes that a cancelled or failed run has left unfinished.

    By default this continues the latest such run. It keeps that run's options, except those that are given here.
    """
    left = session.call(api.patch.continuation(number))
    settings = _given(options)
    names = _node_names(nodes)
    if settings or left["settings"] != {}:
        return _start(session, api.patch.run_with(settings, names, continues=left["operation"]))
    return _start(session, api.patch.run(names, continues=left["operation"]))


@change("patch cancel", local=True, needs=api.operation.cancel)
def cancel(session: Session) -> Screen:
    """Stop the running patch run, and wait for its end.

    The run waits for an update or a reboot that has begun, and returns its node to service. A second cancellation ends
    that wait, and leaves the node paused.
    """
    latest = session.call(api.patch.status())["last_run"]
    if latest is None or latest["ended_ms"]:
        raise CommandFailed(Win32.INVALID_STATE, "No patch run is running.", "operation-ended")
    cancelled = operation.cancel_and_follow(session, latest["operation"], show=partial(_show_step, session))
    run_report = session.call(api.patch.report(latest["operation"]))
    return replace(cancelled, text=patching.report(session, run_report, with_error=True), data=run_report)


def _show_step(session: Session, line: str) -> None:
    """Show a step of a run. Without a terminal there is no progress line, so each step gets a line of its own."""
    if line.endswith("...") and session.linux and not is_terminal(sys.stderr):
        line = line.removesuffix("..")
    session.progress(line)


def _node_names(given: Sequence[str]) -> list[str] | None:
    return [name for text in given for name in split_list(text)] or None


def _start(session: Session, start: Start) -> Screen:
    try:
        planned = operations.plan_of(session, start)
    except CommandRefused as refused:
        if refused.report.code == "node-is-down":
            session.advise(f"Choose the nodes with {session.option('nodes')}.")
        raise
    if session.whatif:
        return patching.preview(session, planned)
    for warning in (*planned["risks"], *planned["warnings"]):
        session.print_warning(f"Warning: {warning}")
    return _follow(session, start)


def _follow(session: Session, start: Start) -> Screen:
    announced: list[int] = []

    def announce(row: OperationRow) -> bool:
        if not announced and not row["ended"]:
            announced.append(row["number"])
            session.progress("If this session is lost, the run continues. Follow it from any node: cluster patch wait")
        return False

    row = operations.follow(session, start, session.limit_s(), until=announce, show=partial(_show_step, session))
    return _outcome(session, row)


@query("patch wait")
@option("--timeout", SECONDS, "Wait at most this long.", "timeout_s")
def wait(session: Session, timeout_s: int | None) -> Screen:
    """Follow the latest run to its end, and show its report. The command fails unless the run has succeeded."""
    session.require_terminal()
    limit_s = timeout_s or session.limit_s()
    began_s = time.monotonic()
    shown = ""
    pending = _pending_start(session)
    while pending:
        if limit_s is not None and time.monotonic() - began_s >= limit_s:
            raise CommandFailed(STATUS_PENDING, pending, "pending")
        if pending != shown:
            session.progress(f"{pending} Waiting for it...")
        shown = pending
        time.sleep(START_POLL_S)
        pending = _pending_start(session)
    left_s = None if limit_s is None else max(0.0, began_s + limit_s - time.monotonic())
    row = session.call(api.operation.show(session.call(api.patch.report())["operation"]))
    return _outcome(session, client.follow(session.client, row, limit_s=left_s, show=partial(_show_step, session)))


def _pending_start(session: Session) -> str:
    """Describe the scheduled run that is due, unless a run is under way."""
    status = session.call(api.patch.status())
    window = status["due_window"]
    latest = status["last_run"]
    if window is None or (latest is not None and not latest["ended_ms"]):
        return ""
    because = f": {status['obstacle']}" if status["obstacle"] else ""
    return f"The run of the window of {window['start']} has not started{because}."


def _outcome(session: Session, row: OperationRow) -> Screen:
    run_report = session.call(api.patch.report(row["number"]))
    text = patching.report(session, run_report)
    if not row["ended"]:
        return Screen(text=text, data=run_report, status=STATUS_PENDING, failure=operations.how_to_continue(row))
    if row["error"] is None:
        return Screen(text=text, data=run_report)
    failure = f"{run_report['error']} {run_report['remedy']}".strip()
    return Screen(text=text, data=run_report, status=row["error"]["status"], failure=failure)


@query("patch report")
@argument("number", Number("operation", 1), required=False)
def report(session: Session, number: int | None) -> Screen:
    """Show the report of the latest run, or of the one with that operation number."""
    run_report = session.call(api.patch.report(number))
    return Screen(text=patching.report(session, run_report, with_error=True), data=run_report)


@query("patch show")
def show(session: Session) -> Screen:
    """Show the stored settings, the next window and the outcome of the latest run."""
    status = session.call(api.patch.status())
    latest = status["last_run"]
    overrides: object = {}
    if latest is not None and not latest["ended_ms"]:
        overrides = session.call(api.operation.show(latest["operation"]))["arguments"].get("settings", {})
    text = patching.status(session, status, overrides if isinstance(overrides, dict) else None)
    return Screen(text=text, data=status)


@change("patch set")
@_SETTINGS
def set_(session: Session, **options: str | None) -> Screen:
    """Store settings for later runs. An empty value restores the default."""
    settings = _given(options)
    if not settings:
        raise UsageError(f"Give at least one setting, such as {session.option('reboot')}.")
    _store(session, settings)
    changes = (f"{name} is stored." if text else f"{name} has its default again." for name, text in settings.items())
    return outcomes.done(" ".join(changes))


@change("patch schedule")
@argument("window", Word("window"), required=False, many=True)
@option("--time-zone", _Setting("zone", PARSERS["time-zone"]), "Such as Europe/Berlin; UTC until one is given.")
def schedule(session: Session, window: Sequence[str], time_zone: str | None) -> Screen:
    """Patch the nodes in a window, once or regularly.

    WINDOW is such as 'Sun 02:00-05:00', 'second Tue 22:00-04:00', 'daily 03:00-04:00' or '2027-01-16 02:00-05:00'.
    'off' removes the schedule. No node is drained after the end.
    """
    if not window and time_zone is None:
        return show(session)
    if [word.casefold() for word in window] == ["off"]:
        _store(session, {"PatchSchedule": ""} | ({} if time_zone is None else {"PatchTimeZone": time_zone}))
        return outcomes.done("Patching is no longer scheduled.")
    stored = session.call(api.patch.status())["settings"]
    text = " ".join(window) or stored["PatchSchedule"]
    zone = stored["PatchTimeZone"] if time_zone is None else time_zone or "UTC"
    if not text:
        _store(session, {"PatchTimeZone": time_zone or ""})
        return outcomes.done(f"Patch windows are in the time zone {zone}. No window is scheduled yet.")
    try:
        parsed = parse_schedule(text, zone)
    except ValueError as error:
        raise UsageError(f"WINDOW: {error}.") from None
    first = parsed.next_window(time.time_ns() // 1_000_000)
    if first is None:
        raise UsageError(f"The start of {text!r} has passed in the time zone {zone}. Give a later one.")
    if parsed.length > LONG_WINDOW and timedelta(hours=parsed.start.hour) + parsed.length > timedelta(days=1):
        length = units.exact(int(parsed.length.total_seconds()), "s")
        session.note(f"The window ends on the next day, so it lasts {length}. Check the order of its times.")
    _note_obstacles(session)
    _store(session, {"PatchSchedule": text, "PatchTimeZone": zone})
    return outcomes.done(f"The next patch window is from {' to '.join(map(parsed.local_text, first))}.")


def _note_obstacles(session: Session) -> None:
    """Warn now about what would make the run miss its window."""
    try:
        obstacles = client.preview(session.client, api.patch.run())["risks"]
    except CommandRefused as refused:
        # Another operation will have ended by then, and the remedy for a node that is down is that of a manual run.
        down = [row["name"] for row in session.call(api.node.status()) if row["state"] == "Down"]
        lasting = [] if refused.report.code == "operation-conflict" else [refused.report.message]
        obstacles = [f"{node} is down." for node in down] or lasting
    for obstacle in obstacles:
        session.note(f"The run cannot start if this is still so when the window opens: {obstacle}")


def _store(session: Session, settings: Mapping[str, str]) -> None:
    values = [assigned(name, text) for name, text in settings.items() if text]
    session.change(api.cluster.set_private(values, [name for name, text in settings.items() if not text]))
