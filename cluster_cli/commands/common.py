"""Helpers shared by the commands: listing and changing properties, and waiting for operations."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from clussvc import api
from clussvc.api.owners import Owner
from clussvc.api.requests import Change, R
from clussvc.model.errors import ClusterError
from clussvc.model.security.secrets import SECRET_PROPERTIES
from cluster_cli import polling, render, secret_options
from cluster_cli.grammar.syntax import Invocation, Option
from cluster_cli.render import Screen
from cluster_cli.session import STATUS_PENDING, STATUS_RESOURCE_FAILED, CommandFailed, Session, WaitState, wait_limit

_MAY_STOP_GROUPS = frozenset(
    {"firmdependencies", "firmlocaldependencies", "nodeconditions", "enabled", "priority", "uses", "limits"}
)
"""The common properties whose new value can stop a running group, or let a waiting group displace one."""

WAIT_FOR_MONITORS_S = 10.0
"""How long /forcecleanup waits by default for resource monitors to exit."""
WAIT_S_MAX = 86_400.0


def service_program(args: Sequence[str], *, quiet: bool = False) -> list[str]:
    """Run ``clussvc`` for something that only this machine can do, and return its output lines.

    It writes to this terminal unless ``quiet`` is set. CLUSSVC_CONFIG overrides the path of the configuration file.
    """
    config = os.environ.get("CLUSSVC_CONFIG")
    import subprocess

    finished = subprocess.run(
        [sys.executable, "-P", "-m", "clussvc.service.main", *args, *(("--config", config) if config else ())],
        check=False,
        text=True,
        capture_output=quiet,
    )
    if finished.returncode:
        stderr = (finished.stderr or "").strip().removeprefix("clussvc: ")
        raise CommandFailed(
            finished.returncode if finished.returncode > 0 else 1,
            stderr or f"'clussvc {args[0]}' failed with exit code {finished.returncode}; see its message above.",
            f"{args[0]}-failed",
        )
    return (finished.stdout or "").splitlines()


def properties(
    invocation: Invocation, session: Session, kind: str, *, only: Iterable[Mapping[str, Any]] | None = None
) -> Screen:
    """Show or change common or private properties. ``only`` limits a listing to the objects of these status rows."""
    option = invocation.action
    private = option.name == "privproperties"
    owner = Owner.of(kind, invocation.name)
    if private and (marks := secret_options.secret_names(invocation)):
        return _change_secrets(option, session, owner, marks)
    if option.assignments or option.names:
        return change(option, session, owner, private=private)
    lines = session.call(owner.properties(private=private))
    if only is not None:
        selected = {row["name"] for row in only}
        lines = [line for line in lines if line["object"] in selected]
    title_name = str(session.call(api.cluster.version())["cluster"]) if kind == "cluster" else invocation.name or ""
    noun = "private properties" if private else "properties"
    subject = f"'{title_name}'" if title_name else f"all {render.KIND_NAMES[kind]}s"
    text = render.titled(f"Listing {noun} for {subject}:", render.property_lines(kind, lines, title_name))
    return Screen(text=text, data=lines)


def change(option: Option, session: Session, owner: Owner, *, private: bool) -> Screen:
    """Set or reset the properties that the option names."""
    if not private:
        assess_properties(option, session, owner)
    session.change(owner.set(option.assignments, option.names, private=private))
    changed = [one.name for one in option.assignments] or list(option.names)
    return Screen(text="", data={"changed": changed})


def assess_properties(option: Option, session: Session, owner: Owner) -> None:
    """Warn, ask or refuse if a change of common properties would cause an outage."""
    names = {each.casefold() for each in (*option.names, *(one.name for one in option.assignments))}
    if owner.kind in ("group", "node", "resource") and names & _MAY_STOP_GROUPS and not session.whatif:
        session.assess([owner.set(option.assignments, option.names, private=False)])


def _change_secrets(option: Option, session: Session, owner: Owner, marks: list[str]) -> Screen:
    """Mark private properties as secret and set them in one step, so that no event shows a value unmasked."""
    present = next(
        line["value"] for line in session.call(owner.properties(private=False)) if line["name"] == SECRET_PROPERTIES
    )
    assert isinstance(present, list)
    changes: list[Change] = [owner.set([secret_options.marks_assignment([*present, *marks])], private=False)]
    if option.assignments or option.names:
        changes.append(owner.set(option.assignments, option.names, private=True))
    session.change_many(changes)
    return Screen(text="", data={"changed": [*dict.fromkeys((*(one.name for one in option.assignments), *marks))]})


def wait_timeout(invocation: Invocation, default_s: float | None) -> float | None:
    """Return the timeout of this command's wait."""
    return wait_limit(invocation.argument("wait"), given=invocation.has("wait"), default_s=default_s)


def wait_and_show(
    session: Session, operation: str, about: str | Sequence[str], show: Callable[[], Screen], limit_s: float | None
) -> Screen:
    """Wait for an operation (see ``Cluster.progress``) on one or several objects, then show them.

    The status is 0, 997 (still in progress) or 5038 (failed).
    """
    return with_outcome(*wait_for_outcome(session, operation, about, limit_s), show())


def wait_for_outcome(
    session: Session, operation: str, about: str | Sequence[str], limit_s: float | None
) -> tuple[WaitState, str]:
    """Wait for an operation, and return its state with an explanation in case it is not done."""
    alone = isinstance(about, str)
    try:
        answer = session.client.wait_for(operation, *([about] if alone else about), limit_s=limit_s)
    except ClusterError as problem:
        if problem.code != "older-release":
            raise
        return poll_for_outcome(session, polling.make_poll(session, operation, about), limit_s)
    session.stops = answer.get("stops", session.stops)
    several = about and not alone
    reason = polling.describe_pending(operation.split()[1], answer["open"], answer["of"]) if several else answer["why"]
    return WaitState(answer["progress"]), reason


def poll_for_outcome(session: Session, poll: polling.Poll, limit_s: float | None) -> tuple[WaitState, str]:
    """Like :func:`wait_for_outcome`, for a condition that has to be polled."""
    reason = ""

    def observe() -> WaitState:
        nonlocal reason
        progress, reason = poll()
        return progress

    return session.wait(observe, limit_s), reason


def with_outcome(progress: WaitState, reason: str, screen: Screen) -> Screen:
    """Add the status and an explanation to the screen if the operation is not done."""
    if progress is WaitState.DONE:
        return screen
    if progress is WaitState.FAILED:
        status, message = STATUS_RESOURCE_FAILED, reason
    else:
        status, message = STATUS_PENDING, f"{reason} The operation continues; this command has stopped waiting."
    text = f"{screen.text}\n\n{render.failure(status, message)}"
    return Screen(text=text, data=screen.data, status=status)


def single(lines: Sequence[R]) -> R:
    """Return the only row of an answer about one named object."""
    if len(lines) != 1:
        raise CommandFailed(1, "The cluster service did not return exactly one object.", "bad-answer")
    return lines[0]


def done(text: str, data: object = None) -> Screen:
    """Return a screen that only confirms what was done."""
    return Screen(text=text, data=data if data is not None else {"done": text})
