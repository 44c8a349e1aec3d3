"""``cluster notification ...``: the cluster's properties that start with ``Notify``."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from clussvc import api
from clussvc.api.support.arguments import Assigned
from clussvc.model.user_input.notification import alert_mode
from clussvc.plugin.commands import secret_values
from clussvc.plugin.commands.declaration import argument, change, query
from clussvc.plugin.commands.kinds import PROPERTY
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.screen import Screen, printable
from clussvc.plugin.commands.session import Session
from cluster_cli.commands import properties

PREFIX: Final = "Notify"
NOT_DELIVERED: Final = 31
"""ERROR_GEN_FAILURE."""
_ALERT_MODES: Final = {
    "on": "Alerts are on, with all-clears.",
    "no-all-clear": "Alerts are on, without all-clears.",
    "off": "Alerts are off. To turn them on, run: cluster notification set Alerts=on",
}


@query("notification show")
def show(session: Session) -> Screen:
    """Show the notification settings."""
    rows = [row for row in properties.Properties(session, "cluster").rows() if _has_prefix(row["name"])]
    table = layout.table(("PROPERTY", "VALUE"), [(row["name"], row["text"]) for row in rows], session.paint)
    if not rows:
        return Screen(text="No notifications are configured.", data=rows)
    values = {row["name"].casefold(): row["text"] for row in rows}
    mode = alert_mode(lambda name: values.get(name.casefold(), ""))
    return Screen(text="\n".join([*table, "", _ALERT_MODES[mode]]), data=rows)


@change("notification set")
@properties.SETTINGS
@secret_values.SECRET_FILE
def set_(session: Session, settings: Sequence[Assigned], secret_files: Sequence[str]) -> Screen:
    """Set notification settings, such as Mail=ops@example.com.

    The prefix Notify of their names can be left out.
    """
    named = [replace(each, name=_full(each.name)) for each in settings]
    return properties.Properties(session, "cluster", private=True).set(named, [*map(_full, secret_files)])


@change("notification unset")
@argument("property", PROPERTY, many=True)
def unset(session: Session, property: Sequence[str]) -> Screen:
    """Remove notification settings."""
    return properties.Properties(session, "cluster", private=True).unset([*map(_full, property)])


@query("notification test")
def send_test(session: Session) -> Screen:
    """Send a test message through every configured channel.

    The command shows each result, and fails if one of the channels does.
    """
    session.busy("Sending a test notification...")
    reply = session.call(api.upkeep.test_notification())
    lines = [f"Test notification from {reply['node']}:"]
    for channel in reply["channels"]:
        lines.append(
            f"  {channel['setting']:<14} {'delivered' if channel['delivered'] else 'failed: ' + channel['error']}"
        )
    screen = Screen(text=printable("\n".join(lines)), data=reply)
    if failed := [channel["setting"] for channel in reply["channels"] if not channel["delivered"]]:
        return replace(screen, status=NOT_DELIVERED, failure=f"The test notification failed for {', '.join(failed)}.")
    return screen


def _has_prefix(name: str) -> bool:
    return name.casefold().startswith(PREFIX.casefold())


def _full(name: str) -> str:
    return name if _has_prefix(name) else PREFIX + name[:1].upper() + name[1:]
