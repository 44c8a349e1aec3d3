"""The API object Replica. Services with a primary and replicas, for the ``cluster replica`` commands."""

# No postponed annotations: Python would evaluate those of ReplicaParts in the module of each subclass.
from typing import TYPE_CHECKING, Final, NotRequired, TypedDict

from clussvc.api.requests import ApiObject
from clussvc.api.support.risks import DATA_LOSS, HARMLESS
from clussvc.api.support.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.operations import OperationRow

OBJECT: Final = ApiObject("Replica")


class ReplicaNode(TypedDict):
    name: str
    up: bool
    role: str
    in_sync: bool
    excluded: str
    spare: NotRequired[bool]
    """Whether it is excluded only because the primary takes no further acknowledger. It may become the primary."""
    group: str
    lag_bytes: NotRequired[int | None]
    lag_ms: NotRequired[int | None]
    status: NotRequired[str]
    status_has_exclusion: NotRequired[bool]
    """Whether ``status`` already says why the replica is excluded."""
    tls: NotRequired[str]
    """How it protects its connection to the primary: verified, unverified, optional, off or unknown."""


class Mode(TypedDict):
    count: int
    strict: bool
    asynchronous: bool


class ReplicaParts(TypedDict):
    group: str
    primary: str
    replica_group: str
    replica: str
    started_groups: list[str]
    owner: str
    term: int
    has_sync_set: NotRequired[bool]
    data_nodes: NotRequired[int]
    """How many nodes can hold the primary or a synchronous replica. From three on, ``Strict`` is on by default."""
    mode_in_effect: NotRequired[Mode | None]
    """The durability mode that the running primary reports."""
    options: NotRequired[list[str]]
    """The properties that the primary or its replicas have."""
    nodes: list[ReplicaNode]


@OBJECT.query()
def describe(group: str) -> ReplicaParts:
    """Return the groups, resources and nodes of the service whose primary or replicas are in this group."""


@OBJECT.query()
def authority(group: str) -> str:
    """Return the CA certificate (PEM) with which clients verify the servers of the service."""


@OBJECT.operation(Role.ADMINISTRATOR, ".operations.rebuild", risks=DATA_LOSS)
def rebuild(group: str, node: str) -> "OperationRow":  # noqa: UP037 -- imported only for types
    """Set the data of one replica aside, and wait until it has copied the primary."""


@OBJECT.operation(Role.ADMINISTRATOR, ".restore_tests.operations", risks=HARMLESS)
def test_restore(group: str, node: str | None = None) -> "OperationRow":  # noqa: PT028, UP037 -- a request
    """Restore the newest backup into a scratch directory on a standby or on ``node``, check it, and remove it."""
