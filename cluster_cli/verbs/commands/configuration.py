"""``cluster config ...``"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

import click

from cluster_cli.render import Screen
from cluster_cli.session import CommandFailed
from cluster_cli.verbs import properties, spelling
from cluster_cli.verbs.call import Call, joined
from cluster_cli.verbs.parameters import FILE, GROUP, NODE, Subject, Word, argument, flag, option

config: Final = Subject("config", "Configure the cluster; export, apply, undo and back up.")

_PRUNE: Final = flag("--prune", "Delete the objects that are not in the file.")
_PASSPHRASE: Final = option(
    "--passphrase-file", FILE, "The passphrase of an encrypted backup; - is standard input.", "source"
)

properties.add_commands(config, "cluster", None)


@config.query("export")
@argument("file", FILE, required=False)
@flag("--no-defaults", "Omit the values that equal their defaults.")
def export(call: Call, file: str | None, no_defaults: bool) -> Screen:
    """Write the configuration as YAML, without secrets."""
    return call.run("cluster", export=file or True, nodefaults=no_defaults)


@config.query("schema")
@argument("file", FILE, required=False)
def schema(call: Call, file: str | None) -> Screen:
    """Write the JSON Schema of the configuration, for editors."""
    return call.run("cluster", export=file or True, schema=True)


@config.change("apply")
@argument("file", FILE)
@_PRUNE
def apply(call: Call, file: str, prune: bool) -> Screen:
    """Make the configuration match an exported file.

    The FILE - is standard input. --dry-run shows the difference.
    """
    call.busy("Applying the configuration...")
    return call.run("cluster", apply=file, prune=prune, yes=True)


@config.change("import-from")  # "cluster config import" already addresses a cluster called config.
@argument("file", FILE, many=True)
@option("--node", NODE, "For a keepalived.conf: the node of each file, separated by commas.", multiple=True)
@option("--group", GROUP, "For smb.conf and exports: the new or existing group; by default FILES.")
@option("--address", Word("address/prefix"), "For smb.conf and exports: the address of a new group.")
@option("--disk", Word("device"), "For smb.conf and exports: the shared disk of a new group.")
@option("--mount", Word("directory"), "Where that disk is mounted; by default /srv/GROUP.")
def import_from(call: Call, file: Sequence[str], node: Sequence[str], **options: str | None) -> Screen:
    """Import a configuration of Pacemaker, keepalived, Samba or NFS.

    Groups are created offline, and fence devices disabled. The FILE - is standard input. --dry-run shows the
    translation, and an incomplete one needs --force.
    """
    show = call.session.print_progress
    call.session.print_progress = lambda text: show(spelling.with_commands_and_options(text))
    screen = call.run("import", *file, node=",".join(node) or None, **options, yes=True)
    return replace(screen, text=spelling.with_commands_and_options(screen.text))


@config.change("adopt")
@argument("groups", GROUP, required=False, many=True)
def adopt(call: Call, groups: Sequence[str]) -> Screen:
    """Take over running services without restarting them.

    The offline GROUPS, by default all, come online on the nodes where their services run. This needs maintenance mode.
    """
    call.busy("Probing the nodes...")
    screen = call.run("cluster", adopt=joined(groups) or True)
    return replace(screen, text=spelling.with_commands(screen.text))


@config.change("undo")
@argument("event", Word("event"))
def undo(call: Call, event: str) -> Screen:
    """Undo the one change that an event records.

    EVENT is a number from the first column of 'cluster events list', or 'last' for your own last command.
    """
    if event.casefold() != "last" and not (event.isdecimal() and len(event) <= 18 and int(event)):
        raise click.UsageError(f"{event!r} is not an event; give a number from 'cluster events list', or 'last'.")
    return call.run("cluster", undo=event, yes=True)


@config.change("rollback")
@argument("when", Word("event|time"))
def rollback(call: Call, when: str) -> Screen:
    """Undo all changes since an event or a time.

    WHEN is a number from the first column of 'cluster events list', a time in UTC such as '2026-12-31 23:59', or an
    age such as 2h.
    """
    if not when.isdecimal() and ("/" in when or when.endswith((".zip", ".age")) or Path(when).is_file()):
        raise click.UsageError(f"{when!r} is a file; restore a backup with 'cluster config restore'.")
    from cluster_cli.commands.configuration import is_event

    if when.isdecimal() and not (len(when) <= 18 and is_event(call.session, int(when))):
        message = (
            f"This node has no event {when}, so nothing was changed. Use the number in the column EVENT of 'cluster "
            "events list', not the ID. An age needs a unit, as in 30min."
        )
        raise CommandFailed(5023, message, "cannot-undo")
    return call.run("cluster", restore=when, yes=True)


@config.query("backup")
@argument("file", FILE)
@_PASSPHRASE
def backup(call: Call, file: str, source: str | None) -> Screen:
    """Write the configuration with all secrets and keys to a file.

    With --passphrase-file, the file is encrypted in the age format.
    """
    if source != "-":  # The progress line would overwrite the prompt.
        call.busy("Writing the backup...")
    return call.run("cluster", backup=file, passphrasefile=source)


@config.change("restore")
@argument("file", FILE)
@_PRUNE
@_PASSPHRASE
def restore(call: Call, file: str, prune: bool, source: str | None) -> Screen:
    """Restore a backup into the running cluster."""
    if source != "-":
        call.busy("Restoring the backup...")
    path = file if "/" in file else f"./{file}"  # The operation would take a plain number for an event.
    return call.run("cluster", restore=path, prune=prune, passphrasefile=source, yes=True)


@config.change("recover", local=True)
@argument("file", FILE)
@_PASSPHRASE
def recover(call: Call, file: str, source: str | None) -> Screen:
    """Recreate the cluster from a backup on this empty machine."""
    return call.run("cluster", recover=file, passphrasefile=source)
