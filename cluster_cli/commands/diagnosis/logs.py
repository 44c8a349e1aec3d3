"""``cluster log``: the service logs of all nodes merged by time, as files, or in a support bundle.

This log collection is the counterpart of ``crm_report``. The command also turns debug logging on and off.
"""

from __future__ import annotations

import contextlib
import itertools
import time
import zipfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from operator import itemgetter
from pathlib import Path
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.api.support.arguments import assigned
from clussvc.api.support.owners import Owner
from clussvc.model.security.secrets import MASK, SECRET_PROPERTIES, looks_secret
from clussvc.model.service_log.lines import LogLine
from clussvc.model.service_log.tracing import COMPONENTS
from clussvc.model.win32 import Win32
from clussvc.plugin.commands import outcomes
from clussvc.plugin.commands.declaration import argument, change, flag, option, query, together
from clussvc.plugin.commands.kinds import FILE, NODE, SECONDS, TIME, Amount, Choice, Time, Word
from clussvc.plugin.commands.lists import split_list
from clussvc.plugin.commands.output import screen
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import CommandFailed, Session, UsageError
from cluster_cli.commands import common
from cluster_cli.inputs.periods import check_period
from cluster_cli.inputs.service_logs import LogFilter, read_log
from cluster_cli.output import render

SHOWN_MINUTES: Final = 10
SIZE_MB_MAX: Final = 1_024
PART_LINES: Final = 500
PART_FINDINGS: Final = 50
LEVELS: Final = {"debug": "DBG", "info": "INFO", "warning": "WARN"}
_LISTS_OF_NAMES: Final = (SECRET_PROPERTIES, "SecretsLeftOut")

Logs = Mapping[str, list[LogLine]]


LEVEL_NUMBERS: Final = {"error": 1, "warning": 2, "info": 3, "debug": 5}
SIZE: Final = Amount("size", "MiB", maximum=SIZE_MB_MAX)


class _Start(Time):
    """A time, or a plain number of seconds ago. 0 means the oldest line."""

    def convert(self, text: str) -> int:
        return start_of(int(text)) if text.strip().isdecimal() else super().convert(text)


_NODE: Final = option("--node", NODE, "Only this node's log.")
_LOCAL_TIME: Final = flag("--local-time", "Use this machine's time zone instead of UTC.")
_SELECTION: Final = together(option("--since", SECONDS, "Only this far back.", "age_s"), _NODE, _LOCAL_TIME)


@query("log show", needs=api.insight.log)
@argument("name", Word("object"), required=False)
@option("--since", _Start("time"), "From this time on: '2026-12-31 23:59' (UTC), or an age such as 2h.", "since_ms")
@option("--until", TIME, "Up to this time.", "until_ms")
@common.SEARCH
@option("--level", Choice(*LEVEL_NUMBERS), "Only lines of at least this level.")
@_NODE
@_LOCAL_TIME
def show(
    session: Session,
    name: str | None,
    since_ms: int | None,
    until_ms: int | None,
    text: str | None,
    level: str | None,
    node: str | None,
    local_time: bool,
) -> Screen:
    """Show the last ten minutes of all service logs, merged by time.

    With the NAME of a group or resource, only the lines about it are shown. With --search, everything that the nodes
    keep is searched, unless you give --since.
    """
    check_period(session, since_ms or 0, until_ms or 0)
    if since_ms is None:
        since_ms = 0 if text else (until_ms or time.time_ns() // 1_000_000) - 60_000 * SHOWN_MINUTES
    wanted = LogFilter(since_ms=since_ms, until_ms=until_ms or 0, name=name or None, text=text or "", level=level or "")
    try:
        lines = _merged(_logs(session, node, wanted))
    except CommandRefused as refused:
        if not name or "name" not in refused.report.fields.get("unexpected_arguments", ()):
            raise
        from cluster_cli.previous_release import log_lines_about

        lines = log_lines_about(session, name, _merged(_logs(session, node, replace(wanted, name=None))))
    if not lines:
        session.note("The service logs have no such lines in that time.")
    data = [{**e.fields, "at_ms": e.at_ms, "logged_by": e.node, "level": e.level, "event": e.event} for e in lines]
    return Screen(text="".join(_format_line(line, local_time) for line in lines).rstrip(), data=data)


@query("log export")
@argument("directory", FILE)
@_SELECTION
def export(session: Session, directory: str, age_s: int | None, node: str | None, local_time: bool) -> Screen:
    """Write one file for each node, and a merged one."""
    from cluster_cli.inputs import documents

    session.busy("Collecting the logs...")
    logs = _logs(session, node, LogFilter(since_ms=start_of(age_s)))
    files, path = _files(session, logs, local_time), Path(directory)
    with _writing():
        path.mkdir(parents=True, exist_ok=True)
    for name, content in files.items():
        documents.write(str(path / name), content)
    return Screen(text=f"Written to {path.resolve()}: {', '.join(files)}", data={"files": list(files)})


@query("log bundle")
@argument("file", FILE, required=False)
@_SELECTION
def bundle(
    session: Session, file: str | None, age_s: int | None = None, node: str | None = None, local_time: bool = False
) -> Screen:
    """Write a support bundle, without secrets."""
    session.busy("Collecting logs, events and findings...")
    files = _files(session, _logs(session, node, LogFilter(since_ms=start_of(age_s))), local_time)
    with _writing():
        return _archive(session, Path(file or "cluster-support.zip"), files)


@contextlib.contextmanager
def _writing() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise CommandFailed(
            Win32.ACCESS_DENIED, f"{error.filename} cannot be written: {error.strerror}.", "no-file"
        ) from error


def start_of(age_s: int | None) -> int:
    """Return the time that is so long ago, or 0 for no limit."""
    return max(time.time_ns() // 1_000_000 - 1_000 * age_s, 0) if age_s else 0


def _logs(session: Session, node: str | None, wanted: LogFilter) -> Logs:
    nodes = [row["name"] for row in session.call(api.node.status(node))]
    return {logger: _fetch(session, logger, wanted) for logger in nodes}


def _merged(logs: Logs) -> list[LogLine]:
    return sorted((line for log in logs.values() for line in log), key=lambda line: line.at_ms)


def _files(session: Session, logs: Logs, local: bool) -> dict[str, str]:
    written = {node: [(line.at_ms, _format_line(line, local)) for line in log] for node, log in logs.items()}
    parts = {f"{node.replace('/', '_')}_cluster.log": lines for node, lines in written.items()}
    parts["cluster.log"] = sorted(itertools.chain.from_iterable(written.values()), key=itemgetter(0))
    files = {name: "".join(text for _, text in lines) for name, lines in parts.items()}
    return files | {"cluster.obj": _objects(session)}


def _fetch(session: Session, node: str, wanted: LogFilter) -> list[LogLine]:
    log = read_log(session, node, wanted)
    if log.problem:
        session.note(f"The log of {node} is {'incomplete' if log.lines else 'missing'}: {log.problem}.")
    if abs(log.ahead_ms) > 100:
        session.note(f"The times of {node} were corrected by {-log.ahead_ms / 1000:+.1f} s.")
    return log.lines


def _format_line(line: LogLine, local: bool) -> str:
    at = datetime.fromtimestamp(line.at_ms / 1000, UTC).astimezone(None if local else UTC)
    is_event = "cursor=" in line.rest and "cursor" in line.fields
    text = line.fields.get("message") if is_event else line.rest
    head = f"{at.isoformat(' ', 'milliseconds')} {line.node} {LEVELS.get(line.level, 'ERR'):<4} [{line.event}]"
    return screen.printable(f"{head} {text}".replace("\n", "\\n")) + "\n"


def _objects(session: Session) -> str:
    """List the id and the name of every node, group and resource."""
    objects = (
        (kind, each) for kind in ("Node", "Group", "Resource") for each in session.call(Owner(kind.lower()).status())
    )
    return "".join(f"{kind} {each['id']} {each['name']}\n" for kind, each in objects)


def _archive(session: Session, path: Path, files: dict[str, str]) -> Screen:
    from cluster_cli.commands.diagnosis import validate

    found = [*session.call(api.insight.diagnose()), *session.call(api.insight.validate())]
    events = session.call(api.event_stream.newest(1_000))["events"]
    states = {
        kind: session.call(Owner(kind.lower()).status())
        for kind in ("Cluster", "Node", "Group", "Resource", "NetInterface")
    }
    redact = _redaction(session)
    texts = _each_redacted([finding["text"] for finding in found], redact)
    clean = [{**finding, "text": text} for finding, text in zip(found, texts, strict=True)]
    files["report.html"] = validate.report_page(session, "Report", clean)
    for name, content in {
        "configuration.json": render.as_json(_masked(session.call(api.configuration.export()))),
        "states.json": render.as_json({**states, "statistics": session.call(api.cluster.statistics())}),
        "events.txt": "\n".join(map(render.event_line, events)),
    }.items():
        lines = content.splitlines(keepends=True)
        parts = ("".join(lines[at : at + PART_LINES]) for at in range(0, len(lines), PART_LINES))
        files[name] = "".join(map(redact, parts))
    with zipfile.ZipFile(path, "x", zipfile.ZIP_DEFLATED) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    reply = f"{path} was written, without keys or anything that looks like a password. It contains names and addresses."
    return Screen(text=reply, data={"file": str(path), "files": list(files)})


def _each_redacted(texts: Sequence[str], redact: Callable[[str], str]) -> Iterator[str]:
    """Redact each text. They are sent singly only if something is masked in their part, which is rare."""
    for part in itertools.batched(texts, PART_FINDINGS, strict=False):
        # The beginning of a secret is recognised before an ellipsis, as it is at the end of a text.
        together = "".join(f"{text}...\n" for text in part)
        yield from part if redact(together) == together else map(redact, part)


def _redaction(session: Session) -> Callable[[str], str]:
    """Return a function that redacts text for the support bundle a second time, after the service's own redaction.

    Only an administrator may have the service search a text for the stored secrets, because the result would confirm a
    guess. Other roles get redaction by pattern.
    """
    try:
        session.call(api.insight.without_secrets(""))
    except CommandRefused as refused:
        if refused.report.code != "access-denied":
            raise
        from clussvc.model.security.redaction import without_secrets

        return without_secrets
    return lambda text: str(session.call(api.insight.without_secrets(text)))


def _masked(document: Mapping[str, Any]) -> dict[str, Any]:
    return {
        name: _masked(value)
        if isinstance(value, dict)
        else MASK
        if name not in _LISTS_OF_NAMES and looks_secret(name, value)
        else value
        for name, value in document.items()
    }


@change("log set")
@option("--level", Choice(*LEVEL_NUMBERS), "The least severity that is logged.")
@option("--size", SIZE, "The size of each of a node's two log files.")
@option("--trace", Word("component"), "Trace this component of the service, or 'off'. Can be repeated.", many=True)
def set_(session: Session, level: str | None, size: int | None, trace: Sequence[str]) -> Screen:
    """Change the log settings of all nodes."""
    if not (level or size or trace):
        raise UsageError("Give --level, --size or --trace.")
    traced = [name for text in trace for name in split_list(text.casefold()) if name not in ("", "off")]
    if unknown := set(traced) - COMPONENTS.keys():
        raise CommandFailed(
            Win32.INVALID_PARAMETER,
            f"{min(unknown)!r} cannot be traced; use one of: {', '.join(COMPONENTS)}, off.",
            "bad-argument",
        )
    values = {
        "Level": LEVEL_NUMBERS.get(level or "", level),
        "Size": size,
        "Trace": trace and (",".join(traced) or "off"),
    }
    given = [assigned(f"ClusterLog{name}", value) for name, value in values.items() if value]
    session.change(api.cluster.set_private(given, []))
    return outcomes.done("The log settings were changed on all nodes.")
