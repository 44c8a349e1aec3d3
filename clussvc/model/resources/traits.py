"""The vocabulary of traits: what a declaration tells the core about a type and its properties.

The values are stored in the Raft log. docs/plugins/declarations.md explains them to authors.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Final, Literal

ADDRESS_KIND: Final = "IP Address"
"""What a resource requests to get any provider with an ``Address``, whatever its type. A type with a claim on an
address that one node has at a time is such a provider without ``stands_for``.
"""
DISK_KIND: Final = "Physical Disk"
"""What a resource requests to get any provider with a ``MountPoint``, whatever its type. Such a provider is also
treated as a disk in preflight checks and metrics.
"""

Unit = Literal["", "ms", "s", "min", "h", "d", "B", "KiB", "MiB", "GiB", "TiB"]

Syntax = Literal["", "command", "path", "settings", "text"]
"""How a value is read. ``command`` is a command line for ``shlex.split``, which a file may give as a list of arguments.
A relative ``path`` starts at the mount point of the nearest disk and may not leave it; for kind S, ``ready`` gets the
full path. ``settings`` is a list of NAME=VALUE, in which a comma separates items only if ``NAME=`` follows it. ``text``
is any other list with commas in its items. Other lists are split at every comma outside quotes.
"""

ObjectKind = Literal["", "network", "node", "group", "resource"]
"""The kind of object that a property names. The string, or each item of a list, is one name. A node's name may be
followed by a space or ``=`` and further text. The cluster rewrites the value when the object is renamed. A running
resource then has the new value in its properties, without a call of ``reload`` or a restart.
"""

State = Literal["", "runtime", "volatile", "commanded", "learned", "one-shot"]
"""Why a property is not ordinary configuration.

``runtime`` state is never exported, applied, pruned or restored. ``volatile`` state is also dropped when the cluster is
recovered from a backup. ``commanded`` state is set by commands, and a restore reports it if it differs. A ``learned``
value is filled in automatically: a file may set it, but never removes it. A ``one-shot`` permission is set to 0
after use, and no file changes it then.
"""


class Capability(StrEnum):
    """A way in which the core treats the resources of a type."""

    FLOATING_ADDRESS = "floating-address"
    """It puts ``Address`` on an interface of ``Network``. Its group avoids nodes on which that network has failed. A
    cluster network's name in ``Network`` is replaced by the node's interface.
    """
    OWNER_ADDRESS = "owner-address"
    """Its dependents get the owner's own address on the client network as its ``Address``."""
    PUBLISHES_ADDRESSES = "publishes-addresses"
    """It publishes the addresses of its providers under a name. Clients can be served without it. It gets new providers
    when an alternative address starts or stops.
    """
    ATTRACTS_CLIENTS = "attracts-clients"
    """It advertises its group, as a route does. Its method ``set_group_serves(serves)`` is called when everything that
    clients need is online, and when that ends. The method must not block.
    """
    INFRASTRUCTURE = "infrastructure"
    """It serves no client by itself, so moving it interrupts nothing. It does not prevent the failover of a group whose
    new or changed resource cannot start.
    """
    CHECK = "check"
    """It runs no service. After a failure it is started again every ``Interval`` ms, whatever the restart limits."""
    QUICK_RELEASE = "quick-release"
    """``terminate`` never waits for a disk or a server, so automatic timing may choose its shortest leases. A node that
    then terminates too slowly fences itself.
    """
    RUNS_ANY_PROGRAM = "runs-any-program"
    """It may mount anything, so a node without it online need not have the files of its dependents."""
    RESERVES_DISK = "reserves-disk"
    """It holds SCSI reservations. ``fence_scsi``, which would replace them, is never run."""
    CHECKED_PER_NODE = "checked-per-node"
    """The result of ``check_config`` depends on the node, so a change is checked on every node that may run it."""
    NEEDS_PEERS = "needs-peers"
    """It receives the names and addresses of the other nodes in ``resource.peer_addresses``."""
    NEEDS_REPLICAS = "needs-replicas"
    """Its providers include the local replica of each primary on which it depends."""
    READS_REPLICA = "reads-replica"
    """It needs a primary, and on its own node an undelayed replica whose ``Folder`` equals its own."""
    PROMOTED_BY_SCORE = "promoted-by-score"
    """Its replicas follow the OCF rules: no synchronous set is kept, and a negative promotion score bars a node."""
    COMPARES_COPIES = "compares-copies"
    """A primary whose storage compares its copies itself. A forced quorum clears its synchronous set, and a node may be
    forced while there is none.
    """
