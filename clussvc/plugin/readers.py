"""The base class of the resources that keep an address for read-only clients on a node with a healthy replica.

A reader belongs in an ordinary group with the readers' address. The group then leaves a node whose replica has
stopped, is delayed, or exceeds a limit of its lag. The resource starts nothing.
"""

from __future__ import annotations

from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.messages import fields_of
from clussvc.model.resources.figures import Figures
from clussvc.plugin.types.base import ResourceType
from clussvc.plugin.types.type_info import PropertyInfo
from clussvc.state.replication.replica_lag import REPLAY_TIMEOUT_MS

__all__ = ["REPLAY_LIMITS", "ReaderType"]

GRACE_MS: Final = 5_000
"""How long a replica may be without a primary. It covers a failover, during which readers are still served."""
REPLAY_LIMITS: Final = (
    PropertyInfo(
        name="MaxReplayLag",
        kind="D",
        doc="The limit of the replay lag in milliseconds, by default 30000; 0 for none.",
        unit="ms",
    ),
    PropertyInfo(name="MaxReplayLagMB", kind="D", doc="The limit of the replay lag in MB; 0 for none.", unit="MiB"),
)
"""The properties ``MaxReplayLag`` and ``MaxReplayLagMB`` of a reader."""
_LIMITS: Final = (
    ("MaxReceiveLag", "receive_lag_ms", 1, "ms"),
    ("MaxReceiveLagMB", "receive_lag_bytes", 2**20, "MB"),
    ("MaxReplayLag", "replay_lag_ms", 1, "ms"),
    ("MaxReplayLagMB", "replay_lag_bytes", 2**20, "MB"),
)
"""Each limit with the figure that it applies to, and the size and name of its unit."""


class ReaderType(ResourceType):
    """Keeps a read address with a healthy replica. Declare ``READS_REPLICA``, and define ``looks_alive``."""

    def is_alive(self) -> bool:
        """Retry ``looks_alive`` for 5 s, which covers a failover of the primary."""
        try:
            return self.resource.wait_until(self.looks_alive, limit_ms=GRACE_MS)
        except ClusterError as error:
            fields = fields_of(error.message)
            if error.code != "not-in-time" or "limit_s" not in fields:
                raise
            cause = f": {fields['last_error']}" if fields["last_error"] else ""
            problem = f"the server on this node was not ready for readers within {fields['limit_s']:g} s"
            raise ClusterError(error.code, problem + cause) from error

    def check_streaming(self, is_streaming: bool) -> None:
        """Raise ClusterError unless the replica replicates."""
        if not is_streaming:
            raise ClusterError("not-alive", "the replica on this node is not replicating from a primary")

    def check_lag(self, figures: Figures) -> None:
        """Raise ClusterError if figures like those of ``publish_figures`` exceed the resource's limits."""
        if figures.get("in_recovery") and figures.get("delay_ms"):
            raise ClusterError("not-alive", "the replica on this node is delayed, so readers would see old data")
        for name, figure, size, unit in _LIMITS:
            limit = int(str(self.resource.properties.get(name, REPLAY_TIMEOUT_MS if name == "MaxReplayLag" else 0)))
            if limit and figures.get(figure, 0) > limit * size:
                problem = f"the replica on this node lags by more than {name} ({limit} {unit})"
                cause = " because its replay is paused" if figures.get("replay_paused") else ""
                raise ClusterError("not-alive", f"{problem}{cause}, so readers would see old data")
