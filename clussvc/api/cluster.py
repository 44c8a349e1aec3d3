"""The API object Cluster. The cluster as a whole."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.api.requests import ApiObject, Change
from clussvc.api.support.arguments import Assigned
from clussvc.api.support.risks import (
    ANY_RISK,
    DATA_LOSS,
    DISCLOSURE,
    HARMLESS,
    LESS_PROTECTION,
    NODE_OUTAGE,
    WITNESS_RISKS,
)
from clussvc.api.support.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.cluster import (
        ClusterAddress,
        ClusterPage,
        ClusterRow,
        ClusterStatus,
        Fingerprint,
        ProgressReport,
        QuorumStatus,
        Simulation,
        Stops,
        TimingReport,
        Tolerance,
        Version,
    )
    from clussvc.api.results.objects import PropertyRow
    from clussvc.api.results.upkeep import IssuedCertificate, RenewedCertificate

OBJECT: Final = ApiObject("Cluster")


@OBJECT.query()
def status() -> ClusterStatus:
    """Return the name, quorum and membership as this node sees them."""


@OBJECT.query()
def version() -> Version:
    """Return the release of this node and the functional level."""


@OBJECT.change(Role.ADMINISTRATOR, risks=LESS_PROTECTION)
def upgrade() -> None:
    """Raise the functional level to the highest that this release supports. Every node must be up and run such a
    release. Nodes of older releases can no longer join afterwards.
    """


@OBJECT.query()
def progress(operation: str, names: list[str] | None = None, wait_ms: int = 0) -> ProgressReport:
    """Return the progress of an operation on these groups, resources or nodes: ``done``, ``pending`` or ``failed``,
    with the reason. :mod:`clussvc.groups.progress` lists the operations. The call waits up to ``wait_ms`` (at most
    30 s) for an answer that is ``final``.
    """


@OBJECT.query()
def stops() -> Stops:
    """Return the latest ``kills`` during planned stops, and the ``deleted`` resources that are still stopping."""


@OBJECT.query()
def quorum() -> QuorumStatus:
    """Return the quorum and the voters. For each node, ``seen_by`` has the reason why it cannot use the quorum disk
    or witness: empty if it can, None if unknown.
    """


@OBJECT.query()
def properties() -> list[PropertyRow]:
    """Return the common properties."""


@OBJECT.query()
def private() -> list[PropertyRow]:
    """Return the private properties."""


@OBJECT.change(Role.ADMINISTRATOR, risks=NODE_OUTAGE)
def shut_down() -> None:
    """Stop all groups cleanly, then the service on every node. Desired states are kept."""


@OBJECT.change(Role.ADMINISTRATOR, risks=DISCLOSURE)
def set_properties(assigned: list[Assigned], reset: list[str]) -> None:
    """Set common properties. Those in ``reset`` return to their defaults."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def set_quorum(kind: str, max_log_kb: int, hold_ms: int = 0, place: str = "", force: bool = False) -> None:
    """Change the quorum: its ``kind`` (``majority node set``, ``local quorum`` or ``quorum disk``), the maximum log
    size on a quorum disk, and the disk lease ``hold_ms`` (-1: from the timing profile). An empty string or 0 leaves
    a setting unchanged.

    ``place`` is the path or URL of a quorum disk; if it is empty, the smallest suitable disk is used. This node
    prepares the disk; ``force`` erases existing data, but never the disk of a resource.
    """


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def renew_log() -> None:
    """Start a new Raft log, so that a node that has lost its log can rejoin."""


@OBJECT.change(Role.ADMINISTRATOR, risks=WITNESS_RISKS)
def set_witness(path: str, force: bool = False) -> None:
    """Set the file share witness: a directory on a share that every node mounts at this path and that no node
    serves. An empty path removes the witness. This node prepares the directory. ``force`` accepts a share whose
    server cannot be determined.
    """


@OBJECT.change(Role.ADMINISTRATOR, risks=WITNESS_RISKS)
def set_witness_store(url: str, credential: str, force: bool = False) -> None:
    """Set a witness with a ``witness://``, ``s3://`` or ``azure://`` URL, after testing it. An empty ``url`` only
    replaces the credential. ``force`` accepts a store without TLS, on a node, or that a node cannot use.
    """


@OBJECT.change(Role.ADMINISTRATOR, risks=LESS_PROTECTION)
def set_private(assigned: list[Assigned], reset: list[str]) -> None:
    """Set private properties. Those in ``reset`` are removed."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def rename(new_name: str) -> None:
    """Rename the cluster."""


@OBJECT.change(Role.OPERATOR, risks=ANY_RISK)
def change_many(changes: list[Change]) -> None:
    """Make all changes in one log entry, or none; see :mod:`clussvc.admin.many`. Each also needs its own role."""


@OBJECT.query(Role.ADMINISTRATOR, nature="action", risks=HARMLESS)
def check_quorum_disk(place: str, force: bool = False) -> str:
    """Refuse a disk as ``set_quorum`` would, or return the node that has examined it. This needs no quorum."""


@OBJECT.query(Role.ADMINISTRATOR, nature="action", risks=DATA_LOSS)
def force_quorum(node_name: str) -> str:
    """Restart the local node, which runs with fixquorum, as the only voter. All other nodes must be stopped."""


@OBJECT.query(Role.ADMINISTRATOR, nature="credential", risks=HARMLESS)
def make_join_token(node_name: str, valid_s: int, addresses: list[str] | None = None) -> str:
    """Create a one-time join token for a new node. Only its hash is stored. If the node's ``addresses`` are given, it
    is refused unless the node could join with them.
    """


@OBJECT.query(Role.ADMINISTRATOR, nature="credential", risks=HARMLESS)
def make_admin_certificate(name: str, role: str) -> IssuedCertificate:
    """Issue a client certificate with a role, and return it with the nodes' administration addresses."""


@OBJECT.query(nature="credential", risks=HARMLESS)
def renew_certificate() -> RenewedCertificate:
    """Issue a renewed certificate to the caller, with the same key and role."""


@OBJECT.query()
def what_if(kind: str, event: str, name: str, to: str | None = None) -> Simulation:
    """Simulate an event with the real planner, without changing anything. The arguments are those of ``cluster
    simulate``.
    """


@OBJECT.query()
def any_node_may_fail() -> Tolerance:
    """Return whether the cluster tolerates the failure of any one node (N+1), and if not, why."""


@OBJECT.query()
def any_may_fail(kind: str, check_now: bool = True) -> Tolerance:
    """Return whether the cluster tolerates the failure of any one ``node``, ``network`` or ``site``.

    A caller that polls should turn off ``check_now``, so that the nodes' last preflight results are used.
    """


@OBJECT.query()
def next_page(index: int, holds_quorum: bool, matching: str = "") -> ClusterPage:
    """Return the overview as soon as ``index`` or ``holds_quorum`` changes, or after a few seconds.

    It lists the groups whose names contain ``matching``, and omits the failure tolerance, which can be slow.
    """


@OBJECT.query()
def next_status(index: int, holds_quorum: bool) -> ClusterRow:
    """Return the cluster's status as soon as ``index`` or ``holds_quorum`` changes, or after a few seconds."""


@OBJECT.query()
def overview(lines: int = 200, unless: int = -1) -> ClusterPage:
    """Return the overview: the contacted node and its quorum, the owner of each group, and whether any one node can
    fail. ``page`` is None while the log index equals ``unless`` and the node is a member, for cheap polling.
    """


@OBJECT.query()
def fingerprint() -> Fingerprint:
    """Return this node's applied log index and a hash of the whole configuration.

    Idle nodes at the same index must have the same hash. While changes arrive, the hash may be of a later index.
    """


@OBJECT.query(nature="action", risks=HARMLESS)
def measure_timing() -> TimingReport:
    """Return the worst heartbeat and service delays since the last call, and the timing profiles that tolerate
    them. Call it once to start measuring, and again for the result.
    """


@OBJECT.query()
def statistics() -> dict[str, int | str]:
    """Return the counters of the adapters."""


@OBJECT.query()
def address() -> ClusterAddress:
    """Return the cluster's own ``addresses`` and ``names``, their ``group``, and HOST:PORT of the ``nodes``."""


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def set_address(address: str, interface: str = "", name: str = "") -> None:
    """Add or change the cluster's address (ADDRESS/PREFIX) and network name, and bring them online. An empty
    ``interface`` selects it by the subnet. An empty ``name`` keeps the network name, which at first is the cluster's.
    """


@OBJECT.change(Role.ADMINISTRATOR, risks=HARMLESS)
def remove_address() -> None:
    """Delete the resources of the cluster's addresses and network name."""
