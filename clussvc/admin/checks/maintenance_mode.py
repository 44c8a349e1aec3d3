"""Handling of /online for a group that is in maintenance mode (``/hold``) and whose owner is down."""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.facts.groups.reasons import StartedInMaintenance
from clussvc.model.objects.groups import Group
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.states import MoveCause
from clussvc.state.updates import Batch, MoveGroup, Update


def online_during_maintenance(config: Config, group: Group, online: Update) -> Update:
    """Return the update ``online``, together with a move to any node if the group would otherwise wait for its owner.

    Maintenance mode suspends only automatic actions, not an administrator's commands.
    """
    if (
        group.owned is not None
        or group.owner is None
        or group.move is not None
        or not maintenance_reason(config, group)
    ):
        return online
    if group.parallel or isinstance(online, Batch):
        return online
    because = StartedInMaintenance()
    return Batch(
        updates=(online, MoveGroup(group=group.id, to=None, cause=MoveCause.ADMIN, because=because)), whole=True
    )
