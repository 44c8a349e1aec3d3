"""The properties and server settings of the durability modes; see :mod:`clussvc.state.replication.durability`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.data.durability import DELAY_MAX_S, NodeOptions, node_entries, parse_delay
from clussvc.plugin.types.type_info import PropertyInfo
from clussvc.resources.types.postgresql.replication.switches import Switch
from clussvc.resources.types.postgresql.server.origin import origin_of
from clussvc.resources.types.postgresql.server.worker import Worker
from clussvc.state.replication import modes

MODE_PROPERTIES: Final = (
    PropertyInfo(
        name="SynchronousCount",
        kind="D",
        maximum=63,
        doc="A commit waits for any this many replicas (quorum commit). 0: it waits for all that are in sync.",
        reloadable=True,
    ),
    PropertyInfo(
        name="Strict",
        kind="D",
        maximum=1,
        doc="1: commits block while there is no replica, or fewer than SynchronousCount. If unset, they block "
        "without any replica if there are three or more data nodes.",
        reloadable=True,
    ),
    *modes.SITE_AND_LAG_PROPERTIES,
    modes.REPLICA_TIMEOUT,
)
"""Properties of the primary resource."""


class DurabilityWorker(Worker):
    """Applies remote_apply and the options of this node."""

    properties = (
        PropertyInfo(
            name="RemoteApply",
            kind="D",
            maximum=1,
            doc="1: a commit also waits until the synchronous replicas have replayed it, so their readers see it.",
        ),
        *modes.NODE_PROPERTIES,
        PropertyInfo(
            name="Delays",
            kind="M",
            doc="Each NODE=SECONDS: that replica replays commits so much later, and is never synchronous or promoted.",
            refers_to="node",
        ),
    )

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Iterator[str]:
        """Check the form of the node lists."""
        if not all(node and parse_delay(text) for node, text in node_entries(values, "Delays").items()):
            yield f"Delays has an invalid entry; write each as NODE=SECONDS, with 1 to {DELAY_MAX_S} seconds"
        for name in ("NeverSynchronous", "NeverPromoted"):
            if any(node_entries(values, name).values()):
                yield f"{name} has an entry with a value; list only node names"

    def prepare(self) -> None:
        """Publish the options to the primary resource and to the metrics."""
        server, options = self.server, self._options
        Switch.REMOTE_APPLY.turn(server.layout, on=bool(server.values.get("RemoteApply")))
        for name, value in (
            ("delay_ms", 1000 * options.delay_s),
            ("never_promoted", int(options.never_promoted)),
            ("never_synchronous", int(options.never_synchronous)),
        ):
            if value:
                server.figures[name] = value
            else:
                server.figures.pop(name, None)

    def settings(self) -> dict[str, str]:
        """Return what a commit waits for, and the delay of this node. A restore is not delayed."""
        settings = {"synchronous_commit": "remote_apply" if self.server.values.get("RemoteApply") else "on"}
        if (delay_s := self._options.delay_s) and origin_of(self.server.layout).is_own:
            settings["recovery_min_apply_delay"] = f"{delay_s}s"
        return settings

    @property
    def _options(self) -> NodeOptions:
        return NodeOptions.of(self.server.values, self.server.resource.node_name)
