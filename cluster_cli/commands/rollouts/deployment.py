"""``cluster deploy``: rolling out a changed file or property, its history, and rollback."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.api.deployment import EDITS_LEVEL
from clussvc.api.requests import Start
from clussvc.api.support.arguments import Assigned
from clussvc.model.errors import ClusterError
from clussvc.model.security.mask import SECRET_PROPERTIES
from clussvc.model.user_input.phrases import abbreviated
from clussvc.model.win32 import Win32
from clussvc.plugin.commands import operations, preview, secret_values
from clussvc.plugin.commands.declaration import argument, change, flag, option, query, together
from clussvc.plugin.commands.kinds import FILE, GROUP, PROPERTY, RESOURCE, Amount, Number
from clussvc.plugin.commands.output import layout, screen
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import CommandFailed, Session, UsageError
from cluster_cli.commands import properties, yaml_file
from cluster_cli.output import render

if TYPE_CHECKING:
    from clussvc.api.results.deployments import RevisionRow
    from clussvc.api.results.objects import ResourceRow
    from clussvc.api.results.operations import OperationPreview, OperationRow

DAY_MS: Final = 86_400_000
NAMES_SHOWN: Final = 4

_REVISION: Final = Number("revision", 1)
_TIMES: Final = together(
    option(
        "--min-healthy",
        Amount("duration", "s", 0, DAY_MS // 1_000),
        "How long each instance must stay healthy; by default the group's MinHealthyTime.",
        "min_healthy_s",
    ),
    option(
        "--ready-timeout",
        Amount("duration", "s", 1, DAY_MS // 1_000),
        "Revert if an instance is not ready after this long; by default when its start fails, or after 5min.",
        "ready_timeout_s",
    ),
)


@query("deploy history")
@argument("group", GROUP)
@option("--revision", _REVISION, "Show what this revision changed, and why it failed.")
def history(session: Session, group: str, revision: int | None) -> Screen:
    """List the revisions of a group."""
    rows = session.call(api.deployment.history(group))
    if revision is not None:
        return _revision_screen(session, group, rows, revision)
    has_reasons = any(row["reason"] for row in rows)
    cells = [
        (
            f"{row['revision']}{' (current)' if row['current'] else ''}",
            row["outcome"],
            render.utc(row["at_ms"])[:19] if row["operation"] else "",
            row["author"],
            _summary(row),
            *([row["reason"]] if has_reasons else []),
        )
        for row in rows
    ]
    header = ("REVISION", "OUTCOME", "TIME (UTC)", "BY", "CHANGES", *(["REASON"] if has_reasons else []))
    lines = layout.table(header, cells, session.paint)
    return Screen(text="\n".join(lines) if rows else f"Group '{group}' has no revisions.", data=rows)


def _summary(row: RevisionRow) -> str:
    names = []
    for value in row["changes"]:
        if value["name"] == "Name" and None in (value["old"], value["new"]):
            names.append(f"{'added' if value['new'] else 'deleted'} {value['object']}")
        elif not {f"added {value['object']}", f"deleted {value['object']}"} & {*names}:
            names.append(f"{value['object']}: {value['name'].removeprefix('Parameters/')}")
    more = [f"and {len(names) - NAMES_SHOWN} more"] if names[NAMES_SHOWN:] else []
    text = ", ".join([*names[:NAMES_SHOWN], *more])
    if not row["restores"]:
        return text
    return f"rollback to {row['restores']}" + (f" ({text})" if text else "")


def _revision_screen(session: Session, group: str, rows: Sequence[RevisionRow], number: int) -> Screen:
    row = next((row for row in rows if row["revision"] == number), None)
    if row is None:
        known = ", ".join(str(row["revision"]) for row in rows) or "none"
        raise CommandFailed(
            Win32.NOT_FOUND, f"Group '{group}' has no revision {number}; it has: {known}.", "revision-not-found"
        )
    facts = [
        ("Revision", f"{number}{' (current)' if row['current'] else ''}"),
        ("Outcome", row["outcome"]),
        ("Deployed", f"{render.utc(row['at_ms'])} UTC by {row['author']}" if row["operation"] else ""),
        ("Runs on", ", ".join(instance["node"] for instance in row.get("instances", ()))),
        ("Reason", row["reason"]),
        ("Rollback to", str(row["restores"] or "")),
        ("Error", row["error"]),
    ]
    lines = [*layout.facts(facts, session.paint), "", *preview.difference(session, row["changes"])]
    return Screen(text="\n".join(lines).rstrip(), data=row)


@change("deploy apply")
@argument("file", FILE)
@yaml_file.VARIABLES
@_TIMES
@flag("--prune", "Delete the resources that the file's groups no longer have.")
def apply(
    session: Session,
    file: str,
    var: Sequence[str],
    var_file: str | None,
    min_healthy_s: int | None,
    ready_timeout_s: int | None,
    prune: bool,
) -> Screen:
    """Roll out the groups in a YAML file, and revert them if they fail.

    'cluster deploy FILE' is enough; the FILE - is standard input. New groups are created and started.
    """
    with yaml_file.opened(session, file, var, var_file) as document:
        return _deploy(session, api.deployment.apply(document, min_healthy_s, ready_timeout_s, prune))


@change("deploy set")
@argument("resource", RESOURCE)
@properties.SETTINGS
@option("--unset", PROPERTY, "Reset a private property. Can be repeated.", many=True)
@properties.SECRETS
@_TIMES
def set_(
    session: Session,
    resource: str,
    settings: Sequence[Assigned],
    unset: Sequence[str],
    secret_files: Sequence[str],
    secret: Sequence[str],
    min_healthy_s: int | None,
    ready_timeout_s: int | None,
) -> Screen:
    """Roll out properties of a resource, and revert them if it fails.

    'cluster deploy RESOURCE NAME=VALUE' is enough. The name of a group stands for its resource with these properties.
    """
    if not (settings or secret_files or unset):
        raise UsageError("Give at least one NAME=VALUE.")
    names = [*(setting.name for setting in settings), *unset, *(entry.partition("=")[0] for entry in secret_files)]
    row = _owner_of_properties(session, resource, names)
    values = properties.of_new_object(
        "resource", settings, secret, secret_files, lambda: properties.quantities_of_type(session, row["type"])
    )
    common = [*values.common]
    if values.secret:
        secret_values.check_marks(session, values, ())
        rows = session.call(api.resource.properties(row["name"]))
        marked: Any = next(one["value"] for one in rows if one["name"] == SECRET_PROPERTIES)
        common.append(secret_values.marks_assignment([*marked, *values.secret]))
    based_on = [*session.based_on] if session.level >= EDITS_LEVEL else []
    start = api.deployment.set_properties(
        row["name"], common, [*values.private], min_healthy_s, ready_timeout_s, [*unset] or None, based_on or None
    )
    return _deploy(session, start)


def _owner_of_properties(session: Session, name: str, property_names: Sequence[str]) -> ResourceRow:
    """Return the resource with that name, or the only one in the group with that name that declares these properties.

    A resource with the name of its group, as in a farm, is meant unless it would refuse them and another would not.
    """
    try:
        namesake = session.call(api.resource.status(name))[0]
    except CommandRefused:
        members = [row for row in session.call(api.resource.status()) if row["group"].casefold() == name.casefold()]
        if not members:
            raise
        owners = _declaring(session, members, property_names) or members
        if len(owners) > 1:
            choices = abbreviated([repr(row["name"]) for row in owners], NAMES_SHOWN)
            raise UsageError(f"{name!r} is a group. Name one of its resources instead: {choices}.") from None
        return owners[0]
    if (
        namesake["name"] != namesake["group"]
        or session.call(api.resource_type.types(namesake["type"]))[0]["extensible"]
    ):
        return namesake
    members = [row for row in session.call(api.resource.status()) if row["group"] == namesake["group"]]
    owners = _declaring(session, members, property_names)
    return owners[0] if len(owners) == 1 else namesake


def _declaring(session: Session, rows: Sequence[ResourceRow], property_names: Sequence[str]) -> list[ResourceRow]:
    wanted = {name.partition(".")[0].casefold() for name in property_names}
    return [row for row in rows if wanted <= properties.quantities_of_type(session, row["type"]).keys()]


@change("deploy rollback")
@argument("group", GROUP)
@option("--to", _REVISION, "The revision, from 'cluster deploy history'; by default the previous one.", "revision")
@flag("--restore-secrets", "Also return to the revision's secrets and certificates.")
@_TIMES
def rollback(
    session: Session,
    group: str,
    revision: int | None,
    restore_secrets: bool,
    min_healthy_s: int | None,
    ready_timeout_s: int | None,
) -> Screen:
    """Deploy an earlier revision of a group."""
    chosen = {"restore_secrets": True} if restore_secrets else {}
    return _deploy(session, api.deployment.roll_back(group, revision, min_healthy_s, ready_timeout_s, **chosen))


def _deploy(session: Session, start: Start) -> Screen:
    session.busy("Checking the nodes...")
    planned = operations.plan_of(session, start)
    details = planned["details"]
    for note in planned["notes"]:
        session.note(note)
    if not details["changed"]:
        return Screen(text="Nothing needs to be changed, so nothing was restarted.", data=details)
    if session.whatif:
        return _dry_run(session, planned)
    for warning in planned["warnings"]:
        session.print_warning(f"Warning: {warning}")
    if details["values"]:
        session.progress(screen.printable("\n".join(preview.difference(session, details["values"]))) + "\n")
    for note in planned["notes"]:
        session.announce(note)
    session.tolerates_kills = True
    return operations.run(session, start, lambda row: _deployed(session, row, details))


def _dry_run(session: Session, planned: OperationPreview) -> Screen:
    details = planned["details"]
    head = [f"Nothing was changed. The {planned['description']} would change:", ""]
    checked = [f"Passed on {', '.join(details['checked'])}."] if details["checked"] else []
    sections = [
        ("Order:", details["order"] or ["Nothing would restart."]),
        ("Preflight:", checked),
        ("Checked again after the preparation:", details.get("awaits_preparation", [])),
        ("Warnings:", [*planned["risks"], *planned["warnings"]]),
    ]
    text = preview.paragraphs([*head, *preview.difference(session, details["values"])], sections)
    return Screen(text=text, data={**planned, **details, "done": text})


def _print_warnings(session: Session, groups: Collection[str]) -> None:
    """Print what the deployed resources warn of, such as a check that passes only by a redirect."""
    try:
        resources = session.call(api.resource.status())
    except ClusterError, CommandRefused:
        return  # The deployment has succeeded, and the exit code must say so.
    for resource in resources:
        if resource["group"] in groups:
            texts = [text for row in resource["instances"] or [resource] for text in row.get("warnings", ())]
            for text in dict.fromkeys(texts):
                session.print_warning(screen.printable(f"Warning: {resource['name']}: {text.rstrip('.')}."))


def _deployed(session: Session, row: OperationRow, details: Mapping[str, Any]) -> Screen:
    revisions = row["result"].get("revisions", {})
    _print_warnings(session, revisions)
    lines = []
    for group, number in revisions.items():
        outcome = "is stored, but has not run" if group in row["result"].get("untested", ()) else "is deployed"
        lines.append(f"Revision {number} of group '{group}' {outcome}.")
    data = {**row, "changed": bool(revisions), "revisions": revisions, "values": details["values"]}
    return Screen(text="\n".join(lines) or "Nothing needs to be changed, so nothing was restarted.", data=data)
