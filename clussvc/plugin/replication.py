"""What a replicated service needs: the replica's base class, the primary resource, and helpers for kept data."""

from clussvc.model.resources.durability import Durability
from clussvc.model.resources.replicas import Primary, ReplicaStatus
from clussvc.model.resources.server_tls import ReplicationTls
from clussvc.replication.replica_type import RebuildableType, ReplicaType
from clussvc.replication.restore_tests.contract import Restored, RestoreTest, RestoreTestable, restore_test_problems
from clussvc.replication.restore_tests.values import RESTORE_TEST_PROPERTIES, default_restore_tests
from clussvc.replication.rules.durability import CommitRule, SyncSet
from clussvc.replication.rules.modes import MODE_PROPERTIES, NODE_PROPERTIES
from clussvc.replication.rules.replica_lag import Observation, ReplicaConnection
from clussvc.replication.sdk.certificates import ServerCertificate
from clussvc.replication.sdk.keeper import SyncSetKeeper, recorded_set
from clussvc.replication.sdk.kept_data import KeptData, delete_kept, list_kept, make_room, new_label, set_aside
from clussvc.replication.sdk.switchover import Demotion, begin_term, is_in_sync, require_current_data
from clussvc.resources.types.base import Copies
from clussvc.resources.types.leadership import Leadership, Promotion

__all__ = [
    "MODE_PROPERTIES",
    "NODE_PROPERTIES",
    "RESTORE_TEST_PROPERTIES",
    "CommitRule",
    "Copies",
    "Demotion",
    "Durability",
    "KeptData",
    "Leadership",
    "Observation",
    "Primary",
    "Promotion",
    "RebuildableType",
    "ReplicaConnection",
    "ReplicaStatus",
    "ReplicaType",
    "ReplicationTls",
    "RestoreTest",
    "RestoreTestable",
    "Restored",
    "ServerCertificate",
    "SyncSet",
    "SyncSetKeeper",
    "begin_term",
    "default_restore_tests",
    "delete_kept",
    "is_in_sync",
    "list_kept",
    "make_room",
    "new_label",
    "recorded_set",
    "require_current_data",
    "restore_test_problems",
    "set_aside",
]
