"""Offline diagnosis of the replicated log: how far it can be read, and what is damaged.

It distinguishes a torn write, which is harmless, from data corruption.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from clussvc.consensus.disk.device_worker import check_identity
from clussvc.consensus.raft.persistence.stored_log import read_stored_log
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.ports.devices import QuorumDevice
from clussvc.model.quorum import Quorum
from clussvc.quorum.disk.encryption import DiskCipher
from clussvc.quorum.disk.inspection import DiskContents, inspect_disk
from clussvc.quorum.disk.layout import decode_superblock


def diagnose_disk(
    open_disk: Callable[[], QuorumDevice], quorum: Quorum, cluster_id: str, config: Config | None, cipher: DiskCipher
) -> str:
    """Describe the log on the quorum disk. This writes nothing and touches no reservation, so it cannot disturb the
    owner.
    """
    try:
        device = open_disk()
        try:
            check_identity(device, quorum, cluster_id)
            block = decode_superblock(device.read(0, 1))
            assert block is not None, "its identity was right"
            return _describe(inspect_disk(device.read, block, cipher), config)
        finally:
            device.close()
    except ClusterError as error:
        return f"The log on the quorum disk cannot be read: {error.message}."


def _describe(found: DiskContents, config: Config | None) -> str:
    if found.owner is None:
        return "The quorum disk is empty: no node has ever owned it."
    owner = config.node_name(NodeId(found.owner)) if config is not None else f"node {found.owner}"
    if not found.damage:
        return f"The log on the quorum disk is intact and ends at entry {found.index}; {owner} owned it last."
    safe = f", although entry {found.durable_index} had been committed" if found.durable_index > found.index else ""
    return (
        f"The log on the quorum disk is damaged: {found.damage}. It can be read up to entry {found.index}{safe};"
        f" {owner} owned it last."
    )


def diagnose_journal(directory: Path, cluster_id: str, node_id: int) -> str:
    """Describe this node's Raft log. The journal is opened as at a normal start, so a torn write is truncated."""
    try:
        found = read_stored_log(directory, cluster_id=cluster_id, node_id=node_id)
    except ClusterError as error:
        return f"This node's Raft log cannot be used: {error.message}"
    return (
        f"This node's Raft log is intact and ends at change {found.applied + len(found.commands)} (entry "
        f"{found.index} of term {found.term}); only a majority can tell whether the last entries were committed."
    )
