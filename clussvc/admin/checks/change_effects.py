"""Notes on what a change of private properties does to a running resource, and on what must change with it."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final

from clussvc.diagnostics.rules.primary_address import REPLICA_TYPE, address_mismatches
from clussvc.diagnostics.snapshot import restart_command
from clussvc.diagnostics.validate.share_overlaps import state_findings
from clussvc.global_update.instances import primary_resources_of, resource_instances
from clussvc.global_update.result import with_resources
from clussvc.model.config import Config, Resource
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.operations import OPERATIONS_LEVEL
from clussvc.model.reports import Report, bad_argument
from clussvc.model.resources.config_check import Remark
from clussvc.model.resources.resource_type import TypeDeclaration, complete_private
from clussvc.model.resources.traits import Capability
from clussvc.model.states import ResourceState
from clussvc.model.suggestions import command
from clussvc.model.user_input.programs import RELOAD_REQUEST, RELOAD_SIGNAL, RELOADED_ON_REQUEST
from clussvc.nlb.balancers import MASTER_REMEDY, master_problem
from clussvc.nlb.config.properties import AGREED_PROPERTIES, RESTART_PROPERTIES
from clussvc.nlb.config.properties import TYPE_NAME as BALANCING
from clussvc.resources.check_policy import needs_trial
from clussvc.resources.known_types import find_type

_DECIDED_BY: Final = {"Generic Script": "script", "OCF Agent": "agent"}
"""The built-in types whose ability to reload depends on a program of the administrator."""


def effect_notes(config: Config, desired: Resource, remarks: Mapping[Remark, str]) -> Iterator[str]:
    """Yield notes on when the new values of a resource take effect. ``remarks`` are those of its checker."""
    for kind in (Remark.WARNING, Remark.UNSAFE):
        if kind in remarks:
            yield f"Resource {desired.name!r}: {remarks[kind]}."
    resource, info = config.resources.get(desired.id), find_type(config, desired.type)
    yield from _share_notes(config, resource, desired)
    if resource is None or info is None:
        return
    running = [each for each in (resource, *resource_instances(config, resource)) if each.state is ResourceState.ONLINE]
    old, new = complete_private(info, resource.private), complete_private(info, desired.private)
    changed = [name for name in {**old, **new} if old.get(name) != new.get(name)]
    if not running or not changed or changed == [RELOAD_REQUEST]:
        return
    subject, names = f"Resource {resource.name!r}", ", ".join(changed)
    restart = restart_command(config, resource)
    decider = _DECIDED_BY.get(resource.type, "type" if info.package and not info.declares_reloading else "")
    if resource.type == BALANCING:
        yield from _farm_notes(config, desired, changed)
    elif info.property_named(RELOAD_REQUEST) and new.get(RELOAD_SIGNAL) and set(changed) <= set(RELOADED_ON_REQUEST):
        yield f"{subject} needs a reload to apply {names}: {command('resource', 'reload', resource.name)}"
    elif Remark.CANNOT_RELOAD in remarks or (not decider and info.needing_restart(changed)):
        undone = all(any(each.awaits_restart_for(name) for each in running) for name in changed)
        unless = " No restart is needed if you have changed it back to the value in use." if undone else ""
        step = "" if Remark.WARNING in remarks else f" To restart it: {restart}"
        if step and config.level >= OPERATIONS_LEVEL and _is_application(info):
            unless += " 'cluster deploy' would make such a change and restart, and revert it if it fails."
        yield f"{subject} needs a restart to apply {names}.{unless}{step}"
    elif decider and Remark.RELOADS not in remarks:
        yield (
            f"{subject} applies {names} now if its {decider} accepts the reload. If status shows 'restart pending' "
            f"instead, run: {restart}"
        )
    elif resource.type == REPLICA_TYPE and "Settings" in changed and Remark.RELOADS not in remarks:
        yield from _server_restart_notes(config, resource, remarks)
    elif Capability.CHECK in info.capabilities and needs_trial(old, new):
        yield (
            f"{subject} applies {names} now where the changed check passes. Where it does not, an online check keeps "
            "the previous values, and status reports that."
        )
    else:
        yield f"{subject} applies {names} now, without a restart."


def reload_refusal(config: Config, resource: Resource) -> Report | None:
    """Refuse a reload that would do nothing."""
    info = find_type(config, resource.type)
    members = resource_instances(config, resource) or (resource,)
    has_changed_files = any(member.awaits_restart_for(name) for member in members for name in RELOADED_ON_REQUEST)
    if info is None or not info.property_named(RELOAD_REQUEST):
        problem = "is not a program or container. Other types reload changed properties by themselves, if they can"
    elif resource.instance_of is not None:
        problem = (
            f"is one instance, and all reload together. Give the name {config.resources[resource.instance_of].name!r}"
        )
    elif not (has_changed_files or any(resource.private.get(name) for name in RELOADED_ON_REQUEST)):
        problem = f"has no {RELOAD_SIGNAL}. Set the one that its program expects, such as SIGHUP, or restart it"
    elif not any(member.state in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING) for member in members):
        problem = "is not running. Start it instead"
    else:
        return None
    return bad_argument("Resource {name!r} cannot be reloaded: it {problem}.", name=resource.name, problem=problem)


def _is_application(info: TypeDeclaration) -> bool:
    """Return whether the type runs a program of the user's choice, for which there are releases."""
    return any(info.property_named(name) for name in ("CommandLine", "Image", "ServiceName"))


def _farm_notes(config: Config, farm: Resource, changed: list[str]) -> Iterator[str]:
    """Describe the restart that a change of a load-balanced cluster needs. Most changes need none."""
    names = [name for name in changed if name in RESTART_PROPERTIES]
    if not names:
        return
    together = config.level < 2 or any(name in AGREED_PROPERTIES for name in names)
    order = "together, which interrupts all clients briefly" if together else "one at a time"
    if problem := master_problem(with_resources(config, [farm]), farm):
        yield f"{problem} {MASTER_REMEDY}"
    yield (
        f"Resource {farm.name!r} needs a restart to apply {', '.join(names)}, unless its hosts already run that way. "
        f"They restart {order}: {restart_command(config, farm)}"
    )


def _share_notes(config: Config, before: Resource | None, after: Resource) -> Iterator[str]:
    """Yield the warnings about a change of an SMB or NFS server or share."""
    if after.type in ("File Server", "File Share"):
        yield from _module_option_notes(before, after)
    if before is not None and after.type == "NFS Share":
        yield from _anonymous_user_notes(after.name, before.private, after.private)
    if before is not None and after.type in ("File Server", "File Share", "NFS Share", "Kernel NFS Share"):
        changed = with_resources(config, [after])
        old, new = ([*state_findings(each, [*each.resources_of(after.group)])] for each in (config, changed))
        yield from (each.with_next_step for each in new if each not in old)


def _module_option_notes(before: Resource | None, after: Resource) -> Iterator[str]:
    """Advise a test of new options of Samba's modules. ``testparm`` accepts any, and so does the health check."""
    old, new = _items(before.private if before else {}, "Settings"), _items(after.private, "Settings")
    if names := [found[1] for line in new if line not in old and (found := re.match(r"\s*(\w+:[^=]*?)\s*=", line))]:
        yield f"Resource {after.name!r}: Samba cannot check {', '.join(names)}. Connect to a share to test the change."


def _items(values: Mapping[str, PropertyValue], name: str) -> tuple[str, ...]:
    found = values.get(name)
    return found if isinstance(found, tuple) else ()


def _anonymous_user_notes(
    name: str, old: Mapping[str, PropertyValue], new: Mapping[str, PropertyValue]
) -> Iterator[str]:
    """Warn when an NFS share changes between Access and ShareAccess, which have different anonymous users."""
    before, after = _shares_with_own_access(old), _shares_with_own_access(new)
    for share in sorted(before.keys() & after.keys()):
        if after[share] and not before[share] and "anonuid=" not in after[share]:
            yield (
                f"Resource {name!r}: the anonymous user of /{share}, which root on a client becomes, changes from "
                "4294967294 to 65534. If it owns files, add anonuid=4294967294,anongid=4294967294 to the options."
            )
        elif before[share] and not after[share] and "anonuid=4294967294" not in before[share]:
            yield (
                f"Resource {name!r}: the anonymous user of /{share}, which root on a client becomes, changes to "
                "4294967294. If the previous one owns files, change their owner, or keep ShareAccess."
            )


def _shares_with_own_access(values: Mapping[str, PropertyValue]) -> dict[str, str]:
    """Return each share of an NFS Share with its item of ShareAccess, which may be empty."""
    access, further = _items(values, "ShareAccess"), _items(values, "FurtherShares")
    own = {item.split()[0].strip("/"): item for item in access if item.strip()}
    names = (str(values.get("ShareName") or ""), *(each.partition("=")[0].strip() for each in further))
    return {name.strip("/"): own.get(name.strip("/"), "") for name in names if name}


def _server_restart_notes(config: Config, replica: Resource, remarks: Mapping[Remark, str]) -> Iterator[str]:
    """Describe a change of PostgreSQL settings that a reload may not apply."""
    primary = next((each for each, _ in primary_resources_of(config, replica)), None)
    lowered, restarted = remarks.get(Remark.LOWERED), remarks.get(Remark.SERVER_RESTART)
    has_primary = primary is not None and primary.state is ResourceState.ONLINE
    if restarted:
        note = f"The replicas of {replica.name!r} restart automatically, one after the other, to apply {restarted}."
        if primary is not None and has_primary and not lowered:
            switchover = command("group", "move", config.groups[primary.group].name)
            note += f" The primary then needs a switchover: {switchover}"
        yield note
    if lowered:
        step = f": {restart_command(config, primary)}" if primary is not None and has_primary else " once it runs."
        yield (
            f"Lowering {lowered} needs a restart of the primary on its node, not a switchover. The replicas then "
            f"restart automatically. Restart the primary{step}"
        )
    if not lowered and not restarted:
        yield f"Resource {replica.name!r} reloads Settings now. Status will name any setting that needs a restart."


def mismatch_notes(before: Config, after: Config) -> list[str]:
    """Return a warning for each database whose replicas this change points away from the primary's address."""
    if after is before:
        return []
    known = {each.cause for each in address_mismatches(before)}
    notes = []
    for each in address_mismatches(after):
        if each.cause in known:
            continue
        remedy, old = each.remedy, before.resources.get(each.address.id)
        if old is not None and old.private.get("Address") == each.address.private["Address"]:
            wanted = each.replica.private["LeaderAddress"]
            remedy = command("resource", "set", each.address.name, f"Address={wanted}")
        notes.append(
            f"After this change, {each.cause}. The replicas cannot reach the primary while the addresses in use "
            f"differ, and the database cannot fail over. Change both: {remedy}"
        )
    return notes
