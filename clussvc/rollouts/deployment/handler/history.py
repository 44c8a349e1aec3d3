"""The history of a group: its revisions, and the instances that run each."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from clussvc.admin.document.layout import PARAMETERS
from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.deployments import APPLIED, RUNNING, SUCCEEDED, UNTESTED, Revision
from clussvc.model.user_input.file_digests import with_digests
from clussvc.nlb.balancers import has_balancer
from clussvc.rollouts.deployment.handler import revisions
from clussvc.rollouts.deployment.handler.running import as_running, values_in_use
from clussvc.state.constraints.dependencies import instances_or_self
from clussvc.state.resources.known_types import type_of

if TYPE_CHECKING:
    from clussvc.api.results.deployments import RevisionRow


def history_of(config: Config, group: Group) -> list[RevisionRow]:
    """Describe the revisions. Stored changes that wait for a restart are the last, until a deployment includes them."""
    running = as_running(config, config.resources_of(group.id))
    known = revisions.all_revisions(running, group)
    if known and running is not config and not revisions.is_being_deployed(config, group):
        pending = Revision(number=known[-1].number + 1, outcome=APPLIED, content=b"")
        known.append(revisions.with_content(pending, config, group))
    rows = revisions.history_rows(config, revisions.with_present_files(running, group), known)
    contents = {revision.number: revisions.unpack(revision.content) for revision in known}
    # Several revisions may have the same values. The newest that has not failed is meant.
    not_failed = (RUNNING, SUCCEEDED, APPLIED, UNTESTED)
    candidates = sorted(rows, key=lambda row: (row["outcome"] not in not_failed, -row["revision"]))
    for instance in instances_or_self(config, group):
        members = [member for member in config.resources_of(instance.id) if member.persistent_state]
        if instance.owned is None or not members:
            continue
        in_use = [(member, with_digests(values_in_use(config, member))) for member in members]
        for row in candidates:
            content = contents[row["revision"]]
            if row["outcome"] == RUNNING and _lacks_resources(members, content):
                continue
            if all(_matches(config, member, values, content) for member, values in in_use):
                row["instances"].append({"name": instance.name, "node": config.node_name(instance.owned)})
                break
    return rows


def _lacks_resources(members: list[Resource], content: revisions.Content) -> bool:
    started = {member.instance_of or member.id for member in members}
    return any(key and not stored.offline and key not in started for key, stored in content.items())


def _matches(config: Config, member: Resource, values: Mapping[str, Any], content: revisions.Content) -> bool:
    stored = content.get(member.instance_of or member.id)
    if stored is None:
        return False
    if has_balancer([member]):
        return True  # All its hosts change at the end of a deployment.
    recorded = stored.entry.get(PARAMETERS, {})
    plain = {name: list(value) if isinstance(value, tuple) else value for name, value in values.items()}
    names = [name for name in {**recorded, **plain} if not type_of(config, member).state_of(name)]
    return all(recorded.get(name) == plain.get(name) for name in names)
