"""Private properties that a node of an earlier release does not know, so that it could not take the resource over."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from clussvc.model.config import Config, Resource
from clussvc.model.user_input.known_settings import SettingProblem

_SINCE_LEVEL_2: Final = {
    "File Server": "Domain ComputerName DomainControllers IdMapping IdRange OtherIdRange EncryptData MacClients "
    "Settings",
    "File Share": "WriteThrough WindowsAcls Streams ShadowCopies MacClients Guest EncryptData Settings",
    "Kernel NFS Share": "Clients ManageGroups",
    "Network Name": "SecureUpdates",
    "NFS Share": "ShareAccess Versions Version3Locks SecurityFlavors Keytab IdmapDomain ManageGroups Settings "
    "ShareSettings",
}
"""The property names of each type, separated by spaces."""


def level_mistakes(config: Config, resource: Resource) -> Iterator[SettingProblem]:
    """Yield the resource's properties that need a higher functional level than the cluster has."""
    later = _SINCE_LEVEL_2.get(resource.type, "").casefold().split() if config.level < 2 else []
    for name in resource.private:
        if name.casefold() in later:
            reason = "it needs functional level 2; upgrade all nodes, then run 'cluster /upgrade'"
            yield SettingProblem(name=name, reason=reason)
