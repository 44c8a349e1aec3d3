"""``cluster log``: the service logs of all nodes merged by time, as files, or in a support bundle.

This log collection is the counterpart of ``crm_report``. The command also turns debug logging on and off.
"""

from __future__ import annotations

import time
import zipfile
from collections.abc import Callable, Iterable, Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.api.arguments import assigned
from clussvc.api.owners import Owner
from clussvc.model.security.redaction import without_secrets
from clussvc.model.security.secrets import MASK, SECRET_PROPERTIES, looks_secret
from clussvc.model.service_log.lines import LogLine, parse_log_lines
from clussvc.model.service_log.tracing import COMPONENTS, LOG_LEVELS
from cluster_cli import documents, render
from cluster_cli.commands import common, validate
from cluster_cli.commands.insight import amount_argument, number_argument
from cluster_cli.grammar.syntax import Invocation, split_list
from cluster_cli.render import Screen
from cluster_cli.session import CommandFailed, Session

SHOWN_MINUTES: Final = 10
SIZE_MB_MAX: Final = 1_024
PARTS_MAX: Final = 10_000
PART_LINES: Final = 500
LEVELS: Final = {"debug": "DBG", "info": "INFO", "warning": "WARN"}
_LISTS_OF_NAMES: Final = (SECRET_PROPERTIES, "SecretsLeftOut")

Logs = Mapping[str, list[LogLine]]


def run(invocation: Invocation, session: Session) -> Screen:
    """Run the command."""
    if any(map(invocation.has, ("level", "size", "trace"))):
        return _set(invocation, session)
    action, local = invocation.action, invocation.has("localtime")
    minutes, now_ms = (
        amount_argument(invocation, "span", "min", SHOWN_MINUTES if action.name == "list" else 0),
        time.time_ns() // 10**6,
    )
    nodes = [each["name"] for each in session.call(api.node.status(invocation.argument("node")))]
    logs = {node: _fetch(session, node, now_ms - 60_000 * minutes if minutes else 0) for node in nodes}
    merged = sorted((line for log in logs.values() for line in log), key=lambda line: line.at_ms)
    if action.name == "list":
        data = [{**e.fields, "at_ms": e.at_ms, "logged_by": e.node, "level": e.level, "event": e.event} for e in merged]
        return Screen(text=_format_log(merged, local=local).rstrip(), data=data)
    files = {f"{node.replace('/', '_')}_cluster.log": _format_log(log, local=local) for node, log in logs.items()}
    files |= {"cluster.log": _format_log(merged, local=local), "cluster.obj": _objects(session)}
    try:
        if action.name == "support":
            return _archive(session, Path(action.argument or "cluster-support.zip"), files)
        (directory := Path(invocation.argument("copy") or ".")).mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise CommandFailed(5, f"{error.filename} cannot be written: {error.strerror}.", "no-file") from error
    for name, content in files.items():
        documents.write(str(directory / name), content)
    return Screen(text=f"Written to {directory.resolve()}: {', '.join(files)}", data={"files": list(files)})


def _fetch(session: Session, node: str, since_ms: int) -> list[LogLine]:
    texts: list[str] = []
    for _ in range(PARTS_MAX):
        reply = session.call(api.insight.log(node, since_ms, 2**53, len(texts)))
        texts += reply.get("lines", ())
        if not reply.get("more"):
            break
    if "silent" in reply:
        session.note(f"The log of {node} is missing: {reply['silent']}.")
        return []
    if abs(reply["ahead_ms"]) > 100:
        session.note(f"The times of {node} were corrected by {-reply['ahead_ms'] / 1000:+.1f} s.")
    return list(parse_log_lines(node, {**reply, "lines": texts}))


def _format_log(lines: Iterable[LogLine], *, local: bool) -> str:
    def written(line: LogLine) -> str:
        at = datetime.fromtimestamp(line.at_ms / 1000, UTC).astimezone(None if local else UTC)
        reply = line.fields.get("message") if "cursor" in line.fields else line.rest
        head = f"{at.isoformat(' ', 'milliseconds')} {line.node} {LEVELS.get(line.level, 'ERR'):<4} [{line.event}]"
        return render.printable(f"{head} {reply}".replace("\n", "\\n")) + "\n"

    return "".join(map(written, lines))


def _objects(session: Session) -> str:
    """List the id and the name of every node, group and resource."""
    objects = (
        (kind, each) for kind in ("Node", "Group", "Resource") for each in session.call(Owner(kind.lower()).status())
    )
    return "".join(f"{kind} {each['id']} {each['name']}\n" for kind, each in objects)


def _archive(session: Session, path: Path, files: dict[str, str]) -> Screen:
    found = [*session.call(api.insight.diagnose()), *session.call(api.insight.validate())]
    events = session.call(api.event_stream.newest(1_000))["events"]
    states = {
        kind: session.call(Owner(kind.lower()).status())
        for kind in ("Cluster", "Node", "Group", "Resource", "NetInterface")
    }
    redact = _redaction(session)
    clean = [{**each, "text": redact(each["text"])} for each in found]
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


def _redaction(session: Session) -> Callable[[str], str]:
    """Return a function that redacts text for the support bundle a second time, after the service's own redaction.

    Only an administrator may have the service search a text for the stored secrets, because the result would confirm a
    guess. Other roles get redaction by pattern. The output of earlier releases depends on this second pass.
    """
    try:
        session.call(api.insight.without_secrets(""))
    except CommandRefused as refused:
        if refused.report.code != "access-denied" or session.call(api.cluster.version())["level_max"] < 2:
            raise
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


def _set(invocation: Invocation, session: Session) -> Screen:
    traced = [each for each in split_list((invocation.argument("trace") or "").casefold()) if each not in ("", "off")]
    if unknown := set(traced) - COMPONENTS.keys():
        raise CommandFailed(
            87, f"{min(unknown)!r} cannot be traced; use one of: {', '.join(COMPONENTS)}, off.", "bad-argument"
        )
    level, size = str(number_argument(invocation, "level", 3)), amount_argument(invocation, "size", "MiB", 8)
    if level not in LOG_LEVELS or not 1 <= size <= SIZE_MB_MAX:
        raise CommandFailed(87, f"/level must be 0 to 5, and /size 1 to {SIZE_MB_MAX} MB.", "bad-argument")
    values = {"Level": level, "Size": str(size), "Trace": ",".join(traced) or "off"}
    given = [assigned(f"ClusterLog{name}", text) for name, text in values.items() if invocation.has(name.lower())]
    session.change(api.cluster.set_private(given, []))
    return common.done("The log settings were changed on all nodes.")
