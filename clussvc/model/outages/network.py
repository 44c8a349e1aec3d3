"""The events that say when a node was cut off from a client network, and with it the addresses of its groups.

A node reports a silent network only after the heartbeats have been missing for a lease, and reports a recovery only
when it has lasted. The reason of each event therefore says how much earlier the change happened.
"""

from __future__ import annotations

from typing import Final

CUT_OFF: Final = "network.cut-off"
RECONNECTED: Final = "network.reconnected"

ONE_PEER: Final = "it does not reach the only other node there, and either of them may be at fault"
PINGS_WORK: Final = "it reaches no other node there, although no ping target is reported as failed"
UNLOCATED: Final = (ONE_PEER, PINGS_WORK)
"""The reasons with which clients may still have reached the node. Stored events are matched against these texts."""


def with_delay(because: str, delay_ms: int) -> str:
    """Return the reason of an event that is recorded this long after the change. The format must not change."""
    return f"{because} (since {delay_ms} ms)" if delay_ms else because
