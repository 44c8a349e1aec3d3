"""Replay of log entries that were written below functional level 4.

Today's handlers do the work. Around each of them, this module supplies the types that the level had compiled in, lets
:mod:`.old_rules` refuse or correct what the level decided differently, and takes back the effects in :mod:`.lacks`.
An entry is accepted or refused as it was then, and leads to the same configuration. Only the wording differs, so the
digest may differ too.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from clussvc.migrations.configuration import lacks, old_rules
from clussvc.migrations.configuration.level0 import LEVEL0_TYPES
from clussvc.model.config import Config
from clussvc.model.index import changed_keys
from clussvc.model.levels import LEVEL_MIN
from clussvc.model.resources.resource_type import RegisteredType
from clussvc.state import updates
from clussvc.state.apply.constraints import enforce_constraints
from clussvc.state.apply.entry import (
    Applied,
    apply,
    apply_update,
    apply_with,
    cluster_exists,
    with_consequences,
)
from clussvc.state.format_versions import later_defaults
from clussvc.state.result import Accepted, Result
from clussvc.state.updates import Proposal, Update

_TYPE_UPDATES = (updates.SetLevel, updates.RegisterType, updates.DeleteType, updates.SetTypeProperties)


def apply_stored(config: Config | None, proposal: Proposal) -> Applied:
    """Apply a stored entry at any level. The result has the level that the cluster had after that entry."""
    if config is not None and config.level >= LEVEL_MIN:
        return apply(config, proposal)
    applied = apply_with(_apply_update, config, proposal)
    if applied.config.level or not applied.config.changes:
        return applied
    # Level 0 kept no audit trail.
    records = tuple(replace(record, changes=(), number=0) for record in applied.records)
    return replace(applied, config=replace(applied.config, changes=0), records=records)


def _apply_update(config: Config, update: Update, proposal: Proposal) -> Result:
    if isinstance(update, updates.CreateCluster) and not cluster_exists(config) and update.level < LEVEL_MIN:
        return old_rules.create_cluster(update, proposal)
    is_general = isinstance(update, (updates.Batch, updates.CreateCluster)) or not cluster_exists(config)
    if is_general or config.level >= LEVEL_MIN:
        return apply_update(config, update, proposal)
    typed = config if isinstance(update, _TYPE_UPDATES) else replace(config, types=_types_of(config))
    result = old_rules.handle(typed, update, proposal.at_ms)
    if not isinstance(result, Accepted):
        return result
    result = with_consequences(typed, result, update)
    if config.level >= 2:
        result = enforce_constraints(typed, result, update, proposal.at_ms)
    after = result.config if typed is config else replace(result.config, types=config.types)
    later_events = [name for since, names in lacks.EVENTS.items() if config.level < since for name in names]
    records = tuple(record for record in result.records if record.name not in later_events)
    return Accepted(config=_without_later_effects(config, after, update), records=records)


def _types_of(config: Config) -> Mapping[str, RegisteredType]:
    """Return the types as ``apply`` saw them at the configuration's level."""
    types = dict(config.types or LEVEL0_TYPES)
    for name in {*lacks.CAPABILITIES, *lacks.PATHS, *lacks.STANDS_FOR} if config.types else ():
        known = types.get(name.casefold())
        if known is None or known.declaration.package or known.declaration.api_version:
            continue
        info = replace(known.declaration, stands_for=lacks.STANDS_FOR.get(name, ""))
        if config.level >= 2 and name in lacks.CAPABILITIES:
            info = replace(info, capabilities=(lacks.CAPABILITIES[name],))
        if config.level >= 2 and name in lacks.PATHS:
            private = (replace(one, syntax="path") if one.name == lacks.PATHS[name] else one for one in info.private)
            info = replace(info, private=tuple(private))
        types[name.casefold()] = replace(known, declaration=info)
    return types


def _without_later_effects(before: Config, after: Config, update: Update) -> Config:
    """Give the fields that the level left alone their former values, or their defaults in a new object."""
    effects = lacks.EFFECTS.get(type(update), {})
    values = {name: getattr(before, name) for name in lacks.lacking(lacks.FIELDS, before.level, "")}
    for section in ("nodes", "groups", "resources"):
        names = lacks.lacking(lacks.FIELDS, before.level, section) + lacks.lacking(effects, before.level, section)
        old, new = getattr(before, section), getattr(after, section)
        changed = (key for key in changed_keys(old, new) if key in new)
        if restored := {key: _restored(new[key], old.get(key), names) for key in changed}:
            values[section] = {**new, **restored}
    return replace(after, **values)


def _restored(new: Any, old: Any, names: list[str]) -> Any:
    if old is not None:
        return replace(new, **{name: getattr(old, name) for name in names})
    defaults = later_defaults(type(new))  # type: ignore[arg-type]  # classes can be hashed
    return replace(new, **{name: defaults[name] for name in names if name in defaults})
