"""The Win32 error numbers that refusals and failures carry as their ``status``, as those of cluster.exe do."""

from __future__ import annotations

from typing import Final


class Win32:
    """The names of winerror.h, without ``ERROR_`` or ``ERROR_CLUSTER_``. INVALID_FUNCTION is the general failure.

    This is no enum, because a status is stored and sent as a plain number, and plug-ins may use any.
    """

    INVALID_FUNCTION: Final = 1
    FILE_NOT_FOUND: Final = 2
    ACCESS_DENIED: Final = 5
    INVALID_DATA: Final = 13
    NOT_SUPPORTED: Final = 50
    FILE_EXISTS: Final = 80
    INVALID_PARAMETER: Final = 87
    DISK_FULL: Final = 112
    BUSY: Final = 170
    IO_PENDING: Final = 997
    SERVICE_ALREADY_RUNNING: Final = 1056
    SERVICE_DISABLED: Final = 1058
    CIRCULAR_DEPENDENCY: Final = 1059
    PROCESS_ABORTED: Final = 1067
    NOT_FOUND: Final = 1168
    CANCELLED: Final = 1223
    REVISION_MISMATCH: Final = 1306
    TIMEOUT: Final = 1460
    INSTALL_FAILURE: Final = 1603
    RPC_S_SERVER_UNAVAILABLE: Final = 1722
    RPC_S_CALL_FAILED: Final = 1726
    EPT_S_NOT_REGISTERED: Final = 1753
    DEPENDENT_RESOURCE_EXISTS: Final = 5001
    DEPENDENCY_NOT_FOUND: Final = 5002
    DEPENDENCY_ALREADY_EXISTS: Final = 5003
    RESOURCE_NOT_ONLINE: Final = 5004
    RESOURCE_NOT_FOUND: Final = 5007
    CANT_EVICT_ACTIVE_NODE: Final = 5009
    OBJECT_ALREADY_EXISTS: Final = 5010
    GROUP_NOT_FOUND: Final = 5013
    HOST_NODE_NOT_RESOURCE_OWNER: Final = 5015
    HOST_NODE_NOT_GROUP_OWNER: Final = 5016
    RESOURCE_ONLINE: Final = 5019
    INVALID_STATE: Final = 5023
    CORE_RESOURCE: Final = 5026
    ALL_NODES_NOT_AVAILABLE: Final = 5037
    RESOURCE_FAILED: Final = 5038
    INVALID_NODE: Final = 5039
    NODE_NOT_FOUND: Final = 5042
    NETWORK_NOT_FOUND: Final = 5045
    NODE_DOWN: Final = 5050
    NODE_UNREACHABLE: Final = 5051
    NODE_NOT_MEMBER: Final = 5052
    NODE_UP: Final = 5056
    IPADDR_IN_USE: Final = 5057
    NODE_NOT_PAUSED: Final = 5058
    NETWORK_NOT_INTERNAL: Final = 5060
    NODE_ALREADY_UP: Final = 5061
    LAST_INTERNAL_NETWORK: Final = 5066
    INVALID_OPERATION_ON_QUORUM: Final = 5068
    DEPENDENCY_NOT_ALLOWED: Final = 5069
    NODE_PAUSED: Final = 5070
    NODE_CANT_HOST_RESOURCE: Final = 5071
    NODE_SHUTTING_DOWN: Final = 5073
    RESOURCE_TYPE_NOT_FOUND: Final = 5078
    DATABASE_SEQMISMATCH: Final = 5083
    RESOURCE_PROPERTY_UNCHANGEABLE: Final = 5089
    GROUP_MOVING: Final = 5908
