"""Node Address resource type: stands for the owner's own address, for groups that have no floating address.

A Network Name that depends on it follows the group from node to node. The service passes the address to the dependents
(:mod:`clussvc.groups.providers`), so the resource itself has nothing to start or stop.
"""

from __future__ import annotations

from typing import ClassVar

from clussvc.model.resources.traits import ADDRESS_KIND, Capability
from clussvc.plugin.types.base import ResourceType
from clussvc.plugin.types.type_info import ResourceTypeInfo


class NodeAddress(ResourceType):
    """The owner's address on the first cluster network that has the client role."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Node Address",
        description="The owner's own address on the first client network, in place of a floating IP Address.",
        resource_class="Network",
        capabilities=(Capability.OWNER_ADDRESS, Capability.INFRASTRUCTURE, Capability.QUICK_RELEASE),
        stands_for=ADDRESS_KIND,
    )
    processes_only: ClassVar[bool] = True

    def looks_alive(self) -> bool:
        """Return True. The cluster watches its networks itself, and moves the group if this one fails."""
        return True

    is_alive = looks_alive
