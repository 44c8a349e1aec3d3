"""Creates a group, empty or with the resources of a template."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from clussvc import api
from clussvc.api.requests import Change
from clussvc.model.messages import Message, Suggestion
from clussvc.model.suggestions import command
from cluster_cli.commands import common, secret_values
from cluster_cli.commands.secret_values import Values
from cluster_cli.output import tables
from cluster_cli.output.render import Screen
from cluster_cli.session import CommandFailed, Session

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
    session: Session, name: str, node: str | None, values: Values, template: str, given: Mapping[str, str]
) -> Screen:
    """Create a group with a whole service. ``given`` has the template's values, which ``values.secret`` may name."""
    secrets = [given.get(secret.casefold(), "") for secret in values.secret]
    if not all(secrets):
        raise CommandFailed(87, f"Only values of the template can be secret: {', '.join(given)}.", "bad-argument")
    resources = secret_values.marked_by_value(_resources(session, name, template, given), secrets)
    session.progress(f"Creating resource group '{name}'...\n")
    session.change_many([api.group.create(name, node), *resources, *_properties(name, values)])
    common.wait_for_outcome(session, "group move", name, PLACED_WAIT_S)
    others = [change.argument("name") for change in resources if change.is_a(api.group.create)]
    return _created_screen(session, name, others)


def _properties(name: str, values: Values) -> list[Change]:
    changes = [api.group.set_properties(name, [*values.common], [])] if values.common else []
    return changes + ([api.group.set_private(name, [*values.private], [])] if values.private else [])


def _resources(session: Session, name: str, template_name: str, given: Mapping[str, str]) -> list[Change]:
    from cluster_cli import templates
    from cluster_cli.templates import level_1

    template, level = templates.find(template_name), session.level
    changes = template.resources_for(name, given, level=level)
    if any(group.shared for group in template.groups):
        template.check_shared_groups(name, given, [group["name"] for group in session.call(api.group.status())])
    if level < 2:
        level_1.refuse_subnets(changes)
        changes = changes if "log" in given else [*map(level_1.without_log_file, changes)]
    return templates.with_mirror(session, changes, given)


def _created_screen(session: Session, name: str, other_groups: Sequence[str]) -> Screen:
    """Show the group, its resources, the validation findings, and the next step."""
    groups = session.call(api.group.status(name))
    resources = [row for row in session.call(api.resource.status()) if row["group"].casefold() == name.casefold()]
    findings = session.call(api.insight.validate([name, *other_groups])) if session.has_insight else []
    advice = "Bring it online with: {start}. Check again with: {check}"
    if any(finding["level"] == "fail" for finding in findings):
        advice = "Fix the problems above, and check again with: {check}. Then bring it online with: {start}"
    session.advise(Message(advice, start=Suggestion("group start", name), check=command("validate", name)))
    parts = [] if session.linux else [tables.of(session, "group", groups), ""]
    parts += [tables.of(session, "resource", resources), "", *(tables.text(finding["text"]) for finding in findings)]
    return Screen(text="\n".join(parts).rstrip(), data=[{**groups[0], "made": resources, "findings": findings}])
