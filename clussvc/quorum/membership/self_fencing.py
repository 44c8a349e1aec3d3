"""Rules of self-fencing for the whole cluster: its settings, and the timeout of its watchdogs."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Final

from clussvc.model.config import Config
from clussvc.model.objects.groups import failover_delay_ms

SELF_FENCING_TOPIC: Final = "self-fence"

METHODS_OF_SETTING: Final[Mapping[str, tuple[str, ...]]] = {
    "auto": ("sysrq", "watchdog"),
    "sysrq": ("sysrq",),
    "watchdog": ("watchdog",),
}
"""A node uses those of the methods that work on it, and needs one."""

WATCHDOG_S_MIN: Final = 15
"""Time for the service to restart, in place or after a crash."""
WATCHDOG_S_MAX: Final = 600
MEASURED_WAIT_S: Final = 10
"""Allowed for groups whose wait is measured, so that the timeout does not follow every measurement."""
FEED_MARGIN_S: Final = 2
"""For the time between the last feed and a pause, and between its end and the next feed."""


def watchdog_timeout_s(config: Config) -> int:
    """Return a timeout that outlasts every pause after which a node would keep a group."""
    delays_s = [math.ceil(failover_delay_ms(group) / 1000) for group in config.groups.values()]
    wait_s = max([MEASURED_WAIT_S, *delays_s])
    timeout_s = math.ceil(config.timing.down_after_ms() / 1000) + wait_s + FEED_MARGIN_S
    return min(max(timeout_s, WATCHDOG_S_MIN), WATCHDOG_S_MAX)
