"""The words for how much a service logs."""

from __future__ import annotations

from typing import Final

LOG_LEVELS: Final = {"0": "critical", "1": "error", "2": "warning", "3": "info", "4": "debug", "5": "debug"}
"""By the numbers of ``cluster log /level``."""
COMPONENTS: Final = {
    "heartbeats": "HeartbeatsHeard Vouch",
    "networks": "InterfacesSeen AbilitiesSeen SetPeers PeerMoved PingNetworks",
    "log": "Propose Committed ProposalFailed LeadershipChanged ConfigInstalled AddLogMember RemoveLogMember",
    "quorum": "Held Lost GiveWay ContestQuorum GiveQuorumBack AskWitness WitnessAnswered ChangeLog",
    "resources": "CommandMonitor MonitorSaid ResourcesReported StartMonitor StopMonitor",
    "fencing": "FenceNode FenceEnded FenceSelf",
    "commands": "CommandArrived Reply",
}
"""What can be traced, with the events and actions of the core that belong to each."""
