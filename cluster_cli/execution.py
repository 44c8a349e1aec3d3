"""One command of ``cluster``: its words go to :mod:`cluster_cli.syntax`, and the result to the module of its object in
:mod:`cluster_cli.commands`.

The exit code is the Win32 status that cluster.exe would return, as far as an exit code can be: its low eight bits, or 1
where they are zero. 0 is success; 229 (997) says that the operation goes on after the wait ended. The full status
stands in the message and in ``--output json``.
"""

from __future__ import annotations

import importlib
import sys
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final, Protocol, cast

from clussvc.admin.client import CommandRefused, certificate_folder
from clussvc.model.errors import ClusterError
from clussvc.model.reports import Report
from clussvc.model.secrets import masked_text
from cluster_cli import render, secret_options, streams
from cluster_cli.objects import OBJECT_WORDS
from cluster_cli.session import Enough, Failed, Session, report_of_error
from cluster_cli.syntax import Invocation, SyntaxProblem, nearest, parse, split_list, usage
from cluster_cli.windows import without_windows

_MODULES: Final = {
    "cluster": "cluster",
    "node": "node",
    "group": "group",
    "resource": "resource",
    "fence": "fence",
    "resourcetype": "restype",
    "network": "network",
    "netinterface": "network",
    "simulate": "insight",
    "explain": "insight",
    "validate-timing": "insight",
    "monitor": "monitor",
    "events": "insight",
    "validate": "examining",
    "diagnose": "examining",
    "stress": "stress",
    "log": "logs",
    "import": "importing",
    "admincert": "certificates",
}
"""The module of ``cluster_cli.commands`` for each object; only the one that is used is loaded."""

BAD_SYNTAX = 87

_AT_ONCE: Final = {
    ("cluster", "create"),
    ("cluster", "join"),
    ("cluster", "addnodes"),
    ("cluster", "console"),
    ("cluster", "endsession"),
    ("cluster", "backup"),
    ("cluster", "recover"),
    ("node", "start"),
    ("node", "forcecleanup"),
    ("resourcetype", "check"),
}
"""What does its work on this machine, or gives something away, and not by a change of the cluster."""

_OF_ONE: Final = (
    "ipaddress",
    "nodes",
    "recover",
    "backup",
    "export",
    "report",
    "support",
    "generate",
    "folder",
    "follow",
)
"""Options by which the second cluster would overwrite what the first has made, or never be asked."""


class _Commands(Protocol):
    def run(self, invocation: Invocation, session: Session) -> render.Screen: ...


def execute(words: tuple[str, ...], *, json: bool, socket_path: str | None = None, yaml: bool = False) -> int:
    """Run one command, print its screen, and give the exit code. ``json``: as data; with ``yaml`` in that form."""
    written = _as_yaml if yaml else render.as_json if json else None
    try:
        invocation = parse(words)
    except SyntaxProblem as problem:
        where = "" if problem.object == "cluster" else f" {problem.object}"
        hint = f"'cluster{where} /?' shows the syntax."
        return _show(
            Report(code="bad-syntax", status=BAD_SYNTAX, message=f"{masked_text(problem.message)}\n{hint}"), written
        )
    for warning in invocation.warnings:
        streams.complain(f"Warning: {warning}")
    sessions = [Session(target=each, socket_path=socket_path, json=json) for each in _clusters(invocation)]
    try:
        if invocation.wants_help:
            only = [each.name for each in invocation.options]
            general = invocation.object == "cluster" and not only
            streams.say(usage(None) if not words else _general_usage() if general else usage(invocation.object, only))
            return 0
        invocation = secret_options.with_files_read(invocation)
        return _show(_of_several(invocation, sessions) if sessions[1:] else _outcome(invocation, *sessions), written)
    except Failed as failed:
        return _show(failed.report, written)
    except BrokenPipeError:
        # The reader (head, less) has seen enough; that is no failure, and nothing more can be written.
        sys.stdout = None
        return 0
    except KeyboardInterrupt:
        return 130
    finally:
        for session in sessions:
            for note in session.notes:
                streams.complain(f"Note on {session.target}: {note}" if sessions[1:] else f"Note: {note}")
            session.close()


def _clusters(invocation: Invocation) -> Sequence[str | None]:
    """A name may have a comma itself; it is a list if a part of it is known here, and the whole is not."""
    whole = invocation.cluster or ""
    parts = list(dict.fromkeys(filter(None, split_list(whole))))
    if (
        parts[1:]
        and not certificate_folder(whole).is_dir()
        and any(certificate_folder(each).is_dir() for each in parts)
    ):
        return parts
    return [invocation.cluster]


def _outcome(invocation: Invocation, session: Session) -> render.Screen | Report:
    session.reason = invocation.argument("reason") or ""
    session.whatif = invocation.has("whatif")
    try:
        left = without_windows(invocation, session.remark)
        return screen_of(left, session) if left else render.Screen(text="", data={"changed": False})
    except (CommandRefused, Failed) as refused:
        report = refused.report
    except ClusterError as error:
        report = report_of_error(error)
    if session.request and report.code in ("outcome-unknown", "connection-lost"):
        return replace(report, message=f"{report.message}\nAny node can tell: cluster /outcome:{session.request}")
    if report.code == "unknown-cluster" and (near := nearest(session.target or "", OBJECT_WORDS)):
        return replace(report, message=f"{report.message}\nOr {near}")
    return report


def _of_several(invocation: Invocation, sessions: Sequence[Session]) -> render.Screen | Report:
    """One after the other, whatever becomes of each; the status is that of the first that fails."""
    if invocation.object == "monitor" or any(map(invocation.has, _OF_ONE)):
        return Report(code="bad-syntax", status=BAD_SYNTAX, message="Give this command to one cluster at a time.")
    data, status = {}, 0
    for session in sessions:
        if not session.json:
            session.say(f"=== {session.target} ===")
        found = _outcome(replace(invocation, cluster=session.target), session)
        if not session.json:
            _show(found, None)
        data[session.target], status = _data(found), status or found.status
    return render.Screen(text="", data=data, status=status)


def screen_of(invocation: Invocation, session: Session) -> render.Screen:
    """Let the module of the object do what the command says, or with /whatif tell what that would mean."""
    if session.whatif and (invocation.object, invocation.action.name) in _AT_ONCE:
        message = f"/{invocation.action.name} does not support /whatif; nothing was done."
        raise Failed(BAD_SYNTAX, message, "cannot-suppose")
    commands = cast(_Commands, importlib.import_module(f"cluster_cli.commands.{_MODULES[invocation.object]}"))
    try:
        screen = commands.run(secret_options.with_marks(invocation, session), session)
    except Enough:
        pass
    else:
        if not session.supposed:
            return screen
    from cluster_cli.commands import configuration

    return configuration.supposed(session)


def exit_code(status: int) -> int:
    """A Win32 status as an exit code, which has eight bits; never 0 for a failure."""
    return status & 0xFF or (1 if status else 0)


def _general_usage() -> str:
    return usage(None) + "\n\n" + usage("cluster")


def _show(found: render.Screen | Report, written: Callable[[object], str] | None) -> int:
    if written:
        print(written(_data(found)), flush=True)
    elif isinstance(found, Report):
        streams.complain(render.failure(found.status, found.message))
    elif found.text:  # A change that went well says nothing.
        print(render.printable(found.text), flush=True)
    return exit_code(found.status)


def _data(found: render.Screen | Report) -> object:
    if not isinstance(found, Report):
        return found.data
    error = {"code": found.code, "status": found.status, "message": found.message, "severity": found.severity.value}
    return {"error": {**error, "force_code": found.force_code}}


def _as_yaml(data: object) -> str:
    import json

    import yaml

    # Without allow_unicode nothing in it can command a terminal.
    return yaml.safe_dump(json.loads(json.dumps(data)), sort_keys=False, width=120).rstrip("\n")
