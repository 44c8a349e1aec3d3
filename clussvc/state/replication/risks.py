"""The risks for a replicated service: a weaker durability mode, blocked commits, no backups, or deleted kept data."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.index import changed_keys
from clussvc.model.objects.resources import Resource
from clussvc.model.security.risks import NOT_STRICT, Risk, RiskKind
from clussvc.model.states import ResourceState
from clussvc.state.instances import possible_nodes, primary_resources_of, replicas_of
from clussvc.state.replication.exclusions import distant_nodes, exclusions, has_modes
from clussvc.state.replication.strictness import durability_of, without_strict_mode

_BACKUP_PROPERTIES: Final = ("BackupStanza", "BackupCommand", "BackupArchiveCommand")
"""A replica with one of these is backed up."""


def replication_risks(before: Config, after: Config) -> Iterator[Risk]:
    """Yield the risks for the services whose primary or replica resource has other properties afterwards."""
    primaries: dict[str, Resource] = {}
    for key in changed_keys(before.resources, after.resources):
        old, new = before.resources.get(key), after.resources.get(key)
        if old is None or new is None:
            continue
        own = [new] if has_modes(after, new) else [primary for primary, _ in primary_resources_of(after, new)]
        primaries |= {primary.id: primary for primary in own}
        if own and _is_backed_up(old) and not _is_backed_up(new):
            group = after.groups[own[0].group].name
            text = f"{group} would no longer be archived or backed up, so later commits could not be restored."
            yield Risk.of(RiskKind.WEAKENS_PROTECTION, "backups-off", text)
    for primary in primaries.values():
        if has_modes(after, primary) and primary.id in before.resources:
            yield from _mode_risks(before, after, before.resources[primary.id], primary)


def job_risks(job: str, arguments: Mapping[str, object], node: str) -> list[Risk]:
    """Return the risk of a job named ``discard``, which deletes the kept data with a label."""
    if job.rpartition(".")[2] != "discard":
        return []
    text = f"{arguments.get('label', 'The data')} would be deleted permanently on {node}."
    return [Risk.of(RiskKind.LOSES_DATA, "discards-data", text)]


def _is_backed_up(replica: Resource) -> bool:
    return any(replica.private.get(name) for name in _BACKUP_PROPERTIES)


def _mode_risks(before: Config, after: Config, old: Resource, new: Resource) -> Iterator[Risk]:
    group = after.groups[new.group].name
    old_mode, new_mode = durability_of(before, old), durability_of(after, new)
    if new_mode.asynchronous and not old_mode.asynchronous:
        text = f"With asynchronous replication, a failover of {group} loses acknowledged commits."
        yield Risk.of(RiskKind.WEAKENS_PROTECTION, "asynchronous", text)
    elif old_mode.strict and not new_mode.strict:
        text = without_strict_mode(new)
        yield Risk.of(RiskKind.WEAKENS_PROTECTION, NOT_STRICT, text)
    if _blocks_commits(after, new) and not _blocks_commits(before, old):
        text = (
            f"Strict mode would block all commits of {group}. Synchronous replicas required: {new_mode.minimum},"
            f" available: {len(_successors(after, new) & {*new.in_step})}."
        )
        yield Risk.of(RiskKind.STOPS_SERVICE, "commits-blocked", text)
    elif distant_nodes(after, new) and not distant_nodes(before, old):
        text = f"With SameSiteOnly, the other site takes {group} over only by force, which can lose commits."
        yield Risk.of(RiskKind.WEAKENS_PROTECTION, "same-site-only", text)
    elif _successors(before, old) and not _successors(after, new):
        yield Risk.of(RiskKind.WEAKENS_PROTECTION, "no-successor", f"{group} would have no replica that can take over.")


def _successors(config: Config, primary: Resource) -> set[NodeId]:
    """Return the nodes besides the owner that may join the synchronous set."""
    replicas = replicas_of(config, primary)
    parent = config.groups[replicas[0].group].instance_of if replicas else None
    nodes = set() if parent is None else set(possible_nodes(config, parent))
    return nodes - exclusions(config, primary).keys() - {config.groups[primary.group].owned}


def _blocks_commits(config: Config, primary: Resource) -> bool:
    in_sync = _successors(config, primary) & {*primary.in_step}
    return primary.state is ResourceState.ONLINE and len(in_sync) < durability_of(config, primary).minimum
