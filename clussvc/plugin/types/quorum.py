"""Quorum resource type API: types that can be the quorum of a cluster (quorum-capable, in MSCS).

Such a type has two more entry points, ``arbitrate`` and ``release``, and declares ``quorum_capable=True`` in its
``info``. The node that wins the arbitration gets a *storage*, on which the cluster keeps its replicated log in a
private format. The type runs in a dedicated process on each node, and is never called from two threads at a time. It is
found by name like all types, and is specified as a URL: ``TYPE://ARGUMENT?Property=value``.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable
from typing import Protocol

from clussvc.model.errors import ClusterError
from clussvc.plugin.types.base import ResourceType

Lost = Callable[[str], None]
"""Callback for the loss of the quorum that this node had won. It takes the reason, and may be called from any
thread.
"""


class OwnedElsewhere(Exception):
    """Raised by ``arbitrate`` if another node owns the quorum now."""


class Storage(Protocol):
    """The storage that a node may read and write while it owns the quorum. Every call raises OSError if it fails."""

    @property
    def size_bytes(self) -> int:
        """The capacity, which must be at least 50 MB."""

    def read(self, at: int, size: int) -> bytes:
        """Return the data that any node last wrote there, regardless of which node reads it.

        ``at`` and ``size`` are multiples of 4096, and ``size`` is at most 262144.
        """

    def write(self, at: int, data: bytes) -> None:
        """Write durably: when this returns, the data must survive the loss of power on all nodes.

        An interrupted write may damage a block of 4096 bytes that it was writing, but no other block.
        """


class QuorumType(ResourceType):
    """Base class of types that serve only as a quorum, and are never online in a group."""

    @abstractmethod
    def arbitrate(self, lost: Lost) -> Storage:
        """Win the quorum for this node, defend it from now on, and return its storage.

        At most one node may own it at any moment. Raises OwnedElsewhere if another node does, and any other exception
        if that cannot be determined. It must return within 20 s, or the process is killed. Call ``lost`` if this node
        loses the quorum; nothing is read or written afterwards.
        """

    @abstractmethod
    def release(self) -> None:
        """Release the quorum for other nodes. Also called after ``lost``, and when ``arbitrate`` failed halfway."""

    def online(self) -> None:
        """Refuse, because a quorum type cannot run in a group."""
        raise ClusterError(
            "not-supported",
            f"{self.info.name} is a quorum type and cannot run in a group: select it with cluster quorum set",
        )

    def offline(self) -> None:
        """Do nothing."""

    def looks_alive(self) -> bool:
        """Return False, because the resource is never online."""
        return False

    is_alive = looks_alive
