"""``cluster quorum ...``"""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Final

import click

from clussvc import api
from clussvc.model.user_input import units
from cluster_cli.render import Screen
from cluster_cli.verbs.call import Call
from cluster_cli.verbs.parameters import FILE, Amount, Subject, Word, argument, option

quorum: Final = Subject("quorum", "Show and change how the cluster decides which nodes may run.")


@quorum.query("show")
def show(call: Call) -> Screen:
    """Show the kind of quorum and the votes."""
    return _with_units(call.run("cluster", quorumresource=True))


quorum.add_command(show, "status")


@quorum.change("set")
@click.argument("kind", type=click.Choice(["majority", "local", "disk"]), required=False)
@option("--path", FILE, "The quorum disk: a device, a file on a share, or iscsi://HOST/TARGET/LUN.")
@option("--path-file", FILE, "Read the path from this file, because it contains a password.")
@option("--max-log-size", Amount("size", "KiB"), "The maximum size of the Raft log on the quorum disk.")
@option("--disk-lease", Word("duration"), "The duration of the disk lease, or auto.")
def set_(
    call: Call,
    kind: str | None,
    path: str | None,
    path_file: str | None,
    max_log_size: int | None,
    disk_lease: str | None,
) -> Screen:
    """Change the kind of quorum or the quorum disk.

    --force overwrites whatever the disk contains.
    """
    if not (kind or path or path_file or max_log_size or disk_lease):
        raise click.UsageError("Give a kind of quorum, or an option to change.")
    if disk_lease and disk_lease != "auto":
        disk_lease = str(Amount("duration", "ms").convert(disk_lease, None, None))
    screen = call.run(
        "cluster",
        quorumresource=kind or True,
        path=path,
        secretfile=path_file and f"path={path_file}",
        maxlogsize=max_log_size,
        hold=disk_lease,
        force=call.force,
    )
    return _with_units(screen)


@quorum.change("set-witness")
@argument("location", FILE)
@option("--credential-file", FILE, "Read the credential for a URL from this file; - is standard input.")
def set_witness(call: Call, location: str, credential_file: str | None) -> Screen:
    """Break ties with a witness daemon, object storage or a directory on a share.

    LOCATION is witness://HOST[:PORT], s3://BUCKET?region=REGION, azure://ACCOUNT/CONTAINER, or a directory.
    """
    source = credential_file and f"credential={credential_file}"
    return _with_units(call.run("cluster", quorumresource=True, witness=location, secretfile=source, force=call.force))


@quorum.change("set-witness-credential")
@argument("file", FILE)
def set_witness_credential(call: Call, file: str) -> Screen:
    """Replace the witness's credential with the one in a file; - is standard input."""
    return _with_units(call.run("cluster", quorumresource=True, secretfile=f"credential={file}", force=call.force))


@quorum.change("unset-witness")
def unset_witness(call: Call) -> Screen:
    """Remove the witness."""
    before = call.session.call(api.cluster.quorum())
    voters = len(before["voters"])
    fencing_takes_over = bool(before.get("fencing_tie_breaker")) and voters + len(before["without_vote"]) == 2
    if before["witness"] and voters % 2 == 0 and not fencing_takes_over:
        call.require_force(
            f"Without the witness, the loss of {voters // 2} of the {voters} voters can stop all groups."
        )
    return _with_units(call.run("cluster", quorumresource=True, witness="none"))


def _with_units(screen: Screen) -> Screen:
    """Remove the title of the cluster.exe listing, and use the units of the other commands."""
    text = re.sub(
        r"(?m)^((?:Max Log Size|Hold) +)([0-9]+) (KB|ms)",
        lambda found: found[1] + units.exact(int(found[2]), found[3].replace("KB", "KiB")),
        screen.text.removeprefix("Listing the quorum:\n\n"),
    )
    return replace(screen, text=text)
