"""Options that several objects of ``cluster`` share."""

from __future__ import annotations

from typing import Final

from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session, UsageError, amount_of
from cluster_cli import commands
from cluster_cli.cluster_exe import properties
from cluster_cli.cluster_exe.spec import ANY_ACTION, ANY_CHANGE, Invocation, OptionSpec, Run, action, modifier, query

LISTINGS: Final = ("properties", "privproperties")


def hold(session: Session, line: Invocation) -> Screen:
    """Run /hold."""
    from clussvc.model.user_input import units

    text = (line.argument("hold") or "1h").casefold()
    if text not in ("off", "0") and not units.is_duration(text):
        raise UsageError(f"/hold:{text} must be a duration such as 30m, 4h or 2d, or 'off'.")
    return commands.maintenance.hold(
        session, line.object, line.name, 0 if text == "off" else amount_of("/hold", text, "s")
    )


WAIT = modifier("/wait[:SECONDS]", "Wait for the outcome; without a number, wait indefinitely.")
YES = modifier("/yes", "With any change: accept its risks without a question.").of(*ANY_CHANGE)
HELP = modifier("/help|?", "Show this help.").of(*ANY_ACTION)
REASON = modifier('/reason:"TEXT"', "With any change: a reason, which the event history records with your name.").of(
    *ANY_CHANGE, may_be_empty=True
)
WHAT_IF = modifier("/whatif", "With any change: dry run. Show the change and its consequences without making it.").of(
    *ANY_CHANGE
)

_ASSIGNMENTS: Final = "[NAME=VALUE[,VALUE...][:FORMAT] ...]"
COMMON = (
    action(
        f"/properties|prop|props {_ASSIGNMENTS}",
        help="Show or set the common properties; /prop:NAME,... /usedefault resets them.",
        run=properties.run,
    ),
    action(
        f"/privproperties|priv|privprop|privprops {_ASSIGNMENTS}",
        help="Show or set the private properties.",
        run=properties.run,
    ),
    modifier("/usedefault", "With /prop or /priv: reset the named properties.").of(*LISTINGS),
    YES,
    REASON,
    WHAT_IF,
    HELP,
)

HOLD = action(
    "/hold[:TIME|off]",
    help="Maintenance mode: no automatic restarts or moves for this long (30m, 4h; default 1h).",
    run=hold,
)
NODES = modifier("/nodes:HOST,...", "Machines that are not nodes yet; they must be reachable as root over ssh.")
ON_NODE = modifier("/node:NODE", "Only what this node owns; for a parallel group, the instance on this node.").of(
    only_lists=LISTINGS
)


def status(help_: str, run: Run | None = None, command: str = "") -> OptionSpec:
    """Declare an object's /status action."""
    return query("/status|stat|state", command, help=help_, run=run)


def secret_options(*actions: str) -> tuple[OptionSpec, ...]:
    """Return the options for secrets, which set private properties by themselves or together with these actions."""
    marks = modifier("/secret:NAME[,NAME...]", "Mark private properties as secret, so that they are never shown.")
    files = modifier("/secretfile:NAME=FILE[,...]", "Set secret private properties from files; - is standard input.")
    return (
        marks.of("secret", "secretfile", "privproperties", *(each for each in actions if each == "create")),
        files.of("secretfile", "secret", "privproperties", *actions),
    )


LOG_MODIFIERS: Final = (
    modifier("/follow", "With /logs: keep printing new lines until interrupted.").of("logs"),
    modifier("/since:TIME", "With /logs: only lines since this time, or as old as 10m or 2h.").of("logs"),
    modifier("/until:TIME", "With /logs: only lines up to this time.").of("logs"),
    modifier("/search:WORDS", "With /logs: only lines that contain all these words.").of("logs"),
    modifier("/lines:COUNT", "With /logs: only the last lines.").of("logs"),
)
