"""The state with which a node of an earlier release is made to leave a log that has been replaced.

Such a node cannot read the new log's snapshot, and would go on in the old log. After a forced quorum, a majority of
them would run every group a second time. It therefore gets a snapshot that every release can read: of the new
generation, without groups, and without a vote for the node. It stops its resources, and waits until it is upgraded.
"""

from __future__ import annotations

import msgspec

from clussvc.consensus.raft.persistence.snapshot_file import decode_snapshot, encode_snapshot
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.nodes import Node
from clussvc.model.settings import WAN
from clussvc.system import codec


def dismissing_snapshot(snapshot: bytes, config: Config, sender: NodeId) -> bytes:
    """Return what such a node gets from ``sender`` in place of the Raft ``snapshot`` of the current log."""
    real = decode_snapshot(snapshot, cluster_id=config.cluster, source="of this node")
    # The only voter is an upgraded node, so that dismissed nodes cannot form a majority.
    nodes = {
        member.id: Node(
            id=member.id, name=member.name, addresses=member.addresses, port=member.port, voter=member.id == sender
        )
        for member in config.nodes.values()
    }
    empty = Config(
        cluster=config.cluster,
        name=config.name,
        timing=WAN,
        quorum=config.quorum,
        next_node_id=config.next_node_id,
        nodes=nodes,
    )
    return encode_snapshot(msgspec.structs.replace(real, members=(sender,), image=codec.encode_config(empty)))


def is_dismissal(config: Config) -> bool:
    """Return whether a stored configuration is that of a dismissal. A real one has its built-in group."""
    return not config.groups
