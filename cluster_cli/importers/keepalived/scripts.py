"""Command lines and accounts of keepalived's scripts, and the translation of notify scripts."""

from __future__ import annotations

import pwd
import re
import shlex
import shutil
from collections.abc import Iterator, Sequence
from typing import Final

from clussvc.model.user_input.known_settings import command_line_problem
from cluster_cli.importers.keepalived.plan import Plan
from cluster_cli.importers.keepalived.syntax import Statement, refusal
from cluster_cli.importers.plans import PlannedResource

DEFAULT_USER: Final = "keepalived_script"
_SHELL_START: Final = re.compile(r"[<>(!{]|\[\[|\w+=|(if|for|while|case|exit|exec|cd)\b(?![\w./-])")


def command_of(statement: Statement, plan: Plan) -> list[str]:
    """Return the program and arguments of a script."""
    line = statement.value().strip()
    if "\\" in line:
        plan.report(statement.where, "keepalived's backslash escapes are not decoded; check the imported command")
    try:
        argv = shlex.split(line)
    except ValueError as error:
        raise refusal(statement.where, f"the command cannot be split into words: {str(error).lower()}") from error
    if _SHELL_START.match(line) or command_line_problem(line):
        problem = "the command has shell syntax, which not every keepalived passes to a shell; here it runs in sh -c"
        plan.note(f"{statement.where}: {problem}.")
        return ["sh", "-c", line]
    if argv and shutil.which(argv[0]) is None:
        plan.note(f"{statement.where}: {argv[0]} is missing or not executable here; install it on every node.")
    return argv


def account_of(words: Sequence[str], root: Statement, plan: Plan) -> dict[str, str]:
    """Return the property User for a script with these user and group arguments."""
    defaults = [each.words(2) for block in root.all("global_defs") for each in block.all("script_user")]
    if words := words or (defaults[-1] if defaults else ()):
        return {"User": ":".join(filter(None, (each.strip(":") for each in words)))}
    try:
        return {"User": pwd.getpwnam(DEFAULT_USER).pw_name}
    except KeyError:
        plan.note(f"Scripts without a user run as root, because this machine has no user {DEFAULT_USER}.")
        return {}


def notifications(
    block: Statement, root: Statement, plan: Plan, *, after: tuple[str, ...], only_weighted: bool
) -> Iterator[PlannedResource]:
    """Translate the notify scripts of an instance or a sync group.

    With ``only_weighted`` checks, a master that loses its addresses becomes BACKUP in keepalived, and not FAULT.
    OnShutdown also runs for a drain, after which the node stays in service, so its state is BACKUP and not STOP.
    """
    failure = "BACKUP" if only_weighted else "FAULT"
    states = {"OnOnline": "MASTER", "OnOffline": "BACKUP", "OnFailure": failure, "OnShutdown": "BACKUP"}
    is_group = block.keyword == "vrrp_sync_group"
    priority = 0 if is_group else int(block.number("priority", 100))
    found: dict[tuple[bool, str], dict[str, str]] = {}
    for name, state in states.items():
        specific = block.last(f"notify_{state.lower()}")
        if name == "OnFailure" and specific is None:
            # keepalived runs notify_backup when the fault ends. By then the group is on another node.
            specific = block.last("notify_backup")
        if name == "OnShutdown":
            specific = _shutdown_script(specific, block.last("notify_stop"), plan)
        arguments = ["GROUP" if is_group else "INSTANCE", block.value(), state, str(priority)]
        for script, more in ((specific, []), (block.last("notify"), arguments)):
            if script is not None:
                account = account_of(script.words(3)[1:], root, plan)
                commands = found.setdefault((bool(more), account.get("User", "")), account)
                commands[name] = shlex.join([*command_of(script, plan), *more])
    for _, private in sorted(found.items()):
        name = plan.new_name(f"{block.value()}-notify")
        yield PlannedResource(name=name, type="Notify Command", private=private, needs=after)
        plan.note(
            "Notify scripts run only on a node that gains or loses the addresses. Their processes are killed when the"
            " group leaves: after 5 s, or almost at once on a node that has lost quorum."
        )


def _shutdown_script(backup: Statement | None, stop: Statement | None, plan: Plan) -> Statement | None:
    """Choose between notify_backup and notify_stop for a drain or stop of the node."""
    if stop is None:
        return backup
    if backup is None:
        plan.note(f"{stop.where}: notify_stop also runs for a drain of the node.")
        return stop
    if stop.words() != backup.words():
        plan.report(stop.where, "notify_stop is left out; notify_backup runs when the node is drained or stopped")
    return backup
