"""What the PostgreSQL types have to say about a change, and what the server needs from the host."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from clussvc.model.resources.config_check import Remark
from clussvc.model.resources.data.durability import node_entries
from clussvc.model.security.risks import RiskKind
from clussvc.model.suggestions import command
from clussvc.plugin.sdk.change_checks import access_verdicts
from clussvc.resources.types.postgresql.backup.pgbackrest import pairs
from clussvc.resources.types.postgresql.config.openings import hba_openings
from clussvc.resources.types.postgresql.values import lacks_sslmode
from clussvc.state.hooks.results import HostServer, Verdict
from clussvc.state.hooks.views import Change, ResourceView, Values

HOST_SERVER: Final = HostServer(name="PostgreSQL", units=("postgresql.service",), programs=("postgres",))
_NODE_LISTS: Final = ("NeverSynchronous", "NeverPromoted", "Delays")


def node_list_verdicts(change: Change) -> Iterator[Verdict]:
    """Refuse a new value that names an unknown node."""
    resource = change.new
    nodes = [node.name for node in resource.cluster.nodes]
    for name in filter(change.sets, _NODE_LISTS):
        allowed = {*map(str.casefold, nodes), *node_entries(change.old_stored, name)}
        if unknown := node_entries(resource.values, name).keys() - allowed:
            yield Verdict.refusal(name, f"there is no node {min(unknown)!r}. Use {', '.join(nodes)}")


def replica_verdicts(change: Change) -> Iterator[Verdict]:
    """Judge Access, point out risky values, and describe a change of Settings that a reload may not apply."""
    yield from access_verdicts(change, hba_openings)
    yield from _slot_risks(change)
    yield from _source_risks(change)
    yield from map(Verdict.note, _risk_notes(change))
    if "Settings" in change.changed and not change.needs_restart and Remark.RELOADS not in change.remarks:
        yield from map(Verdict.effect, _restart_notes(change.new, change.remarks))


def _slot_risks(change: Change) -> Iterator[Verdict]:
    if change.old is None:
        return
    for slot in change.old.items("PhysicalSlots"):
        if slot not in change.new.items("PhysicalSlots"):
            text = f"The WAL that the consumer of {slot} has not received would no longer be kept for it."
            yield Verdict.risk("", text, RiskKind.LOSES_DATA, code="slot-dropped")
    if change.old.values.get("LogicalSlots") and not change.new.values.get("LogicalSlots"):
        text = "The next failover or switchover would lose the logical slots."
        yield Verdict.risk("", text, RiskKind.WEAKENS_PROTECTION, code="slots-not-synchronized")


def _source_risks(change: Change) -> Iterator[Verdict]:
    old = change.old.text("Source") if change.old else ""
    if lacks_sslmode(change.new.text("Source")) and not lacks_sslmode(old):
        reason = "without sslmode, the database can travel unencrypted; add sslmode=require, or sslmode=disable"
        yield Verdict.risk("Source", reason, RiskKind.WEAKENS_PROTECTION, code="source-unencrypted")


def _risk_notes(change: Change) -> Iterator[str]:
    replica = change.new
    if _has_archive_command(replica.stored) and not _has_archive_command(change.old_stored):
        group = next((primary.group for primary in replica.primaries()), "GROUP")
        setup = command("postgresql", "setup-backups", group, "--command", "BACKUP", "--archive-command", "ARCHIVE")
        yield (
            "An archive_command in Settings also runs on a replica that is promoted by hand, whose WAL would mislead a "
            f"restore. To prevent that, remove it and run: {setup}"
        )
    if "Delays" in change.changed and replica.items("Delays"):
        yield (
            "After a restart or a change of primary, a delayed replica receives no WAL until it has replayed what it "
            f"has. KeepMB ({replica.number('KeepMB')}) must hold the WAL of a whole delay."
        )


def _has_archive_command(values: Values) -> bool:
    return any(name.lower() == "archive_command" and value for name, value in pairs(values, "Settings").items())


def _restart_notes(replica: ResourceView, remarks: Mapping[Remark, str]) -> Iterator[str]:
    primary = next((primary for primary in replica.primaries() if primary.online), None)
    lowered, restarted = remarks.get(Remark.LOWERED), remarks.get(Remark.SERVER_RESTART)
    if restarted:
        note = f"The replicas of {replica.name!r} restart automatically, one after the other, to apply {restarted}."
        if primary is not None and not lowered:
            note += f" The primary then needs a switchover: {command('group', 'move', primary.group)}"
        yield note
    if lowered:
        step = f": {primary.restart_advice()}" if primary is not None else " once it runs."
        yield (
            f"Lowering {lowered} needs a restart of the primary on its node, not a switchover. The replicas then "
            f"restart automatically. Restart the primary{step}"
        )
    if not lowered and not restarted:
        yield f"Resource {replica.name!r} reloads Settings now. Status will name any setting that needs a restart."
