"""Shared convention for the timers of the NLB host process, which are deadlines on the boot-time clock."""

from typing import Final

NEVER_MS: Final = 1 << 62
"""The deadline of a timer that is not running."""
