"""The revision of an abandoned deployment. Its values may be configured, although they have never passed."""

from __future__ import annotations

from clussvc.api.engine.leftovers import ABANDONED
from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.operations import find_operation
from clussvc.model.resources.deployments import Revision


def abandoned_revision(config: Config, group: Group) -> Revision | None:
    """Return the group's latest revision if its deployment was abandoned, and that problem is still open."""
    if not group.revisions:
        return None
    latest = group.revisions[-1]
    operation = find_operation(config.operations, latest.operation)
    if operation is None or not operation.needs_attention:
        return None
    error = operation.progress.error
    return latest if error is not None and error.code == ABANDONED else None
