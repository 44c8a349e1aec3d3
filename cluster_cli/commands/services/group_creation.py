"""Creates a group, empty or with the resources of a template."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.api.requests import Change
from clussvc.api.support.arguments import Assigned
from clussvc.model.errors import ClusterError
from clussvc.model.messages import Message, Suggestion
from clussvc.model.suggestions import command
from clussvc.model.win32 import Win32
from clussvc.plugin.commands import secret_values
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.secret_values import Values
from clussvc.plugin.commands.session import STATUS_RESOURCE_FAILED, CommandFailed, Session
from clussvc.resources.manifests import PACKAGES
from cluster_cli import commands
from cluster_cli.commands import common
from cluster_cli.output import tables

PLACED_WAIT_S: Final = 2.0
"""How long the command waits for the new group's first owner. If no node is up, it stays without one."""


def empty(session: Session, name: str, node: str | None, values: Values) -> Screen:
    """Create a group without resources."""
    values = secret_values.for_new_object(session, values)
    session.progress(f"Creating resource group '{name}'...\n")
    session.change_all([api.group.create(name, node), *_properties(name, values)])
    common.wait_for_outcome(session, "group move", name, PLACED_WAIT_S)
    return common.table(session, "group", name)


def from_template(
    session: Session,
    name: str,
    node: str | None,
    values: Values,
    template: str,
    given: Mapping[str, str],
    *,
    start: bool = False,
    lists: Sequence[Assigned] = (),
) -> Screen:
    """Create a group with a whole service. ``given`` has the template's values, which ``values.secret`` may name."""
    secrets = [given.get(secret.casefold(), "") for secret in values.secret]
    if not all(secrets):
        raise CommandFailed(
            Win32.INVALID_PARAMETER, f"Only values of the template can be secret: {', '.join(given)}.", "bad-argument"
        )
    resources = secret_values.marked_by_value(_resources(session, name, template, given, lists), secrets)
    session.progress(f"Creating resource group '{name}'...\n")
    session.change_many([api.group.create(name, node), *resources, *_properties(name, values)])
    if start and session.whatif:
        session.change(api.group.online(name))
    common.wait_for_outcome(session, "group move", name, PLACED_WAIT_S)
    others = [change.argument("name") for change in resources if change.is_a(api.group.create)]
    try:
        findings = _findings(session, [name, *others])
    except ClusterError, CommandRefused:
        advice = "Group '{name}' was created, but not validated or started. Check it with: {check}"
        session.advise(Message(advice, name=name, check=command("validate", name)))
        raise
    if not start:
        return _created_screen(session, name, findings)
    if any(finding["level"] == "fail" for finding in findings):
        failure = f"Group '{name}' was created, but not started, because it failed validation."
        return replace(_created_screen(session, name, findings), status=STATUS_RESOURCE_FAILED, failure=failure)
    for finding in findings:
        # The template's other groups are starting now, which is no longer news when this command returns.
        if finding["level"] == "warning" and finding.get("code") != "group-starting":
            session.note(finding["text"])
    return commands.group.start(session, name, all_=False, node=None, on=None)


def _properties(name: str, values: Values) -> list[Change]:
    changes = [api.group.set_properties(name, [*values.common], [])] if values.common else []
    return changes + ([api.group.set_private(name, [*values.private], [])] if values.private else [])


def _resources(
    session: Session, name: str, template_name: str, given: Mapping[str, str], lists: Sequence[Assigned]
) -> list[Change]:
    from clussvc.plugin.commands import templates
    from cluster_cli.commands.services import template_changes

    template = templates.Templates(PACKAGES).find(template_name)
    given = template_changes.with_former_defaults(session, template, name, given)
    nodes = [row["name"] for row in session.call(api.node.status())] if template.takes_nodes else []
    changes = template.resources_for(name, given, lists=lists, nodes=nodes)
    if any(group.shared for group in template.groups):
        template.check_shared_groups(name, given, [group["name"] for group in session.call(api.group.status())])
    return template_changes.with_mirror(session, template, changes, given)


def _findings(session: Session, groups: Sequence[str]) -> Sequence[Mapping[str, Any]]:
    return session.call(api.insight.validate([*groups]))


def _created_screen(session: Session, name: str, findings: Sequence[Mapping[str, Any]]) -> Screen:
    """Show the group, its resources, the validation findings, and the next step."""
    groups = session.call(api.group.status(name))
    resources = [row for row in session.call(api.resource.status()) if row["group"].casefold() == name.casefold()]
    advice = "Bring it online with: {start}. Check again with: {check}"
    if any(finding["level"] == "fail" for finding in findings):
        advice = "Fix the problems above, and check again with: {check}. Then bring it online with: {start}"
    session.advise(Message(advice, start=Suggestion("group start", name), check=command("validate", name)))
    parts = [] if session.linux else [tables.of(session, "group", groups), ""]
    parts += [tables.of(session, "resource", resources), "", *(layout.text(finding["text"]) for finding in findings)]
    return Screen(text="\n".join(parts).rstrip(), data=[{**groups[0], "made": resources, "findings": findings}])
