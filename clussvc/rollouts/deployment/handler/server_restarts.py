"""Asks a replica's node whether a reload is enough for the settings that an instance is about to get."""

from __future__ import annotations

import contextlib
from dataclasses import replace
from typing import TYPE_CHECKING

from clussvc.admin.access import ClusterAccess
from clussvc.groups.config_checks import check_on
from clussvc.model.errors import ClusterError
from clussvc.model.objects.groups import Group
from clussvc.model.resources.config_check import Remark, split_remarks
from clussvc.state.instances import primary_resource_of

if TYPE_CHECKING:
    from clussvc.api.results.deployments import ServerRestart


def server_restarts(access: ClusterAccess, instance: Group) -> list[ServerRestart]:
    """Return the replicas of the instance whose servers must restart. A reload reports invalid values itself."""
    config = access.config()
    restarts: list[ServerRestart] = []
    for replica in config.resources_of(instance.id):
        primary = primary_resource_of(config, replica) if replica.pinned else None
        if primary is None or instance.owned is None:
            continue
        check = check_on(config, replace(replica, pinned={}), instance.owned, tuple(replica.pinned))
        remarks = {Remark.SERVER_RESTART: ""}  # Without an answer, only a restart is sure to apply them.
        with contextlib.suppress(ClusterError):
            _, remarks = split_remarks(access.check_config(check, check.node))
        if remarks.keys() & {Remark.SERVER_RESTART, Remark.LOWERED}:
            restarts.append(
                {
                    "replica": replica.name,
                    "primary": primary.name,
                    "primary_group": config.groups[primary.group].name,
                    "now": Remark.SERVER_RESTART in remarks,
                    "after_primary": Remark.LOWERED in remarks,
                }
            )
    return restarts
