"""Where a group's data are, and what a crash would lose. The field names and the values are public JSON."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, unique


@unique
class DataKind(Enum):
    """The way in which data reach the next owner of their group, if they do."""

    SHARED_DISK = "shared-disk"
    MIRRORED_DISK = "mirrored-disk"
    FILE_SYSTEM = "file-system"
    """An OCF agent or a systemd unit mounts it, so the cluster does not know its storage."""
    DATABASE = "database"
    REPLICATED_DATA = "replicated-data"
    """Those of any other service with a primary and replicas."""
    SYNCED_FOLDER = "synced-folder"
    CHECKPOINT = "checkpoint"
    LOCAL_FILES = "local-files"
    """A program was seen writing them to the node's own disk."""
    UNMANAGED_PATH = "unmanaged-path"
    """A resource's settings name it, and no resource provides it."""
    UNSAVED_DATA = "unsaved-data"
    """A resource warns that only its node has them."""


@unique
class DataLoss(Enum):
    """What a crash would lose. The members are ordered from best to worst."""

    NOTHING = "nothing"
    """No acknowledged commit or synced write."""
    ACCEPTED = "accepted"
    """Local files without which, according to the property LocalDirectories, the group may start elsewhere."""
    LATEST_WRITES = "latest-writes"
    UNKNOWN = "unknown"
    NO_OTHER_COPY = "no-other-copy"
    """No other node is known to have the newest data. The group would wait, and a lost disk would lose them."""
    EVERYTHING = "everything"
    """The group would start elsewhere without these data."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DataLocation:
    """One place in which a group keeps data."""

    kind: DataKind
    group: str
    """The group of ``resource``, whose owner is the node that is supposed to crash."""
    resource: str
    place: str
    """A path, several local directories, or the name of a database."""
    nodes: tuple[str, ...]
    """The nodes that have the data, or can mount them. Empty if that is unknown."""
    loss: DataLoss
    effect: str
    """The loss and its reason, as a clause."""
    text: str
    """All of the above as a sentence."""
