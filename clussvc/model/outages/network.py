"""The events that say when a node was cut off from a client network, and with it the addresses of its groups.

A node reports a silent network only after the heartbeats have been missing for a lease, and reports a recovery only
when it has lasted. Each event therefore says how much earlier the change happened.
"""

from __future__ import annotations

from typing import Final

CUT_OFF: Final = "network.cut-off"
RECONNECTED: Final = "network.reconnected"
