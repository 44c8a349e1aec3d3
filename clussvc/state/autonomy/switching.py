"""The part of ``apply`` that keeps ``Group.autonomous`` in line with the settings.

A parallel group has the value that its settings call for. An instance gets that value when it is assigned, and keeps it
for the epoch, because the two kinds run in different resource monitors. After a change, each instance is therefore
released and assigned again: at once if quorum has become necessary, and otherwise one at a time.
"""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.groups.events import GroupNeedsQuorum, InstanceRestarting
from clussvc.model.facts.groups.reasons import QuorumNeedChanged
from clussvc.model.index import changed_keys
from clussvc.model.objects.groups import Group, Move
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.records import Record
from clussvc.model.reports import Report, Severity, bad_argument
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state.autonomy.setting import NOT_REQUIRED, obstacle, should_be_autonomous
from clussvc.state.constraints.dependencies import is_wanted
from clussvc.state.result import Accepted, Result, event_records, parent_name, with_groups
from clussvc.state.updates import ReportStates, SetGroupProperties, Update


def enforce_autonomy(before: Config, result: Accepted, update: Update) -> Result:
    """Complete an accepted update, or refuse it if a group with QuorumRequired=0 would need quorum."""
    config = result.config
    records = list(result.records)
    for group in _affected_groups(before, config, update):
        is_autonomous = should_be_autonomous(config, group)
        if group.quorum_required == NOT_REQUIRED and not is_autonomous:
            return _refusal(config, group)
        if is_autonomous != group.autonomous:
            config = with_groups(config, [replace(group, autonomous=is_autonomous)])
            records += _change_events(config, config.groups[group.id])
        for instance in _due_for_restart(config, config.groups[group.id]):
            because = QuorumNeedChanged(group=group.name, needs_quorum=not is_autonomous)
            move = Move(to=instance.owned, cause=MoveCause.OWNERS_CHANGED, because=because)
            config = with_groups(config, [replace(instance, move=move, failover=None)])
            records += _restart_events(config, instance, because)
    return result if config is result.config else Accepted(config=config, records=tuple(records))


def _affected_groups(before: Config, after: Config, update: Update) -> list[Group]:
    groups = after.parallel_groups
    if groups and isinstance(update, ReportStates):
        reported = (after.resources[key] for key in changed_keys(before.resources, after.resources))
        parents = {after.groups[resource.group].instance_of for resource in reported}
        return [group for group in groups if group.id in parents]
    if isinstance(update, SetGroupProperties) and not after.groups[update.group].parallel:
        groups.append(after.groups[update.group])
    return groups


def _refusal(config: Config, group: Group) -> Report:
    return bad_argument(
        "Group {group!r} cannot have QuorumRequired=0 if {obstacle}. Use QuorumRequired=auto, or separate groups.",
        group=group.name,
        obstacle=obstacle(config, group),
    )


def _due_for_restart(config: Config, parent: Group) -> list[Group]:
    instances = config.instances_of(parent.id)
    settled = (instance for instance in instances if instance.owned is not None and instance.move is None)
    outdated = [instance for instance in settled if instance.autonomous != parent.autonomous]
    if not outdated or not parent.autonomous:
        return outdated
    idle = [instance for instance in outdated if not is_wanted(config, instance)]
    if idle or any(_is_restarting(config, instance) for instance in instances):
        return idle
    return [instance for instance in outdated if not maintenance_reason(config, instance)][:1]


def _is_restarting(config: Config, instance: Group) -> bool:
    if instance.move is not None and (instance.owned is not None or instance.move.to is not None):
        return True
    if instance.owned is None or not instance.autonomous:
        return False
    wanted = (resource for resource in config.resources_of(instance.id) if resource.persistent_state)
    return any(resource.state is not ResourceState.ONLINE for resource in wanted)


def _change_events(config: Config, group: Group) -> tuple[Record, ...]:
    reason = obstacle(config, group)
    if not reason:
        return ()
    message = GroupNeedsQuorum(group=group.name, because=reason)
    return event_records(
        "group.needs_quorum", message, kind="group", subject=group.name, because=reason, severity=Severity.WARNING
    )


def _restart_events(config: Config, instance: Group, because: str) -> tuple[Record, ...]:
    if not is_wanted(config, instance):
        return ()
    node = config.node_name(instance.owned)
    message = InstanceRestarting(
        group=instance.name, instance_of=parent_name(config, instance), node=node, because=because
    )
    return event_records("group.restarting", message, kind="group", subject=instance.name, because=because, node=node)
