"""Conversion of a stored configuration to the newest functional level."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from clussvc.api.engine.leftovers import abandoned_progress
from clussvc.migrations.configuration.fence_fallbacks import keep_fallbacks
from clussvc.migrations.configuration.old_rules import with_former_guarantee
from clussvc.migrations.sentences.replicas import NOT_CAUGHT_UP
from clussvc.migrations.sentences.translation import as_of_level_4
from clussvc.model.config import Config
from clussvc.model.ids import NodeId, RequestId
from clussvc.model.levels import LEVEL_MAX, LEVEL_MIN
from clussvc.model.objects.resources import Resource
from clussvc.model.operations import running
from clussvc.model.records import Record
from clussvc.model.resources.replicas import WalHistory
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.state.apply.entry import apply_update, bounded_records
from clussvc.state.apply.operations import save_operation
from clussvc.state.result import Accepted, with_resources
from clussvc.state.updates import Proposal, SaveOperation, SetLevel

FORMER_NOT_CAUGHT_UP: Final = "has not caught up with the present leader"
"""NOT_CAUGHT_UP below level 2."""
INCOMPATIBLE_OPERATIONS: Final = ("Patch.", "Deployment.")
"""The prefixes of the kinds whose state below level 4 may lack what today's steps rely on."""


def upgrade(config: Config, types: Sequence[TypeDeclaration]) -> Accepted:
    """Return the configuration at the newest level, with the events of that. ``types`` are the built-in ones."""
    if config.level >= LEVEL_MAX:
        return Accepted(config=config)
    records: list[Record] = []
    if config.level < LEVEL_MIN:
        fencing = keep_fallbacks(config, types)
        operations = _abandon_operations(fencing.config)
        records += (*fencing.records, *operations.records)
        config = with_resources(operations.config, _converted_primaries(config))
        config = replace(with_former_guarantee(config), level=LEVEL_MIN)
    update = SetLevel(level=LEVEL_MAX, types=tuple(types))
    proposal = Proposal(request=RequestId("upgrade"), proposer=NodeId(0), at_ms=0, update=update)
    raised = apply_update(_with_declarations(as_of_level_4(config), types), update, proposal)
    assert isinstance(raised, Accepted), raised
    announcement, *others = (replace(record, because="the stored data were converted") for record in raised.records)
    return Accepted(config=raised.config, records=bounded_records([announcement, *records, *others]))


def _with_declarations(config: Config, types: Sequence[TypeDeclaration]) -> Config:
    """Replace the declarations of the built-in types. A package keeps a type that has the name of a new one."""
    registered = dict(config.types)
    for info in types:
        known = registered.get(info.name.casefold())
        if known is None or known.declaration.package or info.package:
            continue
        if known.declaration.version <= info.version:
            registered[info.name.casefold()] = replace(known, declaration=info)
    return replace(config, types=registered)


def _converted_primaries(config: Config) -> Iterator[Resource]:
    """Yield the primary resources with today's status texts, and with the history that they lacked below level 2.

    Without a history, forced quorum would trust a synchronous set that may be outdated, and promote a stale replica.
    """
    for primary in config.resources.values():
        statuses = tuple(
            replace(status, words=NOT_CAUGHT_UP) if status.words == FORMER_NOT_CAUGHT_UP else status
            for status in primary.standings
        )
        history = primary.history
        if primary.type == "PostgreSQL Leader" and primary.in_step and history is None:
            # No promotion has used a higher timeline: each had the number of the first one, plus its term.
            history = WalHistory(allotted=int(str(primary.private.get("Timeline", 1))) + primary.term)
        if (statuses, history) != (primary.standings, primary.history):
            yield replace(primary, standings=statuses, history=history)


def _abandon_operations(config: Config) -> Accepted:
    """End the operations that cannot continue, and their revisions. Each lists what it leaves behind."""
    records: list[Record] = []
    for operation in running(config.operations):
        if operation.kind.startswith(INCOMPATIBLE_OPERATIONS):
            progress = abandoned_progress(config, operation, "the cluster was upgraded from a release that is too old")
            update = SaveOperation(number=operation.number, version=operation.version, progress=progress)
            result = save_operation(config, update, operation.started_ms)  # The conversion reads no clock.
            assert isinstance(result, Accepted), result
            config = result.config
            records += result.records
    return Accepted(config=config, records=tuple(records))
