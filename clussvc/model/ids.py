"""Identifier types. They are distinct so that a group id cannot be passed where a resource id is expected.

An object has an id that never changes and a name that may. Node numbers start at 1, are assigned in order of joining
and are never reused within a cluster. They order nodes wherever MSCS orders them by installation (Microsoft KB 299631).
"""

from __future__ import annotations

from typing import NewType

ClusterId = NewType("ClusterId", str)
NodeId = NewType("NodeId", int)
GroupId = NewType("GroupId", str)
ResourceId = NewType("ResourceId", str)
RequestId = NewType("RequestId", str)
FenceDeviceId = NewType("FenceDeviceId", str)
NetworkId = NewType("NetworkId", str)
HostId = NewType("HostId", int)
"""The priority of a host in an NLB cluster, 1..32. The live host with the lowest number is the default host."""

NODES_MAX = 64
NODE_ID_MAX = 0xFFFE
"""Heartbeats have 16 bits for a node's number, and the last value marks a note. Numbers are never reused."""
NAME_LENGTH_MAX = 255
