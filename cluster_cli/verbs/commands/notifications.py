"""``cluster notification ...``: the cluster's properties that start with ``Notify``."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from clussvc.api.arguments import Assigned
from cluster_cli.render import Screen
from cluster_cli.verbs import properties, terminal
from cluster_cli.verbs.call import Call
from cluster_cli.verbs.parameters import PROPERTY, SETTING, Subject, argument

PREFIX: Final = "Notify"

notification: Final = Subject("notification", "Configure and test alerts by mail, web hook or program.")


@notification.query("show")
def show(call: Call) -> Screen:
    """Show the notification settings."""
    rows = [row for row in properties.Properties(call, "cluster").rows() if _has_prefix(row["name"])]
    table = terminal.table(("PROPERTY", "VALUE"), [(row["name"], row["text"]) for row in rows], call.paint)
    return Screen(text="\n".join(table) if rows else "No notifications are configured.", data=rows)


@notification.change("set")
@argument("settings", SETTING, required=False, many=True)
@properties.SECRET_FILE
def set_(call: Call, settings: Sequence[Assigned], secret_files: Sequence[str]) -> Screen:
    """Set notification settings, such as Mail=ops@example.com.

    The prefix Notify of their names can be left out.
    """
    named = [replace(each, name=_full(each.name)) for each in settings]
    return properties.Properties(call, "cluster", private=True).set(named, [*map(_full, secret_files)])


@notification.change("unset")
@argument("property", PROPERTY, many=True)
def unset(call: Call, property: Sequence[str]) -> Screen:
    """Remove notification settings."""
    return properties.Properties(call, "cluster", private=True).unset([*map(_full, property)])


@notification.query("test")
def send_test(call: Call) -> Screen:
    """Send a test message through every configured channel.

    The command shows each result, and fails if one of the channels does.
    """
    call.busy("Sending a test notification...")
    return call.run("cluster", testnotification=True)


def _has_prefix(name: str) -> bool:
    return name.casefold().startswith(PREFIX.casefold())


def _full(name: str) -> str:
    return name if _has_prefix(name) else PREFIX + name[:1].upper() + name[1:]
