"""The replication contract: the base class of replicas for which the cluster keeps a synchronous set.

A Leadership resource promotes one replica and runs the protocol (:mod:`clussvc.plugin.replication.keeper`).
docs/plugins/replication.md describes the order of the calls and what each must guarantee.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Mapping, Sequence
from pathlib import Path

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.replication import kept_data
from clussvc.plugin.replication.kept_data import KeptData
from clussvc.plugin.types.base import ResourceType
from clussvc.state.replication.durability import CommitRule
from clussvc.state.replication.replica_lag import Observation
from clussvc.system.guarded import GuardedPath


class RebuildableType(ResourceType):
    """A replica that ``cluster replica`` can rebuild, and whose kept data it manages."""

    @classmethod
    def data_directory(cls, values: Mapping[str, PropertyValue]) -> Path | str:
        """Return the directory with a replica's data. If it does not exist, ``online`` must copy the primary's data."""
        raise ClusterError("not-supported", f"the type {cls.info.name} does not say where a replica keeps its data")

    @classmethod
    def set_data_aside(cls, values: Mapping[str, PropertyValue], label: str) -> None:
        """Keep the data of the stopped replica under this label, so that its start rebuilds it. May be repeated."""
        kept_data.set_aside(GuardedPath(cls.data_directory(values)), label)

    @classmethod
    def kept_data(cls, values: Mapping[str, PropertyValue]) -> Sequence[KeptData]:
        """Return the kept data on this node."""
        return kept_data.list_kept(GuardedPath(cls.data_directory(values)))

    @classmethod
    def delete_kept_data(cls, values: Mapping[str, PropertyValue], label: str) -> None:
        """Delete kept data permanently."""
        kept_data.delete_kept(GuardedPath(cls.data_directory(values)), label)


class ReplicaType(RebuildableType):
    """A replica of a service whose commits can wait for other replicas. ``online`` starts it read-only.

    A subclass also implements ``promote``, ``demote``, ``follow``, ``replication_position`` and ``has_position``.
    """

    acknowledgers_max: int = 0
    """How many replicas may acknowledge commits at a time, for a server that cannot wait for replicas by name. The
    others replicate asynchronously. 0 means no limit.
    """

    keeps_acknowledged: bool = False
    """True if a replica has everything that it acknowledged even after a crash. Otherwise a restarted replica is not
    promoted until it has caught up with a primary, unless it was the last primary.
    """

    @property
    def keeps_sync_set(self) -> bool:
        """Whether this resource implements the contract. Only a script decides that at run time."""
        return True

    @abstractmethod
    def observe_replicas(self) -> Observation:
        """On the primary: report how far it has written and how far each replica has received.

        Called several times a second in a thread of its own, also while another entry point runs. Must not wait for a
        replica that does not answer.
        """

    @abstractmethod
    def set_commit_rule(self, rule: CommitRule) -> None:
        """On the primary: make every commit wait for ``rule.count`` of ``rule.replicas``, without a timeout.

        Return only when that is in effect, also for commits that already wait, and when no other replica can
        acknowledge, even one that is unreachable now and reconnects later. With too few replicas, commits block. Also
        called before ``promote``. Later calls come from the thread of ``observe_replicas``.
        """

    def set_acknowledging(self, acknowledges: bool) -> None:
        """On a replica, with ``acknowledgers_max``: start or stop acknowledging, now and after later ``follow`` calls.

        A replica starts without acknowledging. The call may come late or never, so safety must not depend on it.
        """

    def primary_remarks(self) -> Sequence[str]:
        """On the primary: return notes for its status. Called every few seconds, like ``observe_replicas``."""
        return ()
