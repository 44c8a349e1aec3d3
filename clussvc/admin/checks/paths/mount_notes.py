"""Warnings about the paths that a change leaves unprotected."""

from __future__ import annotations

from typing import Final

from clussvc.diagnostics.validate.mount_points import mount_findings
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.index import changed_keys
from clussvc.model.problems import Level
from clussvc.state import updates
from clussvc.state.apply.entry import config_after

NOTES_MAX: Final = 10
_RELEVANT: Final = (updates.CreateResource, updates.SetResourceProperties, updates.AddDependency, updates.MoveResource)


def mount_notes(config: Config, update: updates.Update, proposer: NodeId) -> list[str]:
    """Return the warnings that validation would have after the update, and does not have now."""
    if not any(isinstance(part, _RELEVANT) for part in updates.flattened(update)):
        return []
    after = config_after(config, update, proposer, 0)
    changed = changed_keys(config.resources, after.resources)
    groups = {state.resources[key].group for state in (config, after) for key in changed if key in state.resources}
    if not groups:
        return []
    warnings = [finding for finding in mount_findings(after, groups) if finding.level is not Level.PASS]
    known = {finding.sentence for finding in mount_findings(config, groups)} if warnings else set()
    return [finding.with_next_step for finding in warnings if finding.sentence not in known][:NOTES_MAX]
