"""Log levels and trace components of the service log."""

from __future__ import annotations

from typing import Final

LOG_LEVELS: Final = {"0": "critical", "1": "error", "2": "warning", "3": "info", "4": "debug", "5": "debug"}
"""Level names by the numbers of ``cluster log /level``."""
COMPONENTS: Final = {
    "heartbeats": "HeartbeatsReceived SendHeartbeats",
    "networks": "InterfacesChanged HealthProbed SetPeers PeerMoved PingNetworks",
    "log": "Propose Committed ProposalFailed LeadershipChanged ConfigInstalled AddLogMember RemoveLogMember",
    "quorum": "DiskLeaseRenewed DiskLost YieldDisk SeekQuorumDisk ReleaseQuorumDisk QueryWitness WitnessAnswered"
    " PingWitness WitnessPinged SwitchLog",
    "resources": "CommandMonitor MonitorReported ResourcesReported StartMonitor StopMonitor",
    "fencing": "FenceNode FenceFinished FenceSelf UnfenceSelf UnfenceFinished",
    "commands": "CommandArrived Reply",
}
"""The components of ``cluster log /trace``, each with the class names of its core events and actions."""
