"""Options that several objects of ``cluster`` share."""

from __future__ import annotations

from typing import Final

from cluster_cli import commands
from cluster_cli.cluster_exe import properties
from cluster_cli.cluster_exe.spec import ANY_ACTION, ANY_CHANGE, Argument, Invocation, OptionSpec, action, modifier
from cluster_cli.output.render import Screen
from cluster_cli.session import Session, UsageError, amount_of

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


WAIT = OptionSpec(
    name="wait",
    argument=Argument.OPTIONAL,
    modifier=True,
    argument_help="[:SECONDS]",
    help="Wait for the outcome; without a number, wait indefinitely.",
    harmless=True,
)

YES = OptionSpec(
    name="yes", modifier=True, help="Do not ask for confirmation if the change would cause an outage.", harmless=True
)

_PROPERTIES = OptionSpec(
    name="properties",
    aliases=("prop", "props"),
    argument=Argument.PROPERTIES,
    argument_help=" [NAME=VALUE[,VALUE...][:FORMAT] ...]",
    help="Show or set the common properties; /prop:NAME,... /usedefault resets them.",
    run=properties.run,
)

_PRIVATE = OptionSpec(
    name="privproperties",
    aliases=("priv", "privprop", "privprops"),
    argument=Argument.PROPERTIES,
    argument_help=" [NAME=VALUE[,VALUE...][:FORMAT] ...]",
    help="Show or set the private properties.",
    run=properties.run,
)

_USE_DEFAULT = modifier("usedefault", "", "With /prop or /priv: reset the named properties.").of(
    *LISTINGS, harmless=True
)

HELP = OptionSpec(name="help", aliases=("?",), modifier=True, help="Show this help.", actions=ANY_ACTION)

RENAME = action("rename", ":NEWNAME", "Rename it.", "ren", needs_name=True)

REASON = OptionSpec(
    name="reason",
    argument=Argument.REQUIRED,
    modifier=True,
    argument_help=':"TEXT"',
    help="With any change: a reason, which the event history records with your name.",
    may_be_empty=True,
    actions=ANY_CHANGE,
    harmless=True,
)

WHAT_IF = OptionSpec(
    name="whatif",
    modifier=True,
    help="With any change: dry run. Show the change and its consequences without making it.",
    actions=ANY_CHANGE,
    harmless=True,
)

COMMON = (_PROPERTIES, _PRIVATE, _USE_DEFAULT, REASON, WHAT_IF, HELP)

HOLD = action(
    "hold",
    "[:TIME|off]",
    "Maintenance mode: no automatic restarts or moves for this long (30m, 4h; default 1h).",
    run=hold,
)

NODES = modifier("nodes", ":HOST,...", "Machines that are not nodes yet; they must be reachable as root over ssh.")

ON_NODE = OptionSpec(
    name="node",
    argument=Argument.REQUIRED,
    modifier=True,
    argument_help=":NODE",
    help="Only what this node owns; for a parallel group, the instance on this node.",
    only_lists=LISTINGS,
)


def status(help_: str) -> OptionSpec:
    """Declare an object's /status action."""
    return OptionSpec(name="status", aliases=("stat", "state"), help=help_, read_only=True)


def secret_options(*actions: str) -> tuple[OptionSpec, ...]:
    """Return the options for secrets, which set private properties by themselves or together with these actions."""
    marks = modifier("secret", ":NAME[,NAME...]", "Mark private properties as secret, so that they are never shown.")
    files = modifier("secretfile", ":NAME=FILE[,...]", "Set secret private properties from files; - is standard input.")
    return (
        marks.of("secret", "secretfile", "privproperties", *(each for each in actions if each == "create")),
        files.of("secretfile", "secret", "privproperties", *actions),
    )


def _logs(session: Session, line: Invocation) -> Screen:
    show = commands.group.logs if line.object == "group" else commands.resource.logs
    since_ms, lines = line.parsed("since", commands.kinds.TIME), line.parsed("lines", commands.common.LINE_COUNT)
    return show(session, line.subject, line.has("follow"), since_ms, lines, line.argument("node"))


LOGS: Final = (
    action("logs", "", "Show its output from all nodes, merged by time.", needs_name=True, read_only=True, run=_logs),
    modifier("follow", "", "With /logs: keep printing new lines until interrupted.").of("logs"),
    modifier("since", ":TIME", "With /logs: only lines since this time, or as old as 10m or 2h.").of("logs"),
    modifier("lines", ":COUNT", "With /logs: only the last lines.").of("logs"),
)
