"""Raft snapshot format: an image of the replicated state with its position in the log.

Disk and wire use the same encoding: magic, CRC32C and length, followed by a MessagePack map. A file that fails a check
is never used in part; the error names it. The caller writes the file, because the library decides when and renames it
itself. :class:`~clussvc.consensus.raft.persistence.storage.FileStorage` defines what is durable.
"""

from __future__ import annotations

import struct
from pathlib import Path

import msgspec

from clussvc.consensus.raft.persistence.entries import Entry
from clussvc.model.errors import ClusterError
from clussvc.model.messages import encodable
from clussvc.system.native import crc32c

REJOIN_REMEDY = (
    "Start it with 'cluster node start NAME --resetquorumlog' "
    "and run 'cluster quorum renew-log' on another node. If that is not possible, "
    "evict the node from the cluster ('cluster node evict NAME' on another node), clean it up on its own machine "
    "('cluster node force-cleanup NODE --force'), and add it again."
)
"""The remedy for a node that has lost its Raft log. It must not vote under its old identity."""

WRONG_DIRECTORY_REMEDY = (
    "Set 'data' in the node's configuration file to its own data directory. If that is lost, evict the node "
    "('cluster node evict NAME' on another node), clean it up on its own machine ("
    "'cluster node force-cleanup NODE --force'), "
    "and add it again."
)
"""The remedy for a node that finds the files of another node."""

SNAPSHOT_BYTES_MAX = 256 * 1024 * 1024
_MAGIC = b"CLSNAP\x00\x01"
_HEAD = struct.Struct("<8sIQ")


class Snapshot(msgspec.Struct, frozen=True, kw_only=True):
    """The state after the entry ``last``. The library also needs ``previous``, the entry before it.

    ``members`` are those in effect at ``last``, never those of an uncommitted change. ``applied`` is the number of
    commands applied up to that entry.
    """

    cluster_id: str
    previous: Entry
    last: Entry
    members: tuple[int, ...]
    applied: int
    image: bytes

    @property
    def index(self) -> int:
        """Index of the last entry that the image contains."""
        return self.last[1]


_ENCODER = msgspec.msgpack.Encoder(enc_hook=encodable)
_DECODER = msgspec.msgpack.Decoder(Snapshot)


def encode_snapshot(snapshot: Snapshot) -> bytes:
    """Encode a snapshot."""
    body = _ENCODER.encode(snapshot)
    if len(body) > SNAPSHOT_BYTES_MAX:
        raise ClusterError(
            "snapshot-too-large",
            f"The snapshot has {len(body)} bytes; at most {SNAPSHOT_BYTES_MAX} can be sent to a node.",
        )
    return _HEAD.pack(_MAGIC, crc32c(body), len(body)) + body


def decode_snapshot(data: bytes, *, cluster_id: str, source: Path | str) -> Snapshot:
    """Verify and decode a snapshot.

    Raises ClusterError ``snapshot-damaged`` or ``snapshot-foreign``. The message names ``source`` and the remedy.
    """
    remedy = f"The node cannot continue without it. {REJOIN_REMEDY}"
    if len(data) < _HEAD.size:
        raise ClusterError("snapshot-damaged", f"The snapshot {source} is truncated after {len(data)} bytes. {remedy}")
    magic, checksum, length = _HEAD.unpack_from(data)
    body = data[_HEAD.size :]
    if magic != _MAGIC:
        raise ClusterError("snapshot-damaged", f"{source} is not a snapshot of this version. {remedy}")
    if length != len(body) or checksum != crc32c(body):
        raise ClusterError("snapshot-damaged", f"The snapshot {source} is damaged (its checksum differs). {remedy}")
    try:
        snapshot = _DECODER.decode(body)
    except (msgspec.MsgspecError, ValueError, RecursionError) as error:
        # Invalid UTF-8 raises UnicodeDecodeError, which is a ValueError.
        raise ClusterError("snapshot-damaged", f"The snapshot {source} cannot be read: {error}. {remedy}") from error
    if snapshot.cluster_id != cluster_id:
        raise ClusterError(
            "snapshot-foreign",
            f"The snapshot {source} belongs to cluster {snapshot.cluster_id}, this node to {cluster_id}. "
            f"{WRONG_DIRECTORY_REMEDY}",
        )
    if snapshot.last[1] != snapshot.previous[1] + 1 or snapshot.previous[1] < 1:
        raise ClusterError(
            "snapshot-damaged", f"The snapshot {source} names entries that are not consecutive. {remedy}"
        )
    return snapshot
