"""Runs one cluster.exe line: parses it (:mod:`cluster_cli.cluster_exe.syntax`) and calls the function of
:mod:`cluster_cli.commands` that its action names.

The exit code is the low eight bits of the Win32 status that cluster.exe would return, or 1 if those are zero for a
failure. 0 is success, and 229 (status 997) means that the operation continues after the wait ended. The full status is
in the message and in ``--output json``.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from clussvc.api.support.owners import Owner
from clussvc.model import messages
from clussvc.model.reports import Report
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.lists import split_list
from clussvc.plugin.commands.outcomes import single
from clussvc.plugin.commands.output import screen
from clussvc.plugin.commands.session import ACCEPTED_BY_WINDOWS, FAILURES, CommandFailed, Session, report_of, wait_limit
from cluster_cli import commands, streams
from cluster_cli.cluster_exe import derived
from cluster_cli.cluster_exe.objects import OBJECT_KEYWORDS
from cluster_cli.cluster_exe.properties import with_files_read
from cluster_cli.cluster_exe.spec import Invocation, declared_command
from cluster_cli.cluster_exe.syntax import SyntaxProblem, parse, suggestion, usage
from cluster_cli.cluster_exe.windows import without_windows_options, without_windows_values
from cluster_cli.cluster_exe.wording import Wording
from cluster_cli.commands.services import running
from cluster_cli.output import render
from cluster_cli.session import ProgramSession

BAD_SYNTAX = Win32.INVALID_PARAMETER

_SINGLE_CLUSTER_OPTIONS: Final = (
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
"""Options that need a single cluster: a second would overwrite the first one's output, or never get its turn."""

_ALWAYS_CONFIRMED = frozenset(
    {
        *("group add-dependency", "rebalance", "stop", "node set-attribute", "node delete-attribute"),
        *("resource disable", "resource add-dependency", "resource remove-dependency", "resource set-dependencies"),
    }
)
"""Commands whose risks cluster.exe did not accept, mostly because it lacked them. Each risk needs /yes."""


def execute(
    args: tuple[str, ...],
    *,
    json: bool,
    socket_path: str | None = None,
    yaml: bool = False,
    on_failure: Callable[[Report], int | None] | None = None,
) -> int:
    """Run one command, print its output, and return the exit code. ``json`` prints data; ``yaml`` formats it as YAML.

    ``on_failure`` may report a failure in its own way, and then returns the exit code.
    """

    wording = Wording(args)

    def show(found: screen.Screen | Report) -> int:
        code = on_failure(found) if on_failure and isinstance(found, Report) else None
        if code is not None:
            return code
        return _show(found, wording, as_yaml if yaml else render.as_json if json else None)

    try:
        invocation = parse(args)
    except SyntaxProblem as problem:
        from clussvc.model.security.secrets import masked_text

        where = "" if problem.object == "cluster" else f" {problem.object}"
        hint = f"'cluster{where} {'/?' if wording.is_windows else '--help'}' shows the syntax."
        return show(Report(code="bad-syntax", status=BAD_SYNTAX, message=f"{masked_text(problem.message)}\n{hint}"))
    sessions = [ProgramSession(target=each, socket_path=socket_path, json=json) for each in _clusters(invocation)]
    try:
        if invocation.wants_help:
            only = [each.name for each in invocation.options]
            general = invocation.object == "cluster" and not only
            streams.print_progress(
                usage(None) if not args else _general_usage() if general else usage(invocation.spec, only)
            )
            return 0
        invocation = with_secrets(invocation)
        return show(_run_on_several(invocation, sessions, wording) if sessions[1:] else _outcome(invocation, *sessions))
    except CommandFailed as failed:
        return show(failed.report)
    except BrokenPipeError:
        # The reader (head, less) closed the pipe. That is not a failure, but nothing more can be written.
        sys.stdout = None
        return 0
    except KeyboardInterrupt:
        return 130
    finally:
        for session in sessions:
            for note in session.notes:
                text = wording.sentence(note)
                streams.print_error(f"Note on {session.target}: {text}" if sessions[1:] else f"Note: {text}")
            session.close()


def with_secrets(invocation: Invocation) -> Invocation:
    """Read the files of /secretfile. That happens once, even if the line names several clusters."""
    if not invocation.has("secret") and not invocation.has("secretfile"):
        return invocation
    return with_files_read(invocation)


def _clusters(invocation: Invocation) -> Sequence[str | None]:
    """Return the target clusters. Commas outside quotes separate them, except in the name of a new cluster."""
    creates_cluster = invocation.object == "cluster" and (invocation.has("create") or invocation.has("recover"))
    if creates_cluster or "," not in (invocation.cluster or ""):
        return [invocation.cluster]
    names = filter(None, split_list(invocation.cluster or ""))
    return list(dict.fromkeys(names)) or [invocation.cluster]


def _outcome(invocation: Invocation, session: Session) -> screen.Screen | Report:
    session.reason = invocation.argument("reason") or ""
    session.whatif = invocation.has("whatif")
    try:
        left = without_windows_options(invocation, session.note)
        left = left and without_windows_values(left, session.note, session.call)
        return run_command(left, session) if left else screen.Screen(text="", data={"changed": False})
    except FAILURES as error:
        report = report_of(error)
    if session.request and report.code in ("outcome-unknown", "connection-lost"):
        return with_outcome_advice(report, session.request)
    target = session.target or ""
    may_be_object = report.code == "unknown-cluster" and invocation.object == "cluster" and target.isalpha()
    if may_be_object and (near := suggestion(target, OBJECT_KEYWORDS)):
        return replace(report, message=f"{report.message}\nOr {near}")
    return report


def with_outcome_advice(report: Report, request: str) -> Report:
    """Add the command that looks up a change whose answer was lost."""
    template, command = (
        "{problem}\nCheck the outcome on any node with: {command}",
        messages.Suggestion("outcome", request),
    )
    return replace(report, message=messages.Message(template, problem=report.message, command=command, request=request))


def _run_on_several(invocation: Invocation, sessions: Sequence[Session], wording: Wording) -> screen.Screen | Report:
    """Run the command on each cluster in turn, even after a failure. The status is that of the first failure."""
    if invocation.object == "monitor" or any(map(invocation.has, _SINGLE_CLUSTER_OPTIONS)):
        return Report(code="bad-syntax", status=BAD_SYNTAX, message="Run this command on one cluster at a time.")
    data, status = {}, 0
    for session in sessions:
        if not session.json:
            session.print_progress(f"=== {session.target} ===")
        found = _outcome(replace(invocation, cluster=session.target), session)
        if not session.json:
            _show(found, wording, None)
        data[session.target], status = outcome_data(found), status or found.status
    return screen.Screen(text="", data=data, status=status)


def run_command(invocation: Invocation, session: Session) -> screen.Screen:
    """Run a parsed command, or with /whatif show what it would do."""
    action = invocation.declared
    if session.whatif and action.command and not action.read_only and not _has_dry_run(action.command):
        message = f"/{action.name} does not support /whatif; nothing was done."
        raise CommandFailed(BAD_SYNTAX, message, "cannot-suppose")
    session.confirmed, session.force = invocation.has("yes"), invocation.has("force")
    session.implied = frozenset() if action.command in _ALWAYS_CONFIRMED else ACCEPTED_BY_WINDOWS
    session.waits = invocation.has("wait") and _may_wait(invocation)
    session.timeout_s = wait_limit(invocation.argument("wait"), given=session.waits, default_s=None)
    if invocation.redundant:
        _check_redundant_options(invocation, session)
    if invocation.object == "resource" and invocation.name and not invocation.has("create"):
        group, type_ = invocation.argument("group"), invocation.argument("type")
        if group or type_:
            commands.resource.selected(session, invocation.name, group, type_, invocation.argument("node"))
    run = action.run or invocation.spec.run or derived.call
    return running.run(session, lambda: run(session, invocation))


def _check_redundant_options(invocation: Invocation, session: Session) -> None:
    """Check options that only repeat a fact about the named object, such as /node in ``group WEB /delete /node:N1``.

    Such an option cannot narrow its action. The command runs if the fact is true, and is refused otherwise.
    """
    kind, name, action = invocation.object, invocation.name, invocation.action.name
    if action == "create":  # A new resource is on the node of its group.
        kind, name = "group", invocation.argument("group")
    if name is None:
        return
    status = single(session.call(Owner.of(kind, name).status()))
    for option in invocation.redundant:
        key = "node" if option == "from" else option
        value = invocation.argument(option) or ""
        if status.get("instances"):
            problem = f"is parallel, and /{option} cannot limit /{action} to one instance"
        elif value.casefold() != status[key].casefold():
            problem = f"has the {key} '{status[key]}', not '{value}'"
        else:
            continue
        remedy = f"Nothing was done; correct the command or leave /{option} out."
        raise CommandFailed(BAD_SYNTAX, f"'{status['name']}' {problem}. {remedy}", "bad-syntax")


def _has_dry_run(command: str) -> bool:
    return declared_command(command).effect == "change"


def _may_wait(invocation: Invocation) -> bool:
    """Return whether /wait belongs to the action. Otherwise it is ignored, with a warning."""
    wait = invocation.spec.option("wait")
    return wait is not None and not {"*", invocation.action.name, "drain" * invocation.has("drain")}.isdisjoint(
        wait.actions
    )


def exit_code(status: int) -> int:
    """Convert a Win32 status to an eight-bit exit code, which is never 0 for a failure."""
    return status & 0xFF or (1 if status else 0)


def _general_usage() -> str:
    return usage(None) + "\n\n" + usage(OBJECT_KEYWORDS["cluster"])


def _show(found: screen.Screen | Report, wording: Wording, formatter: Callable[[object], str] | None) -> int:
    if formatter:
        print(formatter(outcome_data(found)), flush=True)
    elif isinstance(found, Report):
        streams.print_error(wording.failure(found.status, found.message))
    elif found.text or found.failure:  # A successful change may print nothing.
        failure = found.failure and wording.failure(found.status, found.failure)
        print(screen.printable("\n\n".join(filter(None, (found.text, failure)))), flush=True)
    return exit_code(found.status)


def outcome_data(found: screen.Screen | Report) -> object:
    """Return what ``--output json`` prints for a result or a failure."""
    if not isinstance(found, Report):
        return found.data
    error = {"code": found.code, "status": found.status, "message": found.message, "severity": found.severity.value}
    return {"error": {**error, "force_code": found.force_code, "fields": found.fields}}


def as_yaml(data: object) -> str:
    """Format data as YAML."""
    import json

    import yaml

    # Without allow_unicode the output contains no terminal control characters.
    dumper = getattr(yaml, "CSafeDumper", yaml.SafeDumper)
    return yaml.dump(json.loads(json.dumps(data)), Dumper=dumper, sort_keys=False, width=120).rstrip("\n")
