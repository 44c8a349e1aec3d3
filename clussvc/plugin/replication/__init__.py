"""What a replicated service needs: the replica's base class, the primary resource, and helpers for kept data."""

from clussvc.model.facts.replicas.statuses import FileCopy
from clussvc.model.resources.data.durability import Durability
from clussvc.model.resources.data.restore_tests import RESTORE_TEST_PROPERTIES, default_restore_tests
from clussvc.model.resources.replicas import Primary, ReplicaStatus
from clussvc.model.resources.server_tls import ReplicationTls
from clussvc.plugin.replication.keeper import SyncSetKeeper, recorded_set
from clussvc.plugin.replication.kept_data import KeptData, delete_kept, list_kept, make_room, new_label, set_aside
from clussvc.plugin.replication.leadership import Leadership, Promotion
from clussvc.plugin.replication.replica_type import RebuildableType, ReplicaType
from clussvc.plugin.replication.restore_test import Restored, RestoreTest, RestoreTestable, restore_test_problems
from clussvc.plugin.replication.switchover import Demotion, begin_term, is_in_sync, require_current_data
from clussvc.plugin.types.base import Copies
from clussvc.plugin.types.certificates import ServerCertificate
from clussvc.state.replication.durability import CommitRule, SyncSet
from clussvc.state.replication.modes import MODE_PROPERTIES, NODE_PROPERTIES
from clussvc.state.replication.replica_lag import Observation, ReplicaConnection

__all__ = [
    "MODE_PROPERTIES",
    "NODE_PROPERTIES",
    "RESTORE_TEST_PROPERTIES",
    "CommitRule",
    "Copies",
    "Demotion",
    "Durability",
    "FileCopy",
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
