"""Commands about a group that a hold keeps waiting for an owner that is down."""

from __future__ import annotations

from clussvc.global_update.update import Batch, MoveGroup, Update
from clussvc.model.config import Config, Group
from clussvc.model.holds import held
from clussvc.model.states import MoveCause


def despite_hold(config: Config, group: Group, online: Update) -> Update:
    """The update ``online``, together with a move to any node if the group would otherwise wait for its owner.

    A hold stops only what the cluster does by itself, and this is a command.
    """
    if group.owned is not None or group.owner is None or group.move is not None or not held(config, group):
        return online
    if group.parallel or isinstance(online, Batch):
        return online
    because = "an administrator brings it online during a hold"
    return Batch(
        updates=(online, MoveGroup(group=group.id, to=None, cause=MoveCause.ADMIN, because=because)), whole=True
    )
